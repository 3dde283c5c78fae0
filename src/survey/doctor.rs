//! The facts for `pgbaton doctor`: from the servers of all nodes, and from this machine's systemd and
//! SBD. They are gathered side by side, so that a source that hangs costs only its own checks. The files of systemd and
//! SBD that are opened here are all root's.

use std::fs;
use std::path::{Path, PathBuf};

use super::node::{Node, ONE_LOOK};
use super::overview::{self, Way, ask_by};
use super::requirements::{self, Advice};
use super::sbd::{self, variables};
use crate::cluster::corosync;
use crate::instance::archive;
use crate::instance::checkup;
use crate::instance::peer::{PHYSICAL, Route, SQL};
use crate::instance::server::connect;
use crate::instance::{Instance, installation, unit};
use crate::parameters::Parameters;
use crate::policy::doctor::facts::{Answers, BackupTool, Known, Leftovers, Local, Systemd, get, major};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::overview::definition::Pairs;
use crate::policy::overview::facts::{Overview, Source};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::silence::Silence;
use crate::policy::silence::SilenceKind;
use crate::sys::{Background, Deadline, Owner, Program, concurrently, read_text, selinux};
use crate::types::{NodeName, is_true};

/// Adds all that only `doctor` examines.
pub fn add_setup(facts: &mut ClusterFacts, deadline: Deadline) {
    let (overview, half) = (&facts.overview, deadline.remaining() / 2);
    let local = begin_local(overview, deadline);
    let restore_status = begin_restore_command(facts, deadline);
    let here = || if overview.source == Source::File { Err("the CIB is from a file".to_owned()) } else { Ok(()) };
    // One after the other, to take no more than one of a server's WAL senders.
    let of_servers = || {
        let settings = server_settings(overview, deadline.at_most(half));
        (settings, concurrently(|| streaming(overview, deadline), || rewinding(overview, deadline)))
    };
    let of_machine = || {
        let corosync = here().and_then(|()| corosync::read(deadline.at_most(half)));
        (corosync, here().and_then(|()| systemd(&facts.parameters, oldest_version(overview), deadline)))
    };
    let ((servers, (streaming, rewinding)), (corosync, systemd)) = concurrently(of_servers, of_machine);
    let local = local.wait(deadline).flatten();
    facts.sbd = here().and_then(|()| sbd::in_effect(deadline.at_least(ONE_LOOK).at_most(ONE_LOOK)));
    facts.has_softdog = facts.sbd.as_ref().is_ok_and(|it| sbd::is_software(sbd::watchdog(it)));
    facts.local = local.unwrap_or_else(|| Err("this node's instance cannot be examined in time".to_owned()));
    facts.servers = servers;
    facts.streaming = streaming;
    facts.rewinding = rewinding;
    facts.corosync = corosync;
    if systemd.is_ok() {
        facts.removes_ipc = removes_ipc(&facts.parameters, deadline.at_least(ONE_LOOK));
    }
    facts.former_manager = facts.local.as_ref().map_err(String::clone).map(|_| leftovers(facts, systemd.is_ok()));
    facts.systemd = systemd;
    facts.restore_status = facts.local.as_ref().map_err(String::clone).map(|_| restore_status.wait(deadline).flatten());
    facts.backup_tool = facts.local.as_ref().map_err(String::clone).and_then(|_| backup_tool(facts, deadline));
}

/// A standby archives nothing until it is promoted. But its `restore_command` usually has the same program and
/// configuration as its `archive_command`, and can be asked for a file that the archive is known to have.
fn backup_tool(facts: &ClusterFacts, deadline: Deadline) -> Known<BackupTool> {
    let primary = facts.primary("last_archived").ok().filter(|(_, answer)| get(answer, "archive_mode") == "on");
    let name = primary.map(|(_, answer)| get(answer, "last_archived").to_owned());
    // Not every program delivers a partial segment, or the history file of a backup.
    let name = name.filter(|name| name.len() == 24 || name.ends_with(".history"));
    let instance = Instance::new(&facts.parameters, facts.resource());
    let has_archive = primary.is_some();
    let examine = move || BackupTool {
        is_confined: has_archive && selinux::confines(&instance.program("postgres")),
        mistake: archive::mistake_in_archive_command(&instance, deadline),
        not_delivered: name.filter(|name| archive::try_restore_command(&instance, name, 3, deadline) > Some(0)),
    };
    Background::begin(examine).wait(deadline).ok_or_else(|| "archive_command cannot be examined in time".to_owned())
}

fn begin_restore_command(facts: &ClusterFacts, deadline: Deadline) -> Background<Option<u8>> {
    let has_instance = overview::instance(facts.overview.source, &facts.overview.definition).is_ok();
    let instance = has_instance.then(|| Instance::new(&facts.parameters, facts.resource()));
    Background::begin(move || archive::try_restore_command(&instance?, archive::NO_SUCH_FILE, 1, deadline))
}

fn leftovers(facts: &ClusterFacts, has_systemd: bool) -> Leftovers {
    let instance = Instance::new(&facts.parameters, facts.resource());
    let managers = if has_systemd { unit::address_managers() } else { Vec::new() };
    Leftovers {
        configuration: installation::read(&instance, &facts.parameters.config_file()).unwrap_or_default(),
        address_managers: managers.into_iter().map(|it| (it.unit, it.addresses)).collect(),
    }
}

/// On a thread that is left behind if the instance's disk hangs. A late result is dropped: it would take the programs
/// that were cut off for faults.
fn begin_local(overview: &Overview, deadline: Deadline) -> Background<Option<Known<Local>>> {
    let overview = overview.clone();
    Background::begin(move || {
        let facts = local(&overview, deadline);
        if deadline.has_passed() { None } else { Some(facts) }
    })
}

fn local(overview: &Overview, deadline: Deadline) -> Known<Local> {
    let (definition, members) = (&overview.definition, &overview.status.members);
    overview::instance(overview.source, definition).map_err(|silence| silence.why().to_owned())?;
    if !members.iter().any(|member| Some(&member.name) == overview.here.as_ref() && overview.is_expected(member)) {
        return Err("this node is not meant to run the resource".to_owned());
    }
    let node = &Node::new(&definition.resource, &definition.parameters(), overview.here.clone(), deadline);
    let session = connect::connect(&node.instance, deadline.at_most(ONE_LOOK)).map_err(|error| error.to_string());
    let names = || members.iter().map(|member| member.name.clone()).collect::<Vec<NodeName>>();
    let known = |advice: Advice| advice.map_err(|why| why.0);
    let conninfo = requirements::conninfo(node).ok();
    let option = |name| conninfo.as_ref()?.get(name).map(str::to_owned);
    Ok(Local {
        complaints: requirements::all_complaints(node, session.as_ref().ok()).iter().map(ToString::to_string).collect(),
        login: known(requirements::advice_on_login(node)),
        needs_password: session.is_ok() && needs_password(node),
        parent: known(super::directory::advice_on_rejoin(node)).map(|advice| with_advice_on_label(node, advice)),
        programs: requirements::advice_on_version(node).or_else(|| requirements::advice_on_programs(node)),
        hba: known(requirements::advice_on_hba(node)),
        host: option("host"),
        role: option("user"),
        lacks_database: conninfo.is_some() && option("dbname").is_none(),
        upstream: known(requirements::advice_on_upstream(node, &names)),
        listening: known(requirements::advice_on_listening(node)),
        commits: session.and_then(|session| known(requirements::advice_on_commits(node, &session))),
    })
}

/// Checks from a shell pass whatever the label is. Only a server that the agent starts is confined.
fn with_advice_on_label(node: &Node, advice: Option<String>) -> Option<String> {
    let data = node.instance.data_directory();
    if !selinux::is_mislabelled(data, node.deadline.at_most(ONE_LOOK)) {
        return advice;
    }
    let data = data.display();
    let own = format!(
        "{data} has another SELinux label than the policy says, so its server may not start; run restorecon -R {data}"
    );
    Some(advice.map_or(own.clone(), |advice| format!("{advice}\n{own}")))
}

/// libpq's message for a missing password is never translated (`PQnoPasswordSupplied`).
fn needs_password(node: &Node) -> bool {
    let ask =
        |route: Route| route.without_passfile().ask(&node.instance, &[SQL], &["select".to_owned()], node.deadline);
    Route::local(&node.instance)
        .map(ask)
        .is_some_and(|answer| answer.is_err_and(|why| why.kind == SilenceKind::NoPassword))
}

/// Their settings and statistics, and their version as `version`.
pub(super) fn server_settings(overview: &Overview, deadline: Deadline) -> Answers {
    let statements = checkup::statements(oldest_version(overview).unwrap_or(0));
    let mut answers = ask(overview, Way::Any, &statements, deadline);
    for (node, answer) in &mut answers {
        if let (Ok(pairs), Some(server)) = (answer, overview.server(node)) {
            pairs.insert("version".to_owned(), server.version.clone());
        }
    }
    answers
}

/// Whether they let this node stream.
fn streaming(overview: &Overview, deadline: Deadline) -> Answers {
    ask(overview, Way::AsStandby(PHYSICAL), &["IDENTIFY_SYSTEM".to_owned()], deadline)
}

/// Like `streaming`, without this node's own server, which would log its refusal.
pub(super) fn streaming_from_others(overview: &Overview, deadline: Deadline) -> Answers {
    let mut others = overview.clone();
    others.servers.retain(|(node, _)| Some(node) != overview.here.as_ref());
    streaming(&others, deadline)
}

/// Whether they let this node's `pg_rewind` in, and which rights it lacks.
fn rewinding(overview: &Overview, deadline: Deadline) -> Answers {
    ask(overview, Way::AsStandby(SQL), &[checkup::rewind_rights()], deadline)
}

fn oldest_version(overview: &Overview) -> Option<u32> {
    overview.servers.iter().filter_map(|(_, answer)| answer.as_ref().ok()).map(|server| major(&server.version)).min()
}

/// A server that was silent for the overview is not waited for again. One that refused the login is asked: the overview
/// does not hold that against it, but the checks do.
fn ask(overview: &Overview, way: Way, statements: &[String], deadline: Deadline) -> Answers {
    let hosts = || overview.status.members.iter().filter(|member| overview.is_expected(member));
    let may_answer = |it: &&Member| matches!(overview.answer(&it.name), Some(Ok(_) | Err(Silence::NotAsked(_))));
    let running: Vec<_> = hosts().filter(may_answer).collect();
    let answers = ask_by(way, overview, &running, statements, deadline);
    let answer = |member: &Member| match answers.iter().find(|(node, _)| *node == member.name) {
        Some((_, answer)) => answer.clone().map(|answer| answer.into_pairs()),
        None => Err(silence(overview, member)),
    };
    hosts().map(|member| (member.name.clone(), answer(member))).collect()
}

/// Silence is held against a server only if Pacemaker believes that it runs.
fn silence(overview: &Overview, member: &Member) -> Silence {
    let should_answer = member.presence == Presence::Online && member.role.is_some() && member.doing.is_none();
    match overview.answer(&member.name) {
        Some(Err(silence)) if !should_answer => Silence::NotAsked(silence.about(&member.name)),
        Some(Err(silence)) => silence.clone(),
        Some(Ok(_)) | None => Silence::NotAsked(format!("{} runs no server", member.name).into()),
    }
}

/// Where `systemctl enable` and `mask` put their links.
const UNITS: &str = "/etc/systemd/system";

const PROPERTIES: &str = "--property=MemoryMax,MemoryHigh,MemoryLimit,OOMPolicy,Wants";

/// What systemd does with this node's units.
pub fn units(overview: &Overview, deadline: Deadline) -> Known<Systemd> {
    systemd(&overview.definition.parameters(), oldest_version(overview), deadline)
}

fn systemd(parameters: &Parameters, version: Option<u32>, deadline: Deadline) -> Known<Systemd> {
    // As sd_booted(3) decides it.
    if !Path::new("/run/systemd/system").is_dir() {
        return Err("systemd does not run here".to_owned());
    }
    let units = entries(Path::new(UNITS));
    let wanted = units.iter().filter(|path| file_name(path).ends_with(".wants")).flat_map(|path| entries(path));
    let masked = units.iter().filter(|path| fs::read_link(path).is_ok_and(|target| target == Path::new("/dev/null")));
    let shown = Program::new("systemctl").args(["show", PROPERTIES, "pacemaker.service"]).run(deadline);
    Ok(Systemd {
        instance_unit: debian_unit(parameters),
        version,
        enabled: wanted.map(|path| file_name(&path)).collect(),
        masked: masked.map(|path| file_name(path)).collect(),
        created: created_at_boot(),
        machine: super::machine::kind(deadline),
        pacemaker: shown.map(|text| variables(&text)).map_err(|error| error.to_string()),
    })
}

/// logind spares system users. Its files show the default as a comment, and distributions differ in that.
fn removes_ipc(parameters: &Parameters, deadline: Deadline) -> Known<bool> {
    const LAST_SYSTEM_UID: u32 = 999;
    if Owner::lookup(&parameters.system_user).map_err(|error| error.to_string())?.uid() <= LAST_SYSTEM_UID {
        return Ok(false);
    }
    let files = Program::new("systemd-analyze").args(["cat-config", "systemd/logind.conf"]).run(deadline);
    let files = files.map_err(|error| error.to_string())?;
    let last =
        |name: &str| files.lines().rev().find_map(|line| line.trim().strip_prefix(name)?.trim().strip_prefix('='));
    Ok(last("RemoveIPC").or_else(|| last("#RemoveIPC")).is_none_or(|value| is_true(value.trim())))
}

/// `postgresql@15-main.service` for an instance that is configured in `/etc/postgresql/15/main`.
fn debian_unit(parameters: &Parameters) -> Option<String> {
    let file = parameters.config_file();
    let mut parts = file.parent()?.strip_prefix("/etc/postgresql").ok()?.iter().filter_map(|part| part.to_str());
    Some(format!("postgresql@{}-{}.service", parts.next()?.parse::<u32>().ok()?, parts.next()?))
}

/// A file in `/etc` hides the one of the same name in `/usr`.
fn created_at_boot() -> Vec<String> {
    let files =
        ["/usr/lib", "/usr/local/lib", "/etc"].iter().flat_map(|top| entries(&Path::new(top).join("tmpfiles.d")));
    let files = files.filter(|path| file_name(path).ends_with(".conf"));
    let texts: Pairs = files.map(|path| (file_name(&path), read_text(&path).unwrap_or_default())).collect();
    let lines =
        texts.values().flat_map(|text| text.lines()).filter(|line| line.trim_start().starts_with(['d', 'D', 'L']));
    lines.filter_map(|line| line.split_whitespace().nth(1)).map(str::to_owned).collect()
}

fn entries(directory: &Path) -> Vec<PathBuf> {
    fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

fn file_name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn debians_unit_is_known_by_where_the_configuration_is() {
        for (name, value, unit) in [
            (
                "start_opts",
                "-c config_file=/etc/postgresql/15/main/postgresql.conf",
                Some("postgresql@15-main.service"),
            ),
            ("pgdata", "/etc/postgresql/17/shop", Some("postgresql@17-shop.service")),
            ("start_opts", "-c hba_file=/etc/postgresql/pg_hba.conf", None),
            ("pgdata", "/var/lib/pgsql/data", None),
        ] {
            assert_eq!(debian_unit(&Parameters::read(|it| (it == name).then_some(value))).as_deref(), unit);
        }
    }

    #[test]
    fn a_variable_may_be_quoted_and_a_comment_sets_none() {
        let found = variables(" SBD_WATCHDOG_TIMEOUT = \\\n\"15\" \r\n#SBD_DEVICE=/dev/sdb\n");
        assert_eq!((found["SBD_WATCHDOG_TIMEOUT"].as_str(), found.get("SBD_DEVICE")), ("15", None));
    }
}
