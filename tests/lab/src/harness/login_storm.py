"""Logs in to each host in bursts, for as long as a file exists. That file gets a byte for each login that succeeded."""

import asyncio
import os
import struct
import sys

# Few enough to leave connections for the other clients.
AT_ONCE = 30
STARTUP = b"\0\3\0\0user\0client\0database\0postgres\0\0"
switch, hosts = sys.argv[1], sys.argv[2:]


async def log_in(host, tally):
    reader, writer = await asyncio.open_connection(host, 5432)
    try:
        writer.write(struct.pack("!I", len(STARTUP) + 4) + STARTUP)
        await reader.readuntil(b"Z\0\0\0\5I")
        writer.write(b"X\0\0\0\4")
        tally.write(b".")
    finally:
        writer.close()


async def main():
    with open(switch, "wb", buffering=0) as tally:
        while os.path.exists(switch):
            logins = [asyncio.wait_for(log_in(host, tally), 3) for host in hosts * AT_ONCE]
            await asyncio.gather(*logins, return_exceptions=True)
            await asyncio.sleep(0.3)


asyncio.run(main())
