#!/bin/bash
# Moves the primary off a node that has lost the clients' network, while Corosync still reaches it on a link of its own.
# See pgbaton-failures(7). Run it as root on one node; every setting can be given in the environment.
#
# Before: a cluster that runs the resource pgsql, and ping on all nodes. On Corosync's network too, PostgreSQL must listen,
# and the firewall and pg_hba.conf must admit replication.
set -euo pipefail

# The addresses of ALL nodes on the clients' network, and that of its gateway.
HOSTS=${HOSTS:-192.0.2.11 192.0.2.12 192.0.2.13 192.0.2.1}
# Each node's address on Corosync's network.
COROSYNC_ADDRESSES=${COROSYNC_ADDRESSES:-srv1=198.51.100.1 srv2=198.51.100.2 srv3=198.51.100.3}

# Everything below becomes one change.
cib=$(mktemp)
trap 'rm -f "$cib" "$cib.before"' EXIT
pcs cluster cib "$cib"
cp "$cib" "$cib.before"

# The demoted primary has WAL that no standby has received. Its successor fetches that from this address, and is not
# promoted without it.
for pair in $COROSYNC_ADDRESSES; do
    pcs -f "$cib" node attribute "${pair%%=*}" pgbaton-pgsql-address="${pair#*=}"
done

# The attribute pgsql-ping counts the hosts that answer.
pcs -f "$cib" resource create pgsql-ping ocf:pacemaker:ping name=pgsql-ping host_list="$HOSTS" \
    attempts=3 timeout=1 options="-i 0.2" dampen=5s \
    op monitor interval=2s timeout=60s \
    clone

# A node that reaches only itself is not the primary; the loss of the gateway alone moves nothing. The rule is only for
# the role, since nobody could fetch WAL from a stopped instance.
rule=(defined pgsql-ping and pgsql-ping lt integer 2)
# pcs 0.12 takes a rule as one argument, and earlier versions as several.
[[ $(pcs --version) == 0.1[01].* ]] || rule=("${rule[*]}")
pcs -f "$cib" constraint location pgsql-clone rule role=Promoted score=-INFINITY "${rule[@]}"

pcs cluster cib-push "$cib" diff-against="$cib.before"
