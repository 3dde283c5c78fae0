//! Bad input of every command: one line, the right exit code, and nothing changed.

use std::time::Duration;

use crate::error::{Result, unexpected};
use crate::harness::Lab;
use crate::harness::operator::assert_says;
use crate::scenario::Verdict;

const LOOKING: [&str; 6] = ["status", "explain", "history", "doctor", "kept list", "settings show"];
const CHANGING: [&str; 6] = [
    "switchover -y",
    "pause -y",
    "resume",
    "reinit srv1 --yes",
    "restart srv1 --yes",
    "settings set work_mem=8MB --yes",
];
const LOCAL: [&str; 3] = ["kept show x", "kept remove x --yes", "metrics"];
const WITH_NODE: [&str; 5] =
    ["explain srv9", "explain --if-lost srv9", "switchover -y --to srv9", "reinit srv9 --yes", "restart srv9 --yes"];
const NOBODY: &str = "setpriv --reuid nobody --regid nogroup --clear-groups pgbaton";

pub(crate) fn in_a_healthy_cluster(lab: &Lab) -> Verdict {
    let [primary, here, _] = lab.cast()?;
    let newer = "s/crm_feature_set=\"[^\"]*\"/crm_feature_set=\"99.0.0\"/; s/pacemaker-[0-9.]*\"/pacemaker-99.0\"/";
    lab.expect(&here, &format!("cibadmin --query | sed '1{{{newer}}}' >/tmp/newer.xml"), &[0])?;
    lab.expect(&here, "cibadmin --query | sed 's/srv1/$(id)/' >/tmp/hostile.xml", &[0])?;
    let all = [&LOOKING[..], &CHANGING, &LOCAL].concat();
    let of_primary = format!("reinit {primary} --yes");
    let table: [(&str, &[&str], i32, &str); 14] = [
        ("pgbaton", &["convert pgsqld"], 105, "nothing to convert"),
        (NOBODY, &["convert"], 77, "use sudo"),
        ("pgbaton -r pgsql", &["health"], 64, "choose with --pgport"),
        ("pgbaton", &WITH_NODE, 68, "there is no node 'srv9'; name one of"),
        ("pgbaton", &[&of_primary], 107, "is the primary"),
        ("pgbaton", &["stats", "status --all", "pause --for ever", "switchover --to"], 64, "see --help"),
        ("pgbaton", &["switchover", "pause"], 64, "add --yes"),
        ("PGBATON_RESOURCE=other pgbaton", &all, 105, "no resource 'other'; name one of pgsql"),
        (NOBODY, &all, 77, "use sudo"),
        (lab.as_haclient(&here)?, &CHANGING, 77, "use sudo"),
        ("pgbaton --cib /tmp/hostile.xml", &LOOKING, 64, "a shell would interpret"),
        ("pgbaton --cib /etc/passwd", &LOOKING, 64, "is not a CIB"),
        ("pgbaton --cib /tmp/newer.xml", &CHANGING, 64, "a saved CIB is only read"),
        ("pgbaton --cib /tmp/newer.xml", &["explain"], 112, "cannot read this CIB"),
    ];
    table
        .into_iter()
        .try_for_each(|(program, commands, code, words)| refuse(lab, &here, (program, commands), code, words))
}

pub(crate) fn with_damaged_entries(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    for (entry, command, words) in
        [("record", "status", "ignoring 'pgbaton-pgsql-record'"), ("ledger", "history", "damaged")]
    {
        let damage = format!("sed '/name=\"pgbaton-pgsql-{entry}\"/s/value=\"[^\"]*\"/value=\"nonsense\"/'");
        lab.expect(&here, &format!("cibadmin --query | {damage} >/tmp/damaged.xml"), &[0])?;
        assert_says(&lab.expect(&here, &format!("pgbaton --cib /tmp/damaged.xml {command}"), &[1])?, &[words])?;
    }
    Ok(())
}

pub(crate) fn with_two_resources(lab: &Lab) -> Verdict {
    let here = lab.a_standby()?;
    let other = "other ocf:pgbaton:postgresql pgdata=/nowhere pgport=5433 promotable notify=true --disabled --force";
    lab.expect(&here, &format!("pcs resource create {other} >&2 && crm_resource --wait"), &[0])?;
    let refused = refuse(lab, &here, ("pgbaton", &[LOOKING, CHANGING].concat()), 109, "pgsql, other; name one with -r");
    let (ours, theirs) =
        (lab.expect(&here, "pgbaton -r pgsql status", &[0]), lab.expect(&here, "pgbaton -r other status", &[1]));
    lab.expect(&here, "pcs resource delete other", &[0])?;
    assert_says(&refused.and(ours).and(theirs)?, &["other: NO PRIMARY", "next: pgbaton -r other explain"])
}

pub(crate) fn without_a_cluster(lab: &Lab) -> Verdict {
    let [alone, down, other] = lab.cast()?;
    lab.stop_services(&[down.clone(), other])?;
    lab.wait_until("the loss of quorum", Duration::from_secs(60), |state| !state.quorum && state.promoted.is_empty())?;
    refuse(lab, &alone, ("pgbaton", &CHANGING), 106, "no quorum")?;
    refuse(lab, &down, ("pgbaton", &[&CHANGING[..], &["explain", "status --primary"]].concat()), 102, "does not run")?;
    for command in LOOKING {
        lab.expect(&alone, &format!("pgbaton {command}"), &[0, 1, 112])?;
        lab.expect(&down, &format!("pgbaton {command}"), &[102])?;
    }
    assert_says(&lab.expect(&alone, "pgbaton status --nagios", &[2])?, &["PGBATON CRITICAL"])
}

fn refuse(lab: &Lab, node: &str, (program, commands): (&str, &[&str]), code: i32, words: &str) -> Verdict {
    let before = definitions(lab, node)?;
    for line in commands.iter().map(|command| format!("{program} {command}")) {
        let output = lab.type_in(node, &line)?;
        if output.code != code || output.stderr.lines().count() != 1 || !output.stderr.contains(words) {
            return unexpected(format!("`{line}` should end with {code} and '{words}': {output:#?}"));
        }
    }
    if definitions(lab, node)? == before { Ok(()) } else { unexpected(format!("{commands:?} changed the CIB")) }
}

/// The agents write to the other parts of the configuration by themselves.
fn definitions(lab: &Lab, node: &str) -> Result<String> {
    Ok(lab.type_in(node, "cibadmin -Q -o resources; cibadmin -Q -o constraints")?.stdout)
}
