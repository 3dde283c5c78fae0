#!/bin/bash
# Makes a standby replay late, and keeps promotions, synchronous commits and reads away from it, with pcs.
# Run it as root on that standby; every setting can be given in the environment. See pgbaton-applications(7).
#
# Before: a cluster that runs the resource pgsql, and has another standby.
set -euo pipefail

DELAY=${DELAY:-1h}
NODE=$(crm_node --name)

sql() { (cd / && runuser -u postgres -- psql -XAtq -v ON_ERROR_STOP=1 -c "$1"); }

if [ "$(sql 'select pg_is_in_recovery()')" != t ]; then
    echo "$NODE is the primary: run this on a standby, or switch over first" >&2
    exit 1
fi

rule=(defined delayed)
# pcs 0.12 takes a rule as one argument, and earlier versions as several.
[[ $(pcs --version) == 0.1[01].* ]] || rule=("${rule[*]}")

# The cluster comes first, so that the node is never both late and in use. One rule serves all delayed nodes.
if ! cibadmin --query --xpath "//rsc_location[@id='pgsql-delayed']" >/dev/null 2>&1; then
    pcs constraint location pgsql-clone rule constraint-id=pgsql-delayed role=Promoted score=-INFINITY "${rule[@]}"
fi
pcs node attribute "$NODE" delayed=yes pgbaton-pgsql-sync=no

# postgresql.auto.conf is this node's own, and outlasts a rewind or clone. `pgbaton settings` would delay all nodes.
sql "alter system set recovery_min_apply_delay = '$DELAY'"
sql 'select pg_reload_conf()' >/dev/null
