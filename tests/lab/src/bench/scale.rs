//! The CPU time of the commands that only look, before and after a cluster has grown tenfold.

use super::series::{Ratio, Series};
use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::lab::SCENARIO_CONF;

pub(super) const COMMANDS: [&str; 4] = ["status", "doctor", "explain", "switchover --dry-run"];
const RUNS: usize = 5;

/// For each unit of size: 20 databases, each with an unlogged table, a slot, 20 rules in `pg_hba.conf`, and 3 resources.
const GROW_SERVER: &str = r#"for n in $(seq $(($0 * 20 + 1)) $(($1 * 20))); do
        echo "create database d$n template with_unlogged strategy file_copy;"
    done
    for n in $(seq $(($0 + 1)) $1); do echo "select pg_create_physical_replication_slot('receiver$n');"; done"#;
const GROW_RULES: &str =
    r#"for n in $(seq $(($0 * 20 + 1)) $(($1 * 20))); do echo "host d$n all 198.51.100.$n/32 reject"; done >>"$2""#;
/// With stickiness, so that none of them moves.
const GROW_CIB: &str = r#"for n in $(seq $(($0 * 3 + 1)) $(($1 * 3))); do
        echo "<primitive id='other$n' class='ocf' provider='pacemaker' type='Dummy'><meta_attributes id='other$n-meta'>
            <nvpair id='other$n-sticks' name='resource-stickiness' value='100'/></meta_attributes></primitive>"
    done | { echo '<resources>'; cat; echo '</resources>'; } | cibadmin --modify --scope resources --xml-pipe"#;

pub(super) fn title(command: &str) -> String {
    format!("CPU of `{command}` at ten times the size, ms")
}

pub(super) fn measure(lab: &Lab) -> Result<Vec<Ratio>> {
    for node in lab.nodes() {
        lab.run(&node, &["sh", "-c", "echo max_replication_slots = 20 >$0", SCENARIO_CONF])?;
    }
    lab.expect(&lab.primary()?, "pgbaton restart --yes >&2", &[0])?;
    lab.wait_for_full_strength()?;
    let primary = lab.primary()?;
    lab.sql(&primary, "create database with_unlogged")?;
    lab.expect(&primary, "runuser -u postgres -- psql -qc 'create unlogged table cache (n int)' with_unlogged", &[0])?;
    let small = grow_and_time(lab, &primary, ["0", "1"])?;
    let large = grow_and_time(lab, &primary, ["1", "10"])?;
    let ratio = |(command, (baseline, measured))| Ratio { what: title(command), measured, baseline };
    Ok(COMMANDS.into_iter().zip(small.into_iter().zip(large)).map(ratio).collect())
}

fn grow_and_time(lab: &Lab, primary: &str, [from, to]: [&str; 2]) -> Result<Vec<Series>> {
    let (grow_server, limit) =
        (format!("{{ {GROW_SERVER}; }} | runuser -u postgres -- psql -Xq"), super::stage::FIRST_LIMIT);
    lab.try_run(primary, &["bash", "-c", &grow_server, from, to], limit)?;
    let hba = lab.sql(primary, "show hba_file")?;
    lab.nodes().iter().try_for_each(|node| lab.run(node, &["bash", "-c", GROW_RULES, from, to, &hba]).map(drop))?;
    lab.run(primary, &["bash", "-c", GROW_CIB, from, to])?;
    lab.wait_until_idle()?;
    lab.wait_until_all_caught_up()?;
    let count = lab.sql(primary, "select count(*) / 20 from pg_database where datname ~ '^d[0-9]+$'")?;
    if count != to {
        return unexpected(format!("the cluster has the size {count}, and not {to}"));
    }
    let runs = |command| (0..RUNS).map(|_| cpu_ms(lab, primary, command)).collect::<Result<_>>().map(Series::of);
    COMMANDS.into_iter().map(runs).collect()
}

/// Of the command and its programs. One that runs out of time is not complete, however little it has used.
fn cpu_ms(lab: &Lab, node: &str, command: &str) -> Result<f64> {
    let told = lab.type_in(node, &format!("TIMEFORMAT='%U %S'; time pgbaton {command} 2>&1"))?;
    let seconds: Vec<f64> = told.stderr.split_whitespace().filter_map(|word| word.parse().ok()).collect();
    let is_cut_short = ["in time", "time is up", "no answer"].iter().any(|words| told.stdout.contains(words));
    if told.code > 1 || is_cut_short || seconds.len() != 2 {
        return unexpected(format!("`{command}` is not complete:\n{}{}", told.stdout, told.stderr));
    }
    Ok(seconds.iter().sum::<f64>() * 1000.0)
}
