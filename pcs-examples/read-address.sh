#!/bin/bash
# A second virtual IP, for reads, with pcs: it runs on a standby that keeps up, or on the primary.
# Run it as root on one node; every setting can be given in the environment. See pgbaton-applications(7).
#
# Before: a cluster that runs the resource pgsql, as `pgbaton create` and three-nodes-vip.sh make it.
set -euo pipefail

READ_VIP=${READ_VIP:-192.0.2.99}
VIP_PREFIX=${VIP_PREFIX:-24}

# Everything below becomes one change, so that the address does not start before its rule is there.
cib=$(mktemp)
trap 'rm -f "$cib" "$cib.before"' EXIT
pcs cluster cib "$cib"
cp "$cib" "$cib.before"

pcs -f "$cib" resource create pgsql-read ocf:heartbeat:IPaddr2 ip="$READ_VIP" cidr_netmask="$VIP_PREFIX" \
    op monitor interval=10s

place() {
    local score=$1 rule=("${@:2}")
    # pcs 0.12 takes a rule as one argument, and earlier versions as several.
    [[ $(pcs --version) == 0.1[01].* ]] || rule=("${rule[*]}")
    pcs -f "$cib" constraint location pgsql-read rule score="$score" "${rule[@]}"
}

# A standby's state is "streaming" while it has a stream, is not paused, has at most 64 MB to replay, and has the collation
# versions of its databases. The primary gives it a negative score when it lacks more than maxlag, or is disconnected.
# delayed-standby.sh sets the attribute "delayed".
# There is no colocation with the Unpromoted role: `pgbaton switchover` refuses a plan in which a resource stops.
place -INFINITY not_defined pgsql-state or not_defined master-pgsql or master-pgsql lt integer 0 or defined delayed
# The primary's score is 1001. It has the address only while no standby qualifies, whatever the stickiness.
place -INFINITY pgsql-state ne streaming and master-pgsql lt integer 1001
place INFINITY pgsql-state eq streaming

pcs cluster cib-push "$cib" diff-against="$cib.before"
