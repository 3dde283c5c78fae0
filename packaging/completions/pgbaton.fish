# Print an optspec for argparse to handle cmd's options that are independent of any subcommand.
function __fish_pgbaton_global_optspecs
    string join \n r/resource= json color= timeout= cib= debug h/help V/version
end

function __fish_pgbaton_needs_command
    # Figure out if the current invocation already has a command.
    set -l cmd (commandline -opc)
    set -e cmd[1]
    argparse -s (__fish_pgbaton_global_optspecs) -- $cmd 2>/dev/null
    or return
    if set -q argv[1]
        # Also print the command, so this can be used to figure out what it is.
        echo $argv[1]
        return 1
    end
    return 0
end

function __fish_pgbaton_using_subcommand
    set -l cmd (__fish_pgbaton_needs_command)
    test -z "$cmd"
    and return 1
    contains -- $cmd[1] $argv
end

complete -c pgbaton -n "__fish_pgbaton_needs_command" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_needs_command" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_needs_command" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_needs_command" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_needs_command" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -s V -l version -d 'Print version'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "status" -d 'Show the primary, the standbys, their replication lag, and any problems'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "explain" -d 'Show which node a failover would promote, or why no node is promoted'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "doctor" -d 'Check the setup of PostgreSQL, Pacemaker, Corosync, fencing and systemd'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "switchover" -d 'Move the primary to another node'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "site" -d 'Switch over or fail over between two sites, for disaster recovery'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "pause" -d 'Enter maintenance mode for PostgreSQL: no monitoring and no failover'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "resume" -d 'End a pause, so that Pacemaker manages PostgreSQL again'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "history" -d 'Show recent failovers, switchovers and overruled checks: when, by whom and why'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "reinit" -d 'Re-clone a standby from a new base backup; its old data directory is saved'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "restore" -d 'Restore the whole cluster from a backup: point-in-time recovery (PITR)'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "kept" -d 'List, show or remove the WAL and data saved by rewinds, re-clones and upgrades'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "settings" -d 'Show or change PostgreSQL\'s settings on all nodes'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "hba" -d 'Show or change pg_hba.conf on all nodes'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "restart" -d 'Rolling restart of PostgreSQL, with a switchover if that loses no data'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "abandon" -d 'Abandon an unfinished rewind or re-clone; no data is destroyed'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "health" -d 'Health check of the local server, for a load balancer or a script'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "metrics" -d 'Print this node\'s metrics for Prometheus'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "convert" -d 'Print a script that moves a resource from PAF or ocf:heartbeat:pgsql to pgbaton'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "create" -d 'Create a cluster from prepared nodes; run this on the first node, the primary'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "node" -d 'Prepare, add, remove, drain or return a node'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "reload" -d 'Reload PostgreSQL\'s configuration files and certificates'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "drill" -d 'Test fencing: fence one node, and check that it alone is reset and that it returns'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "upgrade" -d 'Upgrade the cluster to a new major version of PostgreSQL'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "accept-loss" -d 'Accept the loss of commits that are gone for good, so that a node is promoted'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "report" -d 'Collect logs and diagnostics in one tar file, for a colleague or a bug report'
complete -c pgbaton -n "__fish_pgbaton_needs_command" -f -a "ocf" -d 'Run an action of the resource agent, as Pacemaker does'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -s w -l watch -d 'Refresh the display until Ctrl-C [default: every 2s]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l ignore -d 'Leave out the warnings with this ID; an error is always shown' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -s v -l verbose -d 'Also show versions, parameters and pgbaton\'s records in the CIB'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l primary -d 'Print only the primary\'s name; exit 1 unless there is exactly one'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l nagios -d 'Print one line, and exit as a Nagios plugin does'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l no-cleanup -d 'Do not even remove an expired pause or constraint'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand status" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l if-lost -d 'Assume that this node is lost; may be repeated [default: the primary]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand explain" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l ignore -d 'Skip the check with this ID; pgbaton-troubleshooting(7) lists the IDs' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l strict -d 'Exit with 1 on a warning, too'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand doctor" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l to -d 'The node to promote [default: the best standby]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l reason -d 'The reason, which pgbaton history shows' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l wait -d 'How long to wait for the switchover to finish' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l lifetime -d 'When the location constraint of a killed command expires [default: 10min]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l at -d 'Schedule this for later: \'2027-01-10 02:00\', \'tomorrow 02:00\' or 30min' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l dry-run -d 'Check and plan, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l no-pause -d 'Do not pause PgBouncer'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l cancel -d 'Cancel all scheduled runs of this command, or only the run named by --at'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand switchover" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -f -a "activate" -d 'Make this site the active site, which takes the writes'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -f -a "release" -d 'Stop taking writes at this site, and print the token that activates the other site'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and not __fish_seen_subcommand_from activate release ready" -f -a "ready" -d 'Tell booth whether this site may have the ticket'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l via -d 'First release the other site, through this remote shell command' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l token -d 'The token that `pgbaton site release` printed at the other site' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l above -d 'At the active site: promote again, above this timeline of the other site' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l reason -d 'The reason, which pgbaton history shows' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l wait -d 'Revoke the site ticket if no node is promoted in time' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l other-site-is-lost -d 'The other site is down and stays down; accept losing its unsent commits'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l dry-run -d 'Check, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from activate" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l system -d 'Refuse unless the database has this system identifier' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l wait -d 'How long to wait for the primary to be demoted' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l discard -d 'After a split brain: follow the other site; lost commits are saved as WAL'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l force -d 'Release this site even if the other site does not answer or lags behind'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l dry-run -d 'Check, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from release" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand site; and __fish_seen_subcommand_from ready" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l for -d 'Resume automatically after this time [default: wait for pgbaton resume]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l reason -d 'The reason, which pgbaton status shows' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand pause" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -s y -l yes -d 'Resume even if Pacemaker will then recover or move a resource'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand resume" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l last -d 'Show only this many of the latest entries' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand history" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l from -d 'Take the base backup from this standby instead of the primary' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l wait -d 'How long to wait; the re-clone continues after that time' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l discard -d 'Delete the old data instead of saving it, for a full disk or a mount point'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reinit" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l time -d 'Stop the cluster, and recover to this time for inspection' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l lsn -d 'Like --time, but recover to this WAL position' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l name -d 'Like --time, but recover to this named restore point' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l command -d 'Shell command that restores the backup into %p, instead of clone_command' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l timeline -d 'Recover along this timeline instead of the cluster\'s latest timeline' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l wait -d 'How long Pacemaker may take to stop or start the servers' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l latest -d 'Like --time, but recover to the end of the WAL archive'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l accept -d 'Start the cluster with the restored data'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l cancel -d 'Start the cluster with the old data'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l dry-run -d 'Check, and show the steps as ordinary shell commands'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restore" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -f -a "list" -d 'List the saved directories of all nodes (the default)'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -f -a "show" -d 'Show what a saved directory on this node holds, and how to read it'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and not __fish_seen_subcommand_from list show remove" -f -a "remove" -d 'Delete a saved directory on this node for good'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from list" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from show" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand kept; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l dry-run -d 'Check a change and show it, but do not make it'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand settings" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l first -d 'Add the rules before the existing rules, not after them'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l dry-run -d 'Check a change and show it, but do not make it'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand hba" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l wait -d 'How long the restart of each node may take' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l at -d 'Schedule this for later: \'2027-01-10 02:00\', \'tomorrow 02:00\' or 30min' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l pending -d 'Restart only the servers on which a changed setting needs a restart'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l in-place -d 'Restart the primary where it is, without a switchover'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l dry-run -d 'Show the order of the restarts, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l no-pause -d 'Do not pause PgBouncer'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l cancel -d 'Cancel all scheduled runs of this command, or only the run named by --at'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand restart" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand abandon" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l max-lag -d 'Fail a standby that has more replay lag than this, or is not streaming' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l pghost -d 'The directory of the server\'s socket' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l pgport -d 'The server\'s port' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l pguser -d 'The role to log in as; by default the server\'s system user' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l pgdatabase -d 'The database to log in to' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l quorum -d 'Also fail if this node has no quorum, according to Pacemaker'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l unmanaged -d 'Also accept a primary that Pacemaker has not promoted'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l http -d 'Answer one HTTP request from stdin; the URL path selects the check'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l agent -d 'Answer in the protocol of HAProxy\'s agent-check'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand health" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l write -d 'Replace this file atomically, for node_exporter\'s textfile collector' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand metrics" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l sync -d 'Synchronous replication: off, on or strict [default: on, unless set by hand]' -r -f -a "off\t''
on\t''
strict\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand convert" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l fence -d 'A fence agent and its NAME=VALUE options; %n is the node\'s name' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l sbd -d 'Fence by SBD: the word watchdog, or one to three shared disks' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l watchdog -d 'The watchdog of every node [default: /dev/watchdog]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l watchdog-timeout -d 'Timeout in seconds, for slow storage [default: 5; 35 with --qdevice]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l qdevice -d 'Quorum device: a further machine with corosync-qnetd, to break a tie' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l token -d 'Corosync\'s token timeout [default: 1000; in VMs 3000, clouds 30000]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l sync -d 'Synchronous replication: off, on or strict [default: on; keeps strict]' -r -f -a "off\t''
on\t''
strict\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l other-site -d 'Make this cluster one of two sites; IP is the other site\'s virtual IP' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l cluster -d 'Name of a new cluster [default: pgcluster, or pg-NODE with --qdevice]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l tool -d 'The default is pcs, if it is installed' -r -f -a "pcs\t''
crmsh\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l link -d 'A new node\'s address on an extra Corosync link; %n is the node\'s name' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l pgdata -d 'The data directory, if there are several or it is not found' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l bindir -d 'Directory of PostgreSQL\'s programs [default: from the package]' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l wait -d 'How long to wait for the standbys' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l empty-unlogged -d 'Accept that unlogged tables lose their rows; sets unlogged=discard'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l dry-run -d 'Check, and print the commands instead of running them'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand create" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -f -a "prepare" -d 'Set up PostgreSQL and systemd on this machine, for pgbaton create or pgbaton node add'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -f -a "add" -d 'Add a prepared machine as a standby; run it on a node of the cluster'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -f -a "remove" -d 'Remove running or dead nodes from the cluster; their data directories stay'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -f -a "drain" -d 'Take a node out of service: move the primary away, let queries end, stop PostgreSQL'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and not __fish_seen_subcommand_from prepare add remove drain return" -f -a "return" -d 'Put a drained node back into service, and wait until it is ready for a failover'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l address -d 'On the first node: the virtual IP, which must be unused' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l from -d 'On the other nodes: the primary to replicate from' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l port -d 'The port of that primary' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l waldir -d 'Put the new standby\'s WAL into this directory' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l network -d 'Networks that may replicate; repeatable [default: this node\'s]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l role -d 'The replication role' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l name -d 'This node\'s name in the cluster [default: the host name]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l clone-max-rate -d 'Limit the base backup to this size per second, such as 50MB' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l clone-compression -d 'Compress the base backup in transit: gzip, lz4, zstd or zstd:3' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l clone-command -d 'Shell command that restores a base backup into %p' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l tls-cert -d 'This node\'s certificate, valid for its name and the virtual IP' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l tls-key -d 'The certificate\'s private key, without a passphrase' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l tls-ca -d 'The CA certificate with which the nodes verify each other' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l pgdata -d 'The data directory, if there are several or it is not found' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l bindir -d 'Directory of PostgreSQL\'s programs [default: from the package]' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l no-address -d 'Use no virtual IP: clients list all nodes, as in a cloud'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l plain-text -d 'Make no certificate; require neither TLS nor channel binding'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l dry-run -d 'Check, and print the commands instead of running them'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from prepare" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l fence -d 'A fence agent and its NAME=VALUE options; %n is the node\'s name' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l tool -d 'The default is pcs, if it is installed' -r -f -a "pcs\t''
crmsh\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l link -d 'A new node\'s address on an extra Corosync link; %n is the node\'s name' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l zone -d 'The new node\'s zone, if the resource has the parameter sync_zone' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l wait -d 'How long to wait for the new standby to catch up' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l dry-run -d 'Check, and print the commands instead of running them'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from add" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l tool -d 'The default is pcs, if it is installed' -r -f -a "pcs\t''
crmsh\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l wait -d 'How long to wait for PostgreSQL to stop on those nodes' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l dry-run -d 'Check, and print the commands instead of running them'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from remove" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l reason -d 'The reason, which pgbaton status shows' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l grace -d 'How long running queries on the node may continue' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l wait -d 'How long to wait for the switchover, and then for the stop' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l no-pause -d 'Do not pause PgBouncer'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l dry-run -d 'Check, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from drain" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l wait -d 'How long the node may take to join the cluster and catch up' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l dry-run -d 'Check, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand node; and __fish_seen_subcommand_from return" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l dry-run -d 'Show which nodes would be reloaded, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -s y -l yes -d 'Do not ask for confirmation, even if Pacemaker may restart other resources'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand reload" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l wait -d 'How long to wait for the node\'s return' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l failover -d 'Test a failover: fence the primary\'s node without a switchover first'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l dry-run -d 'Check, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand drill" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l to -d 'The new major version, which must be installed on all nodes' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l set -d 'A setting for the new version, such as its archive command' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l bindir -d 'Directory of the new version\'s programs [default: from the package]' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l pgdata -d 'The new data directory [default: the old path with the new version]' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l wait -d 'How long to wait for Pacemaker, and for the standbys' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l ignore -d 'Go on despite the issue with this ID; pgbaton history records that' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l check -d 'Check all nodes and rehearse the upgrade, without downtime'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l cancel -d 'Cancel an upgrade that is not committed yet, and run the old version'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l rollback -d 'Go back to the old version, even after the upgrade is committed'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l give-up-writes -d 'With --rollback: accept losing what was written under the new version'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l no-link -d 'Re-clone all standbys, so that each keeps its old data directory intact'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l no-pause -d 'Do not pause PgBouncer'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand upgrade" -s h -l help -d 'Print help'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l reason -d 'The reason, which pgbaton history shows' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l wait -d 'How long to wait until clients can write' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l dry-run -d 'Show what would be lost, but change nothing'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -s y -l yes -d 'Do not ask for confirmation'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand accept-loss" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l since -d 'Start of the logs: a time, or a span like 2h [default: 6h before the end]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l until -d 'End of the logs [default: now]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -s o -l output -d 'The file to write [default: pgbaton-report-NODE-TIME.tar.gz]' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l full-server-log -d 'Include all of PostgreSQL\'s log, which may quote rows and queries'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l no-server-log -d 'Leave out PostgreSQL\'s log altogether'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l print -d 'Print the whole report as text, instead of writing a file'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand report" -s h -l help -d 'Print help (see more with \'--help\')'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -s r -l resource -d 'The Pacemaker resource, if there are several [env: PGBATON_RESOURCE]' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -l color -d 'Use colours' -r -f -a "auto\t''
always\t''
never\t''"
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -l timeout -d 'How long to wait each time the state of the cluster is read' -r
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -l cib -d 'Read a saved CIB instead of the live cluster' -r -F
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -l json -d 'Print the result as one JSON object'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -l debug -d 'Log each program and query to standard error [env: PGBATON_DEBUG]'
complete -c pgbaton -n "__fish_pgbaton_using_subcommand ocf" -s h -l help -d 'Print help'
