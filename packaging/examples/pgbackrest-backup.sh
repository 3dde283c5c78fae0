#!/bin/sh
# Run this as root on every node at the same time; only the primary's node makes the backup. In /etc/cron.d:
#     30 2 * * * root /usr/local/sbin/pgbackrest-backup.sh --stanza=main --type=diff
# All nodes need the same repository, and archive_command = 'pgbackrest --stanza=main archive-push %p'.
set -eu
# cron's own has no sbin.
export PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin

# With no primary or with two this fails, so that a missed backup is noticed.
primary=$(pgbaton status --primary)
here=$(crm_node --name)

[ "$here" = "$primary" ] || exit 0

back_up() {
    # In a session of its own, so that it cannot type into root's terminal.
    setsid --wait runuser -u postgres -- pgbackrest "$@" backup
}

status=0
back_up "$@" || status=$?
# Error 58 ends a backup that began during the checkpoint after a promotion. By then that checkpoint is complete.
[ "$status" = 58 ] || exit "$status"
back_up "$@"
