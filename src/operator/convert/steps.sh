# sync=on would replace the administrator's setting. After the switch, the setting is the agent's.
expect_no_standby_names() {
    converted="//primitive[@id='$resource'][@provider='pgbaton']"
    cibadmin --query --xpath "$converted" >/dev/null 2>&1 && return
    user=$1 && shift
    names=$(cd / && runuser -u "$user" -- "$@")
    [ -z "$names" ] && return
    echo "This node has its own synchronous_standby_names." >&2
    echo "Run pgbaton convert here, and use that script." >&2 && exit 1
}

# A constraint keeps the database off these nodes, so they need no PostgreSQL.
only_votes() {
    printf '%s\n' "$@" | grep -qxF "$(crm_node --name)" &&
        echo "This node runs no instance; nothing to check."
}

# PAF's promotion scores are permanent, and would count whenever pgbaton withholds its own.
forget() {
    node=$1 && shift
    for name; do
        crm_attribute --node "$node" --name "$name" --lifetime forever --delete
        attrd_updater --node "$node" --name "$name" --delete
    done
}

# Pacemaker would restart a resource whose agent has changed, unless it finds it anew.
adopt() {
    crm_resource --resource "$clone" --refresh --force
    settle
    primary=$(pgbaton --resource "$resource" status --primary)
    crm_attribute --node "$primary" --promotion="$resource" --update "$primary_score"
    await "//node_state[@uname='$primary']//nvpair[@name='master-$resource'][@value=$primary_score]"
    settle
}

# An attribute reaches the CIB a moment later.
await() {
    timeout 30 sh -c 'until cibadmin --query --xpath "$0" >/dev/null 2>&1; do sleep 0.1; done' "$1"
}

settle() {
    crm_resource --wait --timeout 120s
}

# Where the new agent is missing, Pacemaker takes the instance for stopped and plans nothing.
expect_instances() {
    found=$(crm_resource --resource "$clone" --locate --quiet)
    for node; do
        echo "$found" | grep -qxF "$node" && continue
        echo "No instance is found on $node; run the check there." >&2 && exit 1
    done
}

# Fails if Pacemaker would start, stop, move or fence anything after the maintenance.
simulate() {
    cibadmin --query >"$saved/after.xml"
    CIB_file=$saved/after.xml crm_attribute --name maintenance-mode --update false
    crm_simulate --xml-file "$saved/after.xml" --run --output-as=xml >"$saved/plan.xml"
    ! grep -E '<(rsc|node)_action ' "$saved/plan.xml"
}

switch() {
    check
    saved=$(mktemp -d /var/tmp/pgbaton-convert.XXXXXX)
    cibadmin --query >"$saved/before.xml"
    echo "The configuration so far is in $saved/before.xml."
    trap 'echo "Stopped in maintenance mode: no failover. Cure the above, and repeat." >&2
        echo "Do not end that mode by hand: Pacemaker may stop the database." >&2' EXIT
    trap 'exit 1' HUP INT TERM
    crm_attribute --name maintenance-mode --update true
    settle
    redefine
    forget_old_attributes
    adopt
    verify
    crm_attribute --name maintenance-mode --delete
    trap - EXIT
    echo "Converted. Next: pgbaton --resource $resource doctor"
}

case ${1-} in
check | switch) "$1" ;;
*) echo "usage: sh $0 check|switch" >&2 && exit 64 ;;
esac
