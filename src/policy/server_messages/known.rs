//! How those messages of PostgreSQL begin that a failover is understood by, as they are spelled in its sources.
//!
//! A message belongs here only if no version fills it with a row, a statement or a parameter of one.

/// The server's own work. As an `ERROR` some come from a subscription, and quote its publisher.
pub(super) const OF_SERVER: &str = r#"%s (PID %d) exited with
%s (PID %d) was terminated by
abnormal database system shutdown
aborting any active transactions
aborting startup due to startup process failure
all required WAL segments have been archived
all server processes terminated; reinitializing
archive command exited with
archive command failed with exit code %d
archive command was terminated by
archive file "%s" has wrong size
archive recovery complete
archive_mode enabled, yet archiving is not configured
archiving write-ahead log file "%s" failed too many times
canceling the wait for synchronous replication
canceling wait for synchronous replication
checkpoint complete: wrote %d buffers
checkpoint starting:
checkpoints are occurring too frequently
completed backup recovery with redo LSN
configuration file "%s" contains errors
consistent recovery state reached at
contrecord is requested by
could not access file "%s": %m
could not bind %s address "%s"
could not connect to the primary server:
could not create any TCP/IP sockets
could not create any Unix-domain sockets
could not create listen socket for "%s"
could not create lock file "%s"
could not create shared memory segment:
could not find redo location
could not fork new process for connection:
could not load library "%s"
could not load pg_hba.conf
could not load private key file "%s"
could not load server certificate file "%s"
could not locate a valid checkpoint record
could not locate required checkpoint record
could not map anonymous shared memory:
could not open configuration file "%s"
could not open directory "%s": %m
could not receive data from WAL stream:
could not receive database system identifier and timeline ID
could not receive timeline history file from the primary server:
could not restore file "%s" from archive:
could not send data to WAL stream:
could not send end-of-streaming message to primary:
could not start WAL streaming:
could not synchronize replication slot "%s"
crash recovery starts in timeline %u
data directory "%s" has
database system identifier differs between the primary and standby
database system is ready to accept
database system is shut down
database system shutdown was interrupted;
database system was interrupted
database system was not properly shut down;
database system was shut down
directory "%s" does not exist
entering standby mode
fetching timeline history file for timeline %u
highest timeline %u of the primary is behind
hot standby is not possible because
incorrect resource manager data checksum in record at
invalid checkpoint record
invalid contrecord length %u
invalid magic number %04X in
invalid primary checkpoint record
invalid record length at
invalid resource manager ID
invalidating obsolete replication slot "%s"
invalidating slot "%s" because
last completed transaction was at log time
listening on %s address "%s", port
listening on Unix socket "%s"
lock file "%s" already exists
logical decoding found consistent point at
new target timeline is %u
new timeline %u forked off current database system timeline
new timeline %u is not a child of database system timeline
number of requested standby connections exceeds
out-of-sequence timeline ID %u
parameter "%s" cannot be changed without restarting the server
parameter "%s" changed to "
parameter "%s" removed from configuration file
pausing at the end of recovery
performing immediate shutdown because data directory lock file
primary server contains no more WAL on requested timeline
promotion is not possible because of
received SIGHUP, reloading configuration files
received fast shutdown request
received immediate shutdown request
received promote request
received smart shutdown request
record with incorrect prev-link
recovery aborted because of insufficient parameter settings
recovery ended before configured recovery target was reached
recovery has paused
recovery restart point at
recovery still waiting after
recovery stopping after
recovery stopping before
recovery target timeline %u does not exist
redo done at
redo in progress, elapsed time:
redo is not required
redo starts at
replication terminated by primary server
request to flush past end of generated WAL;
requested recovery stop point is before consistent recovery point
requested timeline %u
restarted WAL streaming at
restartpoint complete: wrote %d buffers
restartpoint starting:
restored log file "%s" from archive
selected new timeline ID:
shutting down because restart_after_crash is off
shutting down due to startup process failure
specified neither
standby "%s" is now a
started streaming WAL from primary at
starting PostgreSQL
starting archive recovery
starting backup recovery with redo LSN
starting logical decoding for slot "%s"
starting point-in-time recovery to
terminating any other active server processes
terminating process %d to release replication slot "%s"
terminating walreceiver
terminating walsender process
there is no contrecord flag at
unexpected EOF on standby connection
unexpected pageaddr
unexpected timeline ID %u
waiting for WAL to become available at
WAL ends before
WAL file is from different database system:
WAL was generated with
%s = %d is a lower setting than on the primary server
End of WAL reached on timeline %u
Latest checkpoint is at
The failed archive command was:
The primary's identifier is
The transaction has already committed locally
This server's history forked from timeline %u
WAL redo at
line %d of configuration file "%s""#;

/// Files and slots, which fail a statement too.
pub(super) const OF_STORAGE: &str = r#"all replication slots are in use
can no longer get changes from replication slot "%s"
could not extend file "%s"
could not fsync file "%s"
could not open file "%s": %m
could not read block %u in file "%s"
could not write block %u in file "%s"
could not write to file "%s": %m
invalid page in block %u of relation
page verification failed, calculated checksum
replication slot "%s" already exists
replication slot "%s" does not exist
replication slot "%s" is active for PID
requested WAL segment %s has already been removed
requested starting point"#;

/// What happens to clients, and what is too short to be told from an application's words. Only this wording is shown.
pub(super) const WORDING_ONLY: &str = r#"cannot execute %s in a read-only transaction
canceling statement due to conflict with recovery
canceling statement due to statement timeout
canceling statement due to user request
connection to client lost
could not receive data from client
could not send data to client
logical replication apply worker for subscription "%s" has started
no pg_hba.conf entry for host
no pg_hba.conf entry for replication connection
out of memory
out of shared memory
password authentication failed for user
pg_hba.conf rejects connection
pg_hba.conf rejects replication connection
remaining connection slots are reserved
shutting down
sorry, too many clients already
syntax error in file
terminating background worker "%s" due to administrator command
terminating connection because of crash of another server process
terminating connection because of unexpected SIGQUIT signal
terminating connection due to administrator command
terminating connection due to conflict with recovery
terminating connection due to immediate shutdown command
terminating connection due to unexpected postmaster exit
terminating logical replication worker due to
the database system is in recovery mode
the database system is not accepting connections
the database system is not yet accepting connections
the database system is shutting down
the database system is starting up
unrecognized configuration parameter"#;

/// The programs whose own output is in the server's log. Others that it runs may print rows, as for `COPY ... PROGRAM`.
pub(super) const PROGRAMS: [&str; 5] = ["pgbaton(", "pg_basebackup: ", "pg_rewind: ", "postgres: ", "cp: cannot "];
