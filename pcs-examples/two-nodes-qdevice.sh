#!/bin/bash
# Two nodes, a quorum device on a third machine, one virtual IP, with pcs. Run it as root on one of the two nodes;
# every setting can be given in the environment.
#
# Before: the same version of PostgreSQL on both nodes, one primary and one standby made by pg_basebackup, both of them
# stopped, none of them started by systemd; on each node `primary_conninfo` with host=$VIP, dbname=postgres and
# application_name=<its name>.
# On both nodes: the package corosync-qdevice. On the third machine (QNETD): the package corosync-qnetd, and `pcs qdevice setup model net --enable --start` (Debian's package has done that).
# Set wal_retrieve_retry_interval=500ms and wal_receiver_status_interval=1s, since commits wait while standbys reconnect.
# Admit the replication role only by hostssl, and give `primary_conninfo` channel_binding=require. See pgbaton-setup(7).
set -euo pipefail

CLUSTER=${CLUSTER:-pgcluster}
NODES=${NODES:-"srv1 srv2"}
# The machine that lends its vote to one of the two halves when the network between them fails.
QNETD=${QNETD:-witness}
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

# Needs pcsd on all three machines and the password of the user hacluster. SKIP_SETUP=1 when the cluster is formed already.
# Debian's packages have formed one of a single node on each machine, which does not count: type `pcs cluster destroy` there first.
if [ -z "${SKIP_SETUP:-}" ]; then
    # Corosync would form a cluster of each node alone.
    if getent ahostsv4 "$(uname -n)" | grep -q '^127\.'; then
        echo "$(uname -n) is 127.* to itself: correct that line of /etc/hosts, on all nodes, and begin anew" >&2
        exit 1
    fi
    pcs host auth $NODES "$QNETD" -u hacluster
    pcs cluster setup "$CLUSTER" $NODES
    # At boot, too: a fenced node comes back by itself, and the cluster after a loss of all power.
    pcs cluster enable --all
    pcs cluster start --all --wait=60
    # ffsplit: of two halves, exactly one gets the vote. The device replaces two_node mode: no race after a cut.
    pcs quorum device add model net host="$QNETD" algorithm=ffsplit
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

# Everything below becomes one change, so that nothing starts before fencing and the constraints are there.
cib=$(mktemp)
trap 'rm -f "$cib" "$cib.before"' EXIT
pcs cluster cib "$cib"
cp "$cib" "$cib.before"

pcs -f "$cib" property set stonith-enabled=true
# The half without the device's vote stops everything.
pcs -f "$cib" property set no-quorum-policy=stop
# A node that is back before the others have missed it is told of its own fencing: it boots once more, and does not stay down.
pcs -f "$cib" property set fence-reaction="${FENCE_REACTION:-panic}"
# No resource moves back by itself.
pcs -f "$cib" resource defaults update resource-stickiness=10
# What failed, a start included, is tried again on its node; after five times the node is left alone for a minute. Then the
# failures are forgotten: a node whose trouble is over (a full volume, for instance) comes back by itself.
pcs -f "$cib" property set start-failure-is-fatal=false
pcs -f "$cib" resource defaults update migration-threshold=5 failure-timeout=60s
# Neither a lost DC nor a busy machine delays a failover. See pgbaton-setup(7).
# Pacemaker takes milliseconds there, and pcs only with --force.
pcs -f "$cib" property set --force transition-delay=50ms load-threshold=10000%

for node in $NODES; do
    pcs -f "$cib" stonith create "fence_$node" "$FENCE_AGENT" ${FENCE_OPTIONS//%n/$node} ${script:+password_script="$script"} \
        pcmk_host_list="$node" op monitor interval=60s
    # No node shoots itself.
    pcs -f "$cib" constraint location "fence_$node" avoids "$node=INFINITY"
done

# With sync=strict, writes would stop whenever one of the two nodes is away.
# pcs adds "op reload-agent timeout=120s" from the meta-data; a restart in place has to fit into that.
# With a stickiness below the promotion scores, Pacemaker before 2.1.7 may restart a standby along with the primary.
# The options of the clone come apart, since the versions of pcs differ on a "meta" after "promotable".
pcs -f "$cib" resource create pgsql "$AGENT" bindir="$BINDIR" pgdata="$PGDATA" sync="$SYNC" ${START_OPTS:+start_opts="$START_OPTS"} \
    op start timeout=60s \
    op stop timeout=60s \
    op promote timeout=60s \
    op demote timeout=120s \
    op monitor interval=2s timeout=10s role=Promoted \
    op monitor interval=10s timeout=10s role=Unpromoted \
    op notify timeout=60s \
    meta resource-stickiness=2000 \
    promotable
pcs -f "$cib" resource meta pgsql-clone promoted-max=1 notify=true interleave=true

pcs -f "$cib" resource create pgsql-vip ocf:heartbeat:IPaddr2 ip="$VIP" cidr_netmask="$VIP_PREFIX" \
    op monitor interval=10s

# The address is where the primary is. It comes after promote and goes after demote: the standby is served until the old
# primary's last record has been sent.
# The latter is optional: when a plan is given up after the demotion, the next one has no demotion in it, and a mandatory
# order would keep the address on the old node.
pcs -f "$cib" constraint colocation add pgsql-vip with Promoted pgsql-clone
pcs -f "$cib" constraint order promote pgsql-clone then start pgsql-vip symmetrical=false kind=Mandatory
pcs -f "$cib" constraint order demote pgsql-clone then stop pgsql-vip symmetrical=false kind=Optional

pcs cluster cib-push "$cib" diff-against="$cib.before"
