//! What becomes of the parameters of another agent?
//!
//! PAF's have the same names and meanings. Those of `ocf:heartbeat:pgsql` are renamed, or have no equivalent. The value
//! of one that is dropped is never repeated: it may be a password.
//!
//! `sync` is always written, and weakens nothing unasked. The first row that applies:
//!
//! | | `sync` |
//! |---|---|
//! | `--sync off` | `off` |
//! | the agent could not manage the setting, and `--sync` or `rep_mode=sync` needs that | refused |
//! | `--sync` | that, with as many standbys as the server's own setting has |
//! | the server has its own `synchronous_standby_names` | `off`, under which that stays in effect |
//! | the agent could not manage the setting | `off`, with a warning |
//! | otherwise | `on`, which is also what `rep_mode=sync` does |

use crate::policy::overview::commits::OwnSetting;
use crate::policy::overview::definition::Pairs;
use crate::types::{Score, SyncMode};

/// An agent that pgbaton can take over from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Agent {
    /// `ocf:heartbeat:pgsqlms`.
    Paf,
    /// `ocf:heartbeat:pgsql`.
    Shell,
}

impl Agent {
    /// The agent of this `type` in the CIB.
    pub fn of(name: &str) -> Option<Self> {
        match name {
            "pgsqlms" => Some(Agent::Paf),
            "pgsql" => Some(Agent::Shell),
            _ => None,
        }
    }
}

/// What becomes of one parameter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Fate {
    /// It is the value of this parameter, or one of the `start_opts`.
    Becomes(&'static str, String),
    /// It has no equivalent; the text says what takes its place.
    Dropped(&'static str),
}

const OF_PAF: [&str; 8] = ["system_user", "bindir", "pgdata", "datadir", "pghost", "pgport", "maxlag", "start_opts"];

/// The fate of a parameter that is set.
pub fn fate(agent: Agent, name: &str, value: &str) -> Fate {
    match (agent, OF_PAF.into_iter().find(|same| *same == name)) {
        _ if value.is_empty() => Fate::Dropped("it is empty"),
        (Agent::Paf, Some(same)) => Fate::Becomes(same, value.to_owned()),
        (Agent::Paf, None) => Fate::Dropped("not needed"),
        (Agent::Shell, _) => of_shell_agent(name, value),
    }
}

fn of_shell_agent(name: &str, value: &str) -> Fate {
    let renamed = |name| Fate::Becomes(name, value.to_owned());
    match name {
        "pgctl" => Fate::Becomes("bindir", value.rsplit_once('/').map_or("/usr/bin", |(dir, _)| dir).to_owned()),
        "pgdata" => renamed("pgdata"),
        "pgport" => renamed("pgport"),
        "pgdba" => renamed("system_user"),
        "socketdir" => renamed("pghost"),
        "start_opt" => renamed("start_opts"),
        "config" => Fate::Becomes("start_opts", format!("-c config_file={value}")),
        "pghost" => Fate::Becomes("start_opts", format!("-h {value}")),
        "rep_mode" if value == "sync" => Fate::Becomes("sync", "on".to_owned()),
        "rep_mode" => Fate::Dropped("see sync below"),
        "pgdb" if value == "template1" => Fate::Dropped("a session there would hold up CREATE DATABASE"),
        "pgdb" => renamed("pgdatabase"),
        "monitor_user" | "monitor_password" => Fate::Dropped("the system user logs in; see pguser"),
        "monitor_sql" => Fate::Dropped("no query of your own is run"),
        "master_ip" | "repuser" | "primary_conninfo_opt" => Fate::Dropped("part of primary_conninfo"),
        "restore_command" | "archive_cleanup_command" | "recovery_end_command" => Fate::Dropped("a server setting"),
        "logfile" => Fate::Dropped("see FILES in pgbaton(8)"),
        "pglibs" | "ctl_opt" => Fate::Dropped("the server is started without it"),
        "stop_escalate" | "stop_escalate_in_slave" => Fate::Dropped("the timeout of the action decides"),
        _ => Fate::Dropped("not needed"),
    }
}

/// The parameters for pgbaton.
pub fn parameters(agent: Agent, old: &Pairs) -> Pairs {
    let mut new = Pairs::new();
    // The shell agent passes the port to the server in PGPORT, so the configuration need not have it.
    if let Some(port) = old.get("pgport").filter(|port| agent == Agent::Shell && !matches!(port.as_str(), "" | "5432"))
    {
        new.insert("start_opts".to_owned(), format!("-p {port}"));
    }
    for (name, value) in old {
        if let Fate::Becomes(name, value) = fate(agent, name, value) {
            let whole = new.get(name).map(|before| format!("{before} {value}")).unwrap_or(value);
            new.insert(name.to_owned(), whole);
        }
    }
    new
}

/// What becomes of a rule's comparison with the promotion score.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    Same,
    With(Score),
    Untranslatable,
}

/// PAF gives the primary 1001, as pgbaton does, and a standby that does not stream -1000. Both give the other standbys
/// that may be promoted a positive score. But pgbaton's scores are missing for a moment after a conversion or a boot,
/// when a rule that needs one would stop its resource. The shell agent's scores have other meanings altogether.
pub fn comparison_with_score(agent: Agent, operation: &str, value: &str) -> Comparison {
    match (agent, operation, value) {
        (Agent::Paf, "eq" | "ne", "1001") | (Agent::Paf, "lt", "0") => Comparison::Same,
        (Agent::Paf, "eq" | "ne", "-1000") => Comparison::With(Score::NEVER),
        (Agent::Paf | Agent::Shell, ..) => Comparison::Untranslatable,
    }
}

/// What the choice of `sync` rests on.
#[derive(Clone, Debug, Default)]
pub struct Commits {
    pub asked: Option<SyncMode>,
    /// The old agent writes `synchronous_standby_names` itself.
    pub were_managed: bool,
    /// The setting in the server's files.
    pub standby_names: String,
    /// Why pgbaton could not manage it.
    pub obstacle: Option<String>,
}

/// The parameter `sync`, with the reason for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SyncChoice {
    Asked {
        mode: SyncMode,
        standbys: usize,
    },
    AsBefore,
    /// No node may turn out to have a setting of its own.
    ByDefault,
    OwnSetting,
    Unmanageable(String),
}

impl SyncChoice {
    /// The error is the obstacle to what is needed.
    pub fn of(commits: &Commits) -> Result<Self, String> {
        let own = OwnSetting::parse(&commits.standby_names).filter(|_| !commits.were_managed);
        match (commits.asked, &commits.obstacle, own) {
            (Some(SyncMode::Off), ..) => Ok(SyncChoice::Asked { mode: SyncMode::Off, standbys: 1 }),
            (asked, Some(why), _) if asked.is_some() || commits.were_managed => Err(why.clone()),
            (Some(mode), _, own) => Ok(SyncChoice::Asked { mode, standbys: own.map_or(1, |own| own.count) }),
            (None, _, Some(_)) => Ok(SyncChoice::OwnSetting),
            (None, Some(why), None) => Ok(SyncChoice::Unmanageable(why.clone())),
            (None, None, None) if commits.were_managed => Ok(SyncChoice::AsBefore),
            (None, None, None) => Ok(SyncChoice::ByDefault),
        }
    }

    pub fn mode(&self) -> SyncMode {
        match self {
            SyncChoice::Asked { mode, .. } => *mode,
            SyncChoice::AsBefore | SyncChoice::ByDefault => SyncMode::On,
            SyncChoice::OwnSetting | SyncChoice::Unmanageable(_) => SyncMode::Off,
        }
    }

    pub fn parameters(&self) -> Pairs {
        let mode = match self.mode() {
            SyncMode::Off => "off",
            SyncMode::On => "on",
            SyncMode::Strict => "strict",
        };
        let mut parameters = Pairs::from([("sync".to_owned(), mode.to_owned())]);
        if let SyncChoice::Asked { standbys: standbys @ 2.., .. } = self {
            parameters.insert("sync_standbys".to_owned(), standbys.to_string());
        }
        parameters
    }
}

/// Whether it is the shell agent, and sets `synchronous_standby_names`.
pub fn manages_commits(agent: Agent, old: &Pairs) -> bool {
    agent == Agent::Shell && old.get("rep_mode").is_some_and(|mode| mode == "sync")
}

/// What the shell agent has left in PostgreSQL's configuration, and what the administrator has to do about it.
pub fn afterwards(agent: Agent, old: &Pairs) -> Vec<String> {
    let value = |name| old.get(name).map(String::as_str).filter(|value| !value.is_empty());
    let directory = value("tmpdir").unwrap_or("/var/lib/pgsql/tmp");
    let keep = format!("Keep {directory}/recovery.conf: the server includes it, and it has primary_conninfo.");
    let sync = value("rep_mode").filter(|mode| *mode == "sync").map(|_| {
        format!("Empty {directory}/rep_mode.conf, or its synchronous_standby_names would return with sync=off.")
    });
    [Some(keep), sync].into_iter().flatten().filter(|_| agent == Agent::Shell).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parameters::TABLE;

    fn pairs(text: &str) -> Pairs {
        text.split(", ").filter_map(|it| it.split_once('=')).map(|(name, value)| (name.into(), value.into())).collect()
    }

    #[test]
    fn parameters_are_kept_renamed_joined_or_dropped() {
        for (agent, old, new, tasks) in [
            (Agent::Paf, "pghost=/tmp, maxlag=9, recovery_template=/t, datadir=", "pghost=/tmp, maxlag=9", 0),
            (Agent::Shell, "pgctl=/b/pg_ctl, pgdba=pg, socketdir=/s", "bindir=/b, system_user=pg, pghost=/s", 1),
            (Agent::Shell, "start_opt=-p 1, config=/c, pghost=h", "start_opts=-c config_file=/c -h h -p 1", 1),
            (Agent::Shell, "rep_mode=sync, pgdb=d", "sync=on, pgdatabase=d", 2),
            (Agent::Shell, "pgport=5433", "pgport=5433, start_opts=-p 5433", 1),
            (Agent::Shell, "rep_mode=async, pgdb=template1, monitor_password=x", "", 1),
        ] {
            assert_eq!(parameters(agent, &pairs(old)), pairs(new));
            assert_eq!(afterwards(agent, &pairs(old)).len(), tasks, "{old}");
            assert!(pairs(new).keys().all(|name| TABLE.iter().any(|entry| entry.name == name)), "{new}");
        }
    }

    #[test]
    fn sync_is_always_written_and_weakens_nothing_unasked() {
        use SyncMode::{Off, On, Strict};
        for (asked, were_managed, names, is_manageable, wanted) in [
            (None, false, "", true, Some("sync=on")),
            (None, true, "\"srv2\"", true, Some("sync=on")),
            (None, false, "ANY 2 (*)", true, Some("sync=off")),
            (None, false, "", false, Some("sync=off")),
            (None, true, "", false, None),
            (Some(Off), true, "", false, Some("sync=off")),
            (Some(On), false, "", false, None),
            (Some(Strict), false, "ANY 2 (*)", true, Some("sync=strict, sync_standbys=2")),
        ] {
            let obstacle = (!is_manageable).then(String::new);
            let commits = Commits { asked, were_managed, standby_names: names.to_owned(), obstacle };
            assert_eq!(SyncChoice::of(&commits).ok().map(|it| it.parameters()), wanted.map(pairs), "{commits:?}");
        }
    }
}
