#!/bin/bash
# Three nodes, one virtual IP, with crmsh. Run it as root on one node; every setting can be given in the environment.
#
# Before: the same version of PostgreSQL on all nodes, one primary and two standbys made by pg_basebackup, all of them
# stopped, none of them started by systemd; on each node `primary_conninfo` with host=$VIP, dbname=postgres and
# application_name=<its name>.
# Set wal_retrieve_retry_interval=500ms and wal_receiver_status_interval=1s, since commits wait while standbys reconnect.
# Admit the replication role only by hostssl, and give `primary_conninfo` channel_binding=require. See pgbaton-setup(7).
set -euo pipefail

NODES=${NODES:-"srv1 srv2 srv3"}
# The address that clients connect to: it follows the primary.
VIP=${VIP:-192.0.2.100}
VIP_PREFIX=${VIP_PREFIX:-24}
BINDIR=${BINDIR:-/usr/lib/postgresql/17/bin}
PGDATA=${PGDATA:-/var/lib/postgresql/17/main}
# Where the configuration is not in PGDATA, as on Debian: "-c config_file=/etc/postgresql/17/main/postgresql.conf"
START_OPTS=${START_OPTS:-}
# on: commits wait for a standby while there is one; strict: always; off: the server's own synchronous_standby_names
# applies. So the default is off only where the server has one, which on would weaken. See pgbaton-sync(7).
setting() { (cd / && runuser -u postgres -- "$BINDIR/postgres" -D "$PGDATA" $START_OPTS -C "$1" 2>/dev/null); }
SYNC=${SYNC:-$(if [ -z "$(setting synchronous_standby_names)" ]; then echo on; else echo off; fi)}
AGENT=${AGENT:-ocf:pgbaton:postgresql}
# One fence device per node; %n stands for the node's name. The password is asked for, or is in PGBATON_FENCE_PASSWORD.
FENCE_AGENT=${FENCE_AGENT:-fence_ipmilan}
FENCE_OPTIONS=${FENCE_OPTIONS:-"ip=%n-ipmi username=admin lanplus=1"}

# Needs SSH between the nodes. SKIP_SETUP=1 when the cluster is formed already: not the one of a single node that Debian's packages form
# on each machine. Stop that first: systemctl stop pacemaker corosync
if [ -z "${SKIP_SETUP:-}" ]; then
    # One list: up to crmsh 4.4.0 only the last -N counts.
    crm cluster init --yes -N "$NODES"
    # With this token a node that is silent for 8 s is fenced. Physical machines can take 1000, and clouds need 30000.
    crm corosync set totem.token "${TOKEN:-3000}"
    crm corosync push
    crm corosync reload
fi

# Pacemaker logs every change of the CIB, so the password goes there only encrypted, by Corosync's key. See pgbaton-fencing(7).
script=
if [[ $FENCE_OPTIONS == *username=* && $FENCE_OPTIONS != *passw* && $FENCE_OPTIONS != *identity_file=* ]]; then
    if ! grep -Eq '^\s*(crypto_hash: *(md5|sha)|secauth: *on)' /etc/corosync/corosync.conf; then
        echo "Corosync uses no key, so the nodes may not have the same: put a password_script into FENCE_OPTIONS" >&2
        exit 1
    fi
    [ -n "${PGBATON_FENCE_PASSWORD:-}" ] || read -rsp 'Password of the fence devices: ' PGBATON_FENCE_PASSWORD
    key='sha256sum /etc/corosync/authkey'
    cipher='openssl enc -aes-256-cbc -pbkdf2 -a -A -pass stdin'
    encrypted=$( ($key && printf %s "$PGBATON_FENCE_PASSWORD") | $cipher)
    script="($key; echo $encrypted) | $cipher -d"
fi

definition=$(mktemp)
trap 'rm -f "$definition"' EXIT

for node in $NODES; do
    cat <<END
primitive fence_$node stonith:$FENCE_AGENT \\
    params ${FENCE_OPTIONS//%n/$node} ${script:+password_script='$script'} pcmk_host_list=$node \\
    op monitor interval=60s
# No node shoots itself.
location fence_${node}_elsewhere fence_$node -inf: $node
END
done >"$definition"

cat >>"$definition" <<END
# With a stickiness below the promotion scores, Pacemaker before 2.1.7 may restart a standby along with the primary.
primitive pgsql $AGENT \\
    params bindir=$BINDIR pgdata=$PGDATA sync=$SYNC ${START_OPTS:+start_opts='$START_OPTS'} \\
    meta resource-stickiness=2000 \\
    op start timeout=60s interval=0 \\
    op stop timeout=60s interval=0 \\
    op promote timeout=60s interval=0 \\
    op demote timeout=120s interval=0 \\
    op monitor interval=2s timeout=10s role=Promoted \\
    op monitor interval=10s timeout=10s role=Unpromoted \\
    op reload-agent timeout=120s interval=0 \\
    op notify timeout=60s interval=0
clone pgsql-clone pgsql \\
    meta promotable=true promoted-max=1 notify=true interleave=true
primitive pgsql-vip ocf:heartbeat:IPaddr2 \\
    params ip=$VIP cidr_netmask=$VIP_PREFIX \\
    op monitor interval=10s
# The address is where the primary is. It comes after promote and goes after demote: the old primary's standbys and
# clients are served until its last record has been sent.
# The latter is optional: when a plan is given up after the demotion, the next one has no demotion in it, and a mandatory
# order would keep the address on the old node.
colocation pgsql-vip_with_primary inf: pgsql-vip:Started pgsql-clone:Promoted
order promote_then_vip Mandatory: pgsql-clone:promote pgsql-vip:start symmetrical=false
order demote_then_no_vip Optional: pgsql-clone:demote pgsql-vip:stop symmetrical=false
# Without quorum everything stops: a part of the cluster that is not the larger one must not write.
# With the last two, neither a lost DC nor a busy machine delays a failover. See pgbaton-setup(7).
property stonith-enabled=true no-quorum-policy=stop start-failure-is-fatal=false fence-reaction=${FENCE_REACTION:-panic} \\
    transition-delay=50ms load-threshold=10000%
# No resource moves back by itself. What failed, a start included, is tried again on its node; after five times the node is
# left alone for a minute. Then the failures are forgotten: a node whose trouble is over (a full volume, for instance) comes
# back by itself.
rsc_defaults resource-stickiness=10 migration-threshold=5 failure-timeout=60s
END

# One change, so that nothing starts before fencing and the constraints are there.
crm -F configure load update "$definition"
