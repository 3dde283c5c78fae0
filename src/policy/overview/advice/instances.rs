//! The issues on PostgreSQL's side.

use std::collections::BTreeSet;

use super::issue::Issue;
use crate::policy::condition::{NO_SPACE, shows_hidden_trouble, shows_need_of_clone, shows_rejoin};
use crate::policy::election::rules::REPLAY_TOLERANCE;
use crate::policy::overview::facts::{Overview, Published, Silence};
use crate::policy::overview::pacemaker::{FailedAction, Member, Presence};
use crate::policy::rejoin::requested::is_cured_by_clone;
use crate::types::{Recorded, Role, Score, for_shell, listed, size};

pub(super) struct Advice<'a> {
    pub(super) overview: &'a Overview,
    pub(super) published: &'a Published,
    pub(super) program: &'a str,
}

impl Advice<'_> {
    /// The most specific trouble of an instance that is meant to run.
    pub(super) fn trouble(&self, member: &Member) -> Option<Issue> {
        if member.presence != Presence::Online || member.in_standby_mode || member.banned_by.is_some() {
            return None;
        }
        let checks = [Self::disk, Self::lost_cause, Self::silence, Self::stream, Self::fitness];
        checks.iter().find_map(|check| check(self, member))
    }

    fn disk(&self, member: &Member) -> Option<Issue> {
        let (name, reason) = (&member.name, self.standing_failure(member).map_or("", |failure| &failure.reason));
        let wal = self.overview.definition.parameters().data_directory().join("pg_wal/.");
        let largest =
            format!("du -ahx $(findmnt -no TARGET -T {}) | sort -h | tail -20", for_shell(&wal.to_string_lossy()));
        let text = format!("a volume of {name} is full; enlarge it or remove files, but never WAL");
        let is_full = ["No space left", "bytes free"].iter().any(|words| reason.contains(words));
        let is_shown =
            member.state.as_ref().is_some_and(|it| it.starts_with(NO_SPACE)) && !self.overview.streams(member);
        (is_full || is_shown).then(|| Issue::warning("disk-full", text, largest).on(name))
    }

    fn lost_cause(&self, member: &Member) -> Option<Issue> {
        let (name, primary) = (&member.name, &self.overview.leader()?.name);
        let refusal = self.standing_failure(member).map(|failure| &failure.reason).filter(|it| is_cured_by_clone(it));
        let why = member.state.as_ref().filter(|words| shows_need_of_clone(words)).or(refusal)?;
        let text = format!("{name} cannot follow {primary}: {}", why.split(';').next().unwrap_or(why));
        let is_lost = name != primary && !self.overview.streams(member);
        is_lost.then(|| Issue::warning("needs-clone", text, self.own(&format!("reinit {name}"))))
    }

    fn silence(&self, member: &Member) -> Option<Issue> {
        let name = &member.name;
        if let Some(words) = member.state.as_deref().filter(|words| shows_rejoin(words)) {
            return Some(self.see_log("rejoining", format!("{name} has not returned yet: {words}"), member));
        }
        if let Some(words) = member.state.as_deref().filter(|words| shows_hidden_trouble(words)) {
            return Some(self.see_log("degraded", format!("the state of {name} is: {words}"), member));
        }
        match self.overview.answer(name) {
            Some(Err(Silence::NoAnswer(why))) => {
                Some(self.see_log("no-answer", format!("{name} could not be asked: {why}"), member))
            }
            _ if member.role.is_none() && self.overview.leader().is_some() && self.failed(member).is_none() => {
                let why = format!("crm_resource --why -r {} --node {name}", self.overview.definition.clone);
                self.overview.is_expected(member).then(|| Issue::warning("stopped", format!("{name} is stopped"), why))
            }
            _ => None,
        }
    }

    /// A restart ends every kind of pause. `pg_wal_replay_resume()` would promote a server at its recovery target.
    fn stream(&self, member: &Member) -> Option<Issue> {
        let (name, primary) = (&member.name, &self.overview.leader()?.name);
        if self.overview.is_paused(member) {
            let text = format!("replay is paused on {name}");
            return Some(Issue::warning("replay-paused", text, self.own(&format!("restart {name}"))));
        }
        let is_cut_off = self.overview.role(member) == Some(Role::Standby) && !self.overview.streams(member);
        let verb = if self.overview.is_obscure(member) { "is not known yet to" } else { "does not" };
        is_cut_off.then(|| self.see_log("not-streaming", format!("{name} {verb} stream from {primary}"), member))
    }

    fn fitness(&self, member: &Member) -> Option<Issue> {
        let (name, overview) = (&member.name, self.overview);
        overview.leader().filter(|_| overview.streams(member))?;
        let much = |bytes: Option<u64>| bytes.filter(|bytes| *bytes > REPLAY_TOLERANCE).map(size);
        let on_time = overview.server(name).is_some_and(|server| server.delay.is_none());
        let (id, text) = match (much(overview.behind(name)), much(overview.unreplayed(name))) {
            (Some(bytes), _) => ("behind", format!("{name} has yet to receive {bytes}")),
            (_, Some(bytes)) if on_time => {
                ("unreplayed", format!("{name} is {bytes} behind in replay: a promotion there would wait for that"))
            }
            _ if member.score.is_some_and(Score::allows_promotion) => return None,
            _ => ("no-score", format!("{name} streams, but the primary does not count it as a candidate")),
        };
        Some(Issue::warning(id, text, self.own(&format!("explain {name}"))))
    }

    pub(super) fn failure(&self, member: &Member) -> Option<Issue> {
        let FailedAction { resource, action, node, reason, .. } = self.failed(member)?;
        let given_up = if member.is_given_up { ", too often to be tried again" } else { "" };
        let text = format!("{action} failed on {node}{given_up}: {reason}");
        // A cleanup would have Pacemaker forget the role until its next probe, and stop the address.
        if self.overview.status.is_unwatched(node) {
            return Some(self.see_log("failed-action", text, member));
        }
        Some(Issue::warning("failed-action", text, format!("crm_resource --cleanup -r {resource} --node {node}")))
    }

    pub(super) fn commits(&self) -> Option<Issue> {
        let primary = self.overview.leader()?;
        let issue = |words| self.see_log("sync", format!("synchronous commits on {}: {words}", primary.name), primary);
        if self.overview.commits_wait(primary) {
            return Some(Issue { is_error: true, ..issue("they wait for the standbys in synchronous_standby_names") });
        }
        primary.state.as_deref()?.split(", ").find(|words| matches!(*words, "not in sync" | "sync fails")).map(issue)
    }

    pub(super) fn record(&self) -> Option<Issue> {
        let durable = &self.overview.durable;
        let newer = durable.unreadable.first().map(|(entry, why)| format!("{entry} {why}"));
        let claim = matches!(durable.claim, Recorded::Unreadable(_));
        let claim = claim.then(|| "the record of synchronous commits cannot be read".to_owned());
        let text = newer.or(claim).or_else(|| self.published.damaged.first().cloned())?;
        Some(Issue::warning("record", text, self.own("doctor")))
    }

    /// A reload cannot refuse a wrong value.
    pub(super) fn parameters(&self) -> Option<Issue> {
        let complaint = self.overview.definition.parameters().complaints().into_iter().next()?;
        Some(Issue::warning("parameters", complaint.to_string(), self.own("doctor")))
    }

    pub(super) fn settings(&self) -> Option<Issue> {
        let mut running = self.overview.status.members.iter().filter_map(|it| Some((it, self.published.about(it)?)));
        let (member, why) = running.find_map(|(member, about)| Some((member, about.refusal.as_ref()?)))?;
        let text = format!("the settings are not in effect on {}: {why}", member.name);
        Some(Issue::warning("settings", text, self.own("settings diff")))
    }

    pub(super) fn restart(&self) -> Option<Issue> {
        let pending = |member| self.published.pending(member);
        let waiting = self.overview.status.members.iter().filter(|member| !pending(member).is_empty());
        let names = Vec::from_iter(waiting.clone().flat_map(pending).collect::<BTreeSet<_>>()).join(", ");
        let text = format!("a restart is pending on {} for {names}", listed(waiting.map(|it| &it.name), ", "));
        (!names.is_empty()).then(|| Issue::warning("pending-restart", text, self.own("restart --pending")))
    }

    fn failed(&self, member: &Member) -> Option<&FailedAction> {
        let ours = self.overview.status.failures.iter().filter(|it| it.resource == self.overview.definition.resource);
        ours.rev().find(|failure| failure.node == member.name.as_str() && !failure.is_degraded)
    }

    /// A failure stays listed after the instance has recovered.
    fn standing_failure(&self, member: &Member) -> Option<&FailedAction> {
        self.failed(member).filter(|_| !self.overview.streams(member) && self.overview.leader() != Some(member))
    }

    fn see_log(&self, id: &'static str, text: String, member: &Member) -> Issue {
        let resource = &self.overview.definition.resource;
        let logs = format!("journalctl -n 20 _UID=0 -t 'pgbaton({resource})'");
        Issue::warning(id, text, logs).on(&member.name)
    }

    fn own(&self, command: &str) -> String {
        format!("{} {command}", self.program)
    }
}
