#!/bin/bash
# One of two sites, with pcs. Run it as root on one node of each site; every setting can be given in the environment:
#
#     a1# two-sites.sh
#     a1# pgbaton site activate --other-site-is-lost     # the first grant of the ticket
#     b1# CLUSTER=site-b NODES="b1 b2" SITE_ADDRESS=192.0.2.102 OTHER_SITE=192.0.2.101 two-sites.sh
#
# Before: the same version of PostgreSQL on all nodes, stopped, and not started by systemd; on each node `primary_conninfo`
# with host=$SITE_ADDRESS, dbname=postgres and application_name=<its name>, `max_slot_wal_keep_size`, and a pg_hba.conf
# that admits the replication role from both sites. One node of the first site has the database. The others have a base
# backup of it, or, where the configuration is not in PGDATA, an empty directory.
# Set wal_retrieve_retry_interval=500ms, since commits wait while standbys reconnect, and
# restart_after_crash=off, since a server that restarts by itself shows commits that no standby has.
# Admit the replication role only by hostssl, and give `primary_conninfo` channel_binding=require. See pgbaton-setup(7).
set -euo pipefail

CLUSTER=${CLUSTER:-site-a}
NODES=${NODES:-"a1 a2"}
# This site's address: on the primary, or at a standby site on the standby leader.
SITE_ADDRESS=${SITE_ADDRESS:-192.0.2.101}
# The other site's address. Where that site does not run pgbaton: its hosts, with commas, and a slot that exists there.
OTHER_SITE=${OTHER_SITE:-192.0.2.102}
OTHER_SITE_SLOT=${OTHER_SITE_SLOT:-}
# Optional, on a network that spans both sites: one address for clients, the same at both sites.
SHARED_ADDRESS=${SHARED_ADDRESS:-}
VIP_PREFIX=${VIP_PREFIX:-24}
# Optional, to have booth move the ticket: one more free address at this site, its counterpart, and a machine in a third
# place. The first site makes booth's configuration and key. Fetch them with `pcs booth pull a1` at the second site before
# you run this there, and on the arbitrator, followed by `pcs booth enable` and `pcs booth start`. Grant the ticket last.
BOOTH_ADDRESS=${BOOTH_ADDRESS:-}
BOOTH_OTHER_SITE=${BOOTH_OTHER_SITE:-}
BOOTH_ARBITRATOR=${BOOTH_ARBITRATOR:-}
# In seconds. A site that is cut off loses the ticket after BOOTH_EXPIRE at the latest, and the other one waits
# BOOTH_ACQUIRE_AFTER longer. That must exceed the timeouts of notify and demote plus the time for fencing, or both may write.
BOOTH_EXPIRE=${BOOTH_EXPIRE:-120}
BOOTH_ACQUIRE_AFTER=${BOOTH_ACQUIRE_AFTER:-240}
BOOTH_TIMEOUT=${BOOTH_TIMEOUT:-5}
DEMOTE_TIMEOUT=${DEMOTE_TIMEOUT:-120}
BINDIR=${BINDIR:-/usr/lib/postgresql/17/bin}
PGDATA=${PGDATA:-/var/lib/postgresql/17/main}
# Where the configuration is not in PGDATA, as on Debian: "-c config_file=/etc/postgresql/17/main/postgresql.conf"
START_OPTS=${START_OPTS:-}
# on: commits wait for a standby while there is one; strict: always; off: the server's own synchronous_standby_names
# applies. So the default is off only where the server has one, which on would weaken. See pgbaton-sync(7).
setting() { (cd / && runuser -u postgres -- "$BINDIR/postgres" -D "$PGDATA" $START_OPTS -C "$1" 2>/dev/null); }
SYNC=${SYNC:-$(if [ -z "$(setting synchronous_standby_names)" ] || [ -n "$(setting pgbaton.own_standby_names)" ]; then echo on; else echo off; fi)}
AGENT=${AGENT:-ocf:pgbaton:postgresql}
# One fence device per node; %n stands for the node's name. The password is asked for, or is in PGBATON_FENCE_PASSWORD.
FENCE_AGENT=${FENCE_AGENT:-fence_ipmilan}
FENCE_OPTIONS=${FENCE_OPTIONS:-"ip=%n-ipmi username=admin lanplus=1"}

# Needs pcsd on all nodes and the password of the user hacluster. SKIP_SETUP=1 when the cluster is formed already.
# Debian's packages have formed one of a single node on each machine, which does not count: type `pcs cluster destroy` there first.
if [ -z "${SKIP_SETUP:-}" ]; then
    # Corosync would form a cluster of each node alone.
    if getent ahostsv4 "$(uname -n)" | grep -q '^127\.'; then
        echo "$(uname -n) is 127.* to itself: correct that line of /etc/hosts, on all nodes, and begin anew" >&2
        exit 1
    fi
    pcs host auth $NODES -u hacluster
    pcs cluster setup "$CLUSTER" $NODES totem token="${TOKEN:-3000}"
    pcs cluster enable --all
    pcs cluster start --all --wait=60
fi

if [ -n "$BOOTH_ADDRESS" ]; then
    if [ ! -e /etc/booth/booth.conf ]; then
        pcs booth setup sites "$BOOTH_ADDRESS" "${BOOTH_OTHER_SITE:?}" arbitrators "${BOOTH_ARBITRATOR:?}"
        # The handler keeps the ticket from a site that is far behind.
        pcs booth ticket add pgsql-write expire="$BOOTH_EXPIRE" acquire-after="$BOOTH_ACQUIRE_AFTER" \
            timeout="$BOOTH_TIMEOUT" before-acquire-handler="/usr/sbin/pgbaton site ready -r pgsql"
    fi
    # Without pcsd, set SKIP_BOOTH_SYNC=1 and copy /etc/booth to the other nodes.
    [ -n "${SKIP_BOOTH_SYNC:-}" ] || pcs booth sync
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

# three-nodes-vip.sh gives the reasons for these.
pcs -f "$cib" property set stonith-enabled=true no-quorum-policy=stop fence-reaction="${FENCE_REACTION:-panic}" \
    start-failure-is-fatal=false
# Neither a lost DC nor a busy machine delays a failover. Pacemaker takes milliseconds there, and pcs only with --force.
pcs -f "$cib" property set --force transition-delay=50ms load-threshold=10000%
pcs -f "$cib" resource defaults update resource-stickiness=10 migration-threshold=5 failure-timeout=60s

# Two nodes that lose each other both have quorum. The first one is fenced later, so that they do not fence each other.
delay=$([ "$(wc -w <<<"$NODES")" != 2 ] || echo pcmk_delay_base=5s)
for node in $NODES; do
    pcs -f "$cib" stonith create "fence_$node" "$FENCE_AGENT" ${FENCE_OPTIONS//%n/$node} ${script:+password_script="$script"} \
        pcmk_host_list="$node" $delay op monitor interval=60s
    pcs -f "$cib" constraint location "fence_$node" avoids "$node=INFINITY"
    delay=
done

# rejoin=clone fills the empty nodes. Commits wait for standbys of the same site only.
pcs -f "$cib" resource create pgsql "$AGENT" bindir="$BINDIR" pgdata="$PGDATA" sync="$SYNC" ${START_OPTS:+start_opts="$START_OPTS"} \
    site_address="$SITE_ADDRESS" other_site="$OTHER_SITE" ${OTHER_SITE_SLOT:+other_site_slot="$OTHER_SITE_SLOT"} \
    follow=promoted rejoin=clone \
    op start timeout=60s \
    op stop timeout=60s \
    op promote timeout=60s \
    op demote timeout="${DEMOTE_TIMEOUT}s" \
    op monitor interval=2s timeout=10s role=Promoted \
    op monitor interval=10s timeout=10s role=Unpromoted \
    op notify timeout=60s \
    meta resource-stickiness=2000 \
    promotable
pcs -f "$cib" resource meta pgsql-clone promoted-max=1 notify=true interleave=true

# Only the site that has the ticket promotes a node.
pcs -f "$cib" constraint ticket add pgsql-write Promoted pgsql-clone loss-policy=demote

# The site's address is on the primary if there is one, and else on the best standby, which that makes the standby leader.
# With INFINITY or a mandatory order, as on a single site, it would never start at a standby site.
pcs -f "$cib" resource create pgsql-vip ocf:heartbeat:IPaddr2 ip="$SITE_ADDRESS" cidr_netmask="$VIP_PREFIX" \
    op monitor interval=10s
pcs -f "$cib" constraint colocation add pgsql-vip with Promoted pgsql-clone score=100000
pcs -f "$cib" constraint colocation add pgsql-vip with pgsql-clone score=INFINITY
rule=(defined master-pgsql)
# pcs 0.12 takes a rule as one argument, and earlier versions as several.
[[ $(pcs --version) == 0.1[01].* ]] || rule=("${rule[*]}")
pcs -f "$cib" constraint location pgsql-vip rule score-attribute=master-pgsql "${rule[@]}"
pcs -f "$cib" constraint order promote pgsql-clone then start pgsql-vip symmetrical=false kind=Optional
pcs -f "$cib" constraint order demote pgsql-clone then stop pgsql-vip symmetrical=false kind=Optional

# This address is down without a primary, so it follows the ticket.
if [ -n "$SHARED_ADDRESS" ]; then
    pcs -f "$cib" resource create pgsql-shared ocf:heartbeat:IPaddr2 ip="$SHARED_ADDRESS" cidr_netmask="$VIP_PREFIX" \
        op monitor interval=10s
    pcs -f "$cib" constraint colocation add pgsql-shared with Promoted pgsql-clone score=INFINITY
    pcs -f "$cib" constraint order promote pgsql-clone then start pgsql-shared symmetrical=false kind=Mandatory
    pcs -f "$cib" constraint order demote pgsql-clone then stop pgsql-shared symmetrical=false kind=Optional
fi

if [ -n "$BOOTH_ADDRESS" ]; then
    pcs -f "$cib" booth create ip "$BOOTH_ADDRESS"
fi

pcs cluster cib-push "$cib" diff-against="$cib.before"
