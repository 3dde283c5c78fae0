//! What a report contains. A part that cannot be had is named, and holds up no other.

use std::ops::RangeInclusive;
use std::time::Duration;

use crate::cluster::ON_DISK;
use crate::cluster::cib::Cib;
use crate::cluster::redaction;
use crate::instance::Instance;
use crate::instance::files::{control, translations};
use crate::operator::error::{Error, Exit};
use crate::operator::invocation::Invocation;
use crate::policy::overview::facts::Source;
use crate::policy::report::log_time::Calendar;
use crate::policy::report::secrets::Secrets;
use crate::policy::server_messages::Known;
use crate::survey::logs::{Log, Span};
use crate::survey::snapshot::Snapshot;
use crate::sys::{Deadline, Program, calendar, in_time, now, read_as, read_text};
use crate::types::{Moment, NodeName, VERSION, excerpt};

/// The time for one part. A disk or a daemon may hang.
const PART: Duration = Duration::from_secs(20);
const LONGEST_OUTPUT: usize = 1 << 20;

const COMMANDS: [&[&str]; 4] = [&["status", "--verbose", "--no-cleanup"], &["explain"], &["doctor"], &["history"]];

/// The tags of Pacemaker, and of what it rests on, in syslog.
const STACK: &str = "pacemakerd pacemaker-based pacemaker-fenced pacemaker-execd pacemaker-attrd pacemaker-schedulerd \
    pacemaker-controld pacemaker-remoted corosync corosync-qdevice sbd";

/// How much a report has of PostgreSQL's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ServerLog {
    Nothing,
    OwnMessages,
    Full,
}

pub(super) struct Report {
    files: Vec<(String, String)>,
    /// What is missing, and why.
    pub(super) gaps: Vec<String>,
    empty_logs: Vec<String>,
    times: RangeInclusive<Moment>,
    server_log: ServerLog,
    secrets: Secrets,
}

impl Report {
    pub(super) fn gather(
        invocation: &Invocation,
        times: RangeInclusive<Moment>,
        server_log: ServerLog,
    ) -> Result<Self, Error> {
        let mut report = Report {
            files: Vec::new(),
            gaps: Vec::new(),
            empty_logs: Vec::new(),
            times,
            server_log,
            secrets: Secrets::default(),
        };
        let cib = report.add_cib(invocation);
        let mut instances = Vec::new();
        if let Some(cib) = &cib {
            // A password of a resource that is not meant may still be in the logs.
            instances = cib
                .resources()
                .into_iter()
                .filter(|id| id.parse::<NodeName>().is_ok())
                .filter_map(|id| instance_of(cib, id))
                .collect();
            instances.iter().for_each(|(_, instance)| report.learn_passwords(instance));
            if let Some(name) = invocation.options.named_resource() {
                instances
                    .retain(|(id, _)| cib.definition(id).is_some_and(|it| it.resource == name || it.clone == name));
                if instances.is_empty() {
                    return Err(Exit::NoSuchResource
                        .because(format!("pgbaton has no resource '{}'; leave out -r", excerpt(&name))));
                }
            }
        }
        report.add_versions(&instances);
        report.add_output("crm_mon.txt", &Program::new("crm_mon").args(["-1", "-A", "-r", "-f", "--fence-history=3"]));
        report.add_output("quorum.txt", &Program::new("corosync-quorumtool").arg("-s"));
        instances.iter().for_each(|(id, instance)| report.add_resource(id, instance));
        let own: Vec<_> =
            instances.iter().map(|(id, _)| format!("pgbaton({id})")).chain(["pgbaton".to_owned()]).collect();
        let first = instances.first().map(|(_, instance)| instance);
        report.add_log("pgbaton.log", first, move |span| span.of_syslog(&own));
        report.add_log("pacemaker.log", first, |span| {
            span.of_syslog(&Vec::from_iter(STACK.split(' ').map(str::to_owned)))
        });
        report.add_log("pacemaker-detail.log", first, |span| span.of_files(&["/var/log/pacemaker/pacemaker.log"]));
        let corosync = ["/var/log/corosync/corosync.log", "/var/log/cluster/corosync.log"];
        report.add_log("corosync.log", first, move |span| span.of_files(&corosync));
        if !report.empty_logs.is_empty() {
            report.gaps.push(format!("no message of that time was found for {}", report.empty_logs.join(", ")));
        }
        Ok(report)
    }

    pub(super) fn files(&self) -> impl Iterator<Item = (&str, &String)> {
        self.files.iter().map(|(name, text)| (name.as_str(), text))
    }

    pub(super) fn caution(&self) -> String {
        let rows = match self.server_log {
            ServerLog::Nothing => "",
            ServerLog::OwnMessages => {
                "Of PostgreSQL's log it has only the server's own messages, without rows or queries. "
            }
            ServerLog::Full => "PostgreSQL's log is complete, and may quote rows and queries. ",
        };
        format!(
            "{rows}Passwords and shell commands are hidden, but names and addresses are not. Read it before you pass it on."
        )
    }

    pub(super) fn readme(&self, node: &str, at: Moment) -> String {
        let (since, until) = (self.times.start().plain(), self.times.end().plain());
        let gaps: String = self.gaps.iter().map(|gap| format!("Missing: {gap}\n")).collect();
        format!(
            "A report of pgbaton {VERSION} on {node}, at {} UTC.\nThe logs are from {since} to {until} UTC.\n{}\n\
             To examine the cluster: pgbaton status --cib cib.xml; pgbaton explain --cib cib.xml\n{gaps}",
            at.plain(),
            self.caution()
        )
    }

    fn add_cib(&mut self, invocation: &Invocation) -> Option<Cib> {
        // Pacemaker may hang rather than be down.
        let on_disk = || Snapshot::take(Some(ON_DISK.as_ref()), invocation.deadline(5));
        match Snapshot::take(None, invocation.deadline(5)).or_else(|why| on_disk().or(Err(why))) {
            Ok(Snapshot { cib, source, .. }) => {
                if source != Source::Live {
                    self.gaps
                        .push("cib.xml: Pacemaker does not answer, so it is from disk, without a status".to_owned());
                }
                let shown = redaction::without_secrets(&cib, &mut self.secrets).root.to_string();
                self.files.push(("cib.xml".to_owned(), shown.replace("><", ">\n<") + "\n"));
                Some(cib)
            }
            Err(why) => {
                self.gaps.push(format!("cib.xml, and all about the database: {}", Error::from(why)));
                None
            }
        }
    }

    fn learn_passwords(&mut self, instance: &Instance) {
        let Ok(user) = instance.owner() else { return };
        let file = read_as(&user.home().join(".pgpass"), &user, 1 << 20, Deadline::after(PART / 4));
        self.secrets.add_password_file(&String::from_utf8_lossy(&file.unwrap_or_default()));
    }

    fn add_versions(&mut self, instances: &[(String, Instance)]) {
        let system = read_text("/etc/os-release").unwrap_or_default();
        let system = system.lines().find_map(|line| line.strip_prefix("PRETTY_NAME=")).unwrap_or_default();
        let mut programs = vec![Program::new("pacemakerd").arg("--version"), Program::new("corosync").arg("-v")];
        for (_, instance) in instances {
            programs.extend(
                instance
                    .owner()
                    .map(|user| Program::new(instance.program("postgres")).owned_by(&user).arg("--version")),
            );
        }
        let mut text = format!("pgbaton {VERSION}\n{}\n", system.trim_matches('"'));
        if let Ok(kernel) = nix::sys::utsname::uname() {
            let words = [kernel.sysname(), kernel.release(), kernel.machine()];
            text += &format!("{}\n", words.join(" ".as_ref()).display());
        }
        for program in programs {
            let version = program.run(Deadline::after(PART / 4)).unwrap_or_else(|error| error.to_string());
            text = format!("{text}{}\n", version.lines().next().unwrap_or_default());
        }
        self.add_text("versions.txt", &text);
    }

    fn add_resource(&mut self, id: &str, instance: &Instance) {
        for words in COMMANDS {
            let name = format!("{id}/{}.txt", words[0]);
            match Program::itself() {
                Ok(program) => self.add_output(&name, &program.args(["--resource", id]).args(words)),
                Err(error) => self.gaps.push(format!("{name}: {error}")),
            }
        }
        let (name, copy) = (format!("{id}/pg_controldata.txt"), instance.clone());
        match in_time(Deadline::after(PART), move || control::text(&copy, Deadline::after(PART))) {
            Some(Ok(text)) => self.add_text(&name, &text),
            Some(Err(error)) => self.gaps.push(self.secrets.hide(&format!("{name}: {error}"))),
            None => self.gaps.push(format!("{name}: the instance's disk does not answer")),
        }
        self.add_server_logs(id, instance);
    }

    fn add_server_logs(&mut self, id: &str, instance: &Instance) {
        let known = match self.server_log {
            ServerLog::Nothing => return,
            ServerLog::Full => None,
            ServerLog::OwnMessages => {
                let (copy, deadline) = (instance.clone(), Deadline::after(PART / 4));
                let translations = in_time(deadline, move || translations::of_server(&copy, deadline));
                Some(Known::new(&translations.unwrap_or_default()))
            }
        };
        let mut add = |name: &str, read: fn(&Span, &Instance) -> Log| {
            let (known, copy) = (known.clone(), instance.clone());
            self.add_log(&format!("{id}/{name}"), Some(instance), move |span| read(&Span { known, ..span }, &copy));
        };
        add("postgresql.log", Span::of_server);
        add("postgresql-collector.log", Span::of_collector);
        add("postgresql-syslog.log", |span, _| span.of_syslog(&["postgres".to_owned()]));
    }

    /// What a program says when it fails is wanted too.
    fn add_output(&mut self, name: &str, program: &Program) {
        match program.output(Deadline::after(PART)) {
            Ok(output) => self.add_text(name, &format!("{}{}({})", output.stdout, output.stderr, output.status)),
            Err(error) => self.gaps.push(format!("{name}: {error}")),
        }
    }

    fn add_text(&mut self, name: &str, text: &str) {
        self.files.push((name.to_owned(), self.secrets.hide_in_output(text).chars().take(LONGEST_OUTPUT).collect()));
    }

    fn add_log(&mut self, name: &str, instance: Option<&Instance>, read: impl FnOnce(Span) -> Log + Send + 'static) {
        let offset = calendar::local_offset();
        let (calendar, user) = (Calendar { now: now().into(), offset }, instance.and_then(|it| it.owner().ok()));
        let span = Span { times: self.times.clone(), calendar, user, deadline: Deadline::after(PART), known: None };
        let Some(log) = in_time(Deadline::after(PART * 2), move || read(span)) else {
            return self.gaps.push(format!("{name}: its disk does not answer"));
        };
        self.gaps.extend(log.gaps.iter().map(|gap| format!("{name}: {gap}")));
        if log.messages.is_empty() {
            return self.empty_logs.push(name.to_owned());
        }
        self.files
            .push((name.to_owned(), log.messages.iter().map(|message| self.secrets.hide(message) + "\n").collect()));
    }
}

fn instance_of(cib: &Cib, id: &str) -> Option<(String, Instance)> {
    Some((id.to_owned(), Instance::new(&cib.definition(id)?.parameters(), id)))
}
