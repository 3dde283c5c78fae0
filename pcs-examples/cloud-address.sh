#!/bin/bash
# A virtual IP that a cloud moves, with pcs. It has not run in a cloud. See pgbaton-cloud(7).
# Run it as root on one node; every setting can be given in the environment:
#     VIP=192.0.2.100 ./cloud-address.sh AGENT [PARAMETER=VALUE...]
#
# Before: a cluster that runs the resource pgsql with follow=promoted, as `pgbaton node prepare --no-address` with
# `pgbaton create`, or three-nodes-without-vip.sh, makes it. Every node has the agent's tools and its rights in the cloud.
set -euo pipefail

VIP=${VIP:?set VIP to the address that clients use}
VIP_PREFIX=${VIP_PREFIX:-24}
NIC=${NIC:-eth0}
agent=${1:-}
cloud=pgsql-$agent

# The cloud's part comes first, so that a node has the address only once it gets its packets. A health probe comes last,
# so that the load balancer sends nothing to a node without the address.
case $agent in
awsvip) parameters=(secondary_private_ip="$VIP") members=("$cloud" pgsql-vip) ;;
aws-vpc-move-ip) parameters=(ip="$VIP" interface="$NIC") members=("$cloud") ;;
gcp-vpc-move-vip) parameters=(alias_ip="$VIP/32") members=("$cloud" pgsql-vip) VIP_PREFIX=32 ;;
azure-lb) parameters=() members=(pgsql-vip "$cloud") ;;
*)
    echo "unknown agent '$agent': name awsvip, aws-vpc-move-ip, gcp-vpc-move-vip or azure-lb" >&2
    exit 1 ;;
esac
shift

if [ "$(crm_resource --resource pgsql --get-parameter follow 2>/dev/null)" != promoted ]; then
    echo "there is no resource pgsql with follow=promoted, so standbys would wait for the address: see pgbaton-cloud(7)" >&2
    exit 1
fi

# Pacemaker stops a deleted resource wherever its probe has failed, and fences the node if that fails too. So it is told
# to leave such resources alone until it has forgotten the probes. An interrupted run may have had another agent.
# Pacemaker 3.0.2 deprecates that property without a successor, and logs a warning while it is false.
take_out() {
    local orphans=(crm_attribute --type crm_config --name stop-orphan-resources) before id remembered
    before=$("${orphans[@]}" --query --quiet 2>/dev/null || true)
    "${orphans[@]}" --update false
    cibadmin --delete-all --force --xpath "//group[@id='pgsql-address']"
    for _ in $(seq 30); do
        remembered=
        for id in pgsql-{awsvip,aws-vpc-move-ip,gcp-vpc-move-vip,azure-lb}; do
            if cibadmin --query --xpath "//lrm_resource[@id='$id']" >/dev/null 2>&1 &&
                ! cibadmin --query --xpath "//primitive[@id='$id']" >/dev/null 2>&1; then
                remembered=$id
                crm_resource --refresh --resource "$id" >/dev/null 2>&1 || true
            fi
        done
        if [ -z "$remembered" ]; then
            if [ -n "$before" ]; then "${orphans[@]}" --update "$before"; else "${orphans[@]}" --delete >/dev/null; fi
            return
        fi
        sleep 2
    done
    echo "Pacemaker still remembers $remembered; leave stop-orphan-resources=false until crm_mon no longer lists it" >&2
    exit 1
}

# An interrupted run has left the address without its constraints.
if cibadmin --query --xpath "//group[@id='pgsql-address']/meta_attributes/nvpair[@name='is-managed']" >/dev/null 2>&1 &&
    ! cibadmin --query --xpath "//rsc_colocation[@rsc='pgsql-address']" >/dev/null 2>&1; then
    take_out
fi
if cibadmin --query --xpath "//group[@id='pgsql-address']" >/dev/null 2>&1; then
    echo "the group pgsql-address exists already; to replace it, first run: pcs resource delete pgsql-address" >&2
    exit 1
fi
if [ "$(crm_attribute --type crm_config --name stop-orphan-resources --query --quiet 2>/dev/null)" = false ]; then
    echo "stop-orphan-resources is false, as an interrupted run may leave it; unless you want that, delete the property" >&2
fi

cib=$(mktemp)
trap 'rm -f "$cib" "$cib.before"' EXIT
pcs cluster cib "$cib"
cp "$cib" "$cib.before"

# The cloud's agent fails every action, even a probe and a stop, if it lacks a tool or a library. Pacemaker would
# fence each node for that. So the address is unmanaged until all probes are clean. Missing rights show only in a start.
# These timeouts are the longest that any of the four agents advises. A node is fenced if a later stop fails.
recovery=(migration-threshold=5 failure-timeout=60s)
pcs -f "$cib" resource create "$cloud" "ocf:heartbeat:$agent" "${parameters[@]}" "$@" \
    op start timeout=300s \
    op stop timeout=180s \
    op monitor interval=60s timeout=60s \
    meta "${recovery[@]}"
# aws-vpc-move-ip puts the address on the interface itself.
if [ "$agent" != aws-vpc-move-ip ]; then
    pcs -f "$cib" resource create pgsql-vip ocf:heartbeat:IPaddr2 ip="$VIP" cidr_netmask="$VIP_PREFIX" nic="$NIC" \
        op monitor interval=10s meta "${recovery[@]}"
fi
pcs -f "$cib" resource group add pgsql-address "${members[@]}"
pcs -f "$cib" resource meta pgsql-address is-managed=false

pcs cluster cib-push "$cib" diff-against="$cib.before"

# With Pacemaker 3.0.0, `crm_resource --wait` may go on waiting after a probe has failed. An action under way has the status -1.
probed="lrm_resource[@id='$cloud']/lrm_rsc_op[@operation='monitor' and @interval='0' and @op-status!='-1']"
for _ in $(seq 300); do
    cibadmin --query --xpath "//node_state[@join='member' and not(.//$probed)]" >/dev/null 2>&1 || break
    sleep 1
done

# A probe that finds nothing running has the code 7.
probes="//lrm_resource[@id='$cloud']/lrm_rsc_op[@operation='monitor' and @rc-code='7']"
clean=$(cibadmin --query --xpath "$probes" 2>/dev/null | grep -o 'on_node="[^"]*"' | sort -u | wc -l || true)
nodes=$(crm_node --list | wc -l)
if [ "$clean" -lt "$nodes" ]; then
    crm_mon --one-shot --exclude=all --include=failures >&2 || true
    take_out
    echo "$agent works on only $clean of $nodes nodes, so the address was taken out again;" \
        "start every node, give it its tools, credentials and parameters, and repeat this" >&2
    exit 1
fi

# One change, so that the address does not start before its constraints are there. They come only now, since the primary
# would follow an unmanaged address to a node where its probe has failed.
pcs cluster cib "$cib"
cp "$cib" "$cib.before"
pcs -f "$cib" resource meta pgsql-address is-managed=

# The constraints of three-nodes-vip.sh, which gives their reasons.
pcs -f "$cib" constraint colocation add pgsql-address with Promoted pgsql-clone
pcs -f "$cib" constraint order promote pgsql-clone then start pgsql-address symmetrical=false kind=Mandatory
pcs -f "$cib" constraint order demote pgsql-clone then stop pgsql-address symmetrical=false kind=Optional

pcs cluster cib-push "$cib" diff-against="$cib.before"

echo "A probe does not show missing rights in the cloud; try each node with: pgbaton switchover --to NODE"
