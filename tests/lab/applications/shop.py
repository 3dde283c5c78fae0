"""psycopg with psycopg_pool; `run` describes the sessions."""

import logging
import os
import threading
import time

import psycopg
from psycopg_pool import ConnectionPool

logging.disable(logging.WARNING)
CONNINFO = os.environ["LIBPQ"]
CALL = f"select {os.environ['FUNCTION']}(%s)"
OF_CONNECTIONS = {"prepare_threshold": None} if "UNPREPARED" in os.environ else {}
# The manual's arguments, as a developer would paste them.
OF_POOL = eval(f"dict({os.environ.get('PSYCOPG_POOL', '')})")
pool = ConnectionPool(CONNINFO, open=True, kwargs=OF_CONNECTIONS, **OF_POOL)


def tell(session, text):
    os.write(1, f"psycopg/{session} {' '.join(text.split())}\n".encode())


def call(session, connection):
    (server,) = connection.execute(CALL, [1]).fetchone()
    connection.commit()
    tell(session, f"ok {server}")


def short(session):
    with pool.connection() as connection:
        call(session, connection)


def long(session):
    with pool.connection() as connection:
        while True:
            call(session, connection)
            connection.execute(f"select pg_sleep({os.environ['LONG_SECONDS']})")
            connection.commit()


def listen(session):
    with psycopg.connect(CONNINFO, autocommit=True) as connection:
        connection.execute(f"listen {os.environ['CHANNEL']}")
        for notification in connection.notifies():
            tell(session, f"ok {notification.payload}")


def repeat(session, work):
    while True:
        try:
            work(session)
        except psycopg.Error as error:
            tell(session, f"error {error.sqlstate} {error}")
        time.sleep(0.1)


sessions = {"short1": short, "short2": short, "long": long}
if "CHANNEL" in os.environ:
    sessions["listen"] = listen
for item in sessions.items():
    threading.Thread(target=repeat, args=item).start()
threading.Event().wait()
