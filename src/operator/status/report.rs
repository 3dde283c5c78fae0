//! What `status` has found, and the words that its text and its JSON share.

use std::time::Duration;

use crate::cluster::{pause, preference};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit};
use crate::operator::invocation::Invocation;
use crate::policy::commands::schedule::Scheduled;
use crate::policy::election::rules::Verdict;
use crate::policy::failover::forecast::{Election, promotes};
use crate::policy::failover::outlook::recounted;
use crate::policy::findings::access::{Hindrance, hindrance};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::findings::views::Found;
use crate::policy::instance_state::{Activity, InstanceState};
use crate::policy::overview::definition::RESTORED_ON;
use crate::policy::overview::drain::Drain;
use crate::policy::overview::facts::{Overview, Published, Source};
use crate::policy::overview::pacemaker::{Member, Presence};
use crate::policy::overview::unreachable::awaited_source;
use crate::policy::silence::Silence;
use crate::policy::silence::SilenceKind;
use crate::policy::site::{self, facts::View};
use crate::policy::standby::lag::{Lag, ReplayLags};
use crate::policy::sync::zones::Zones;
use crate::survey::snapshot::is_root;
use crate::types::{NodeName, Role, Timeline, listed, size};

pub(super) struct Report {
    pub(super) overview: Overview,
    pub(super) published: Published,
    replay_lags: ReplayLags,
    pub(super) issues: Vec<Found>,
    /// The warnings that the user does not want to hear of.
    pub(super) ignored: Vec<Found>,
    pub(super) scheduled: Vec<Scheduled>,
    pub(super) drain: Option<Drain>,
    pub(super) sites: Option<View>,
    pub(super) zones: Option<Zones>,
    hindrance: Option<Hindrance>,
    /// Why a primary that has answered has not told whether it admits clients, if time has run out.
    pub(super) late_admission: Option<String>,
    /// The nodes whose silence proves nothing.
    busy: Vec<NodeName>,
    /// The node whose WAL no candidate can fetch.
    unreached_source: Option<NodeName>,
}

impl Report {
    pub(super) fn without_warnings(mut self, ids: &[String]) -> Self {
        let is_ignored = |issue: &Found| !issue.is_error() && ids.iter().any(|id| id == issue.row.id);
        (self.ignored, self.issues) = self.issues.into_iter().partition(is_ignored);
        self
    }

    pub(super) fn exit(&self) -> Exit {
        match self.issues[..] {
            [] if self.overview.has_status() => Exit::Done,
            [] => Exit::CannotTell,
            _ => Exit::Attention,
        }
    }

    /// Who takes writes, or what is waited for.
    pub(super) fn summary(&self) -> String {
        let overview = &self.overview;
        if let Some(summary) = self.sites.as_ref().and_then(|sites| site::report::summary(sites, overview)) {
            return summary;
        }
        match overview.primaries()[..] {
            [] if !overview.has_status() => "no primary can be seen from here".to_owned(),
            [] => format!("NO PRIMARY: {}", self.awaited()),
            [one] => {
                let others = overview.status.members.iter().filter(|it| *it != one && overview.is_expected(it));
                let streaming = others.clone().filter(|member| overview.streams(member)).count();
                let known = if others
                    .clone()
                    .any(|it| overview.is_obscure(it) || (overview.is_silent(&it.name) && self.busy.contains(&it.name)))
                {
                    "are known to "
                } else {
                    ""
                };
                format!("{} {}, {streaming} of {} standbys {known}stream", one.name, self.standing(one), others.count())
            }
            ref all => format!("SEVERAL PRIMARIES: {}", listed(all.iter().map(|member| &member.name), ", ")),
        }
    }

    fn standing(&self, primary: &Member) -> &'static str {
        match self.overview.answer(&primary.name) {
            _ if primary.presence == Presence::Unclean => "was the primary and is LOST",
            Some(Ok(_)) if self.overview.has_status() && !self.overview.status.has_quorum => {
                "takes writes WITHOUT QUORUM"
            }
            _ if self.hindrance == Some(Hindrance::Unreachable) => "is the primary but CANNOT BE REACHED",
            _ if self.overview.commits_wait(primary) => "is the primary but COMMITS WAIT",
            _ if self.hindrance == Some(Hindrance::NoConnections) => "is the primary but has NO FREE CONNECTION",
            _ if self.hindrance == Some(Hindrance::ReadOnly) => "is the primary but is READ-ONLY",
            Some(Ok(_)) => "takes writes",
            Some(Err(_)) if self.busy.contains(&primary.name) => "is promoted, but not known to take writes",
            Some(Err(silence)) if silence.kind() == SilenceKind::Recovering => "is promoted but RECOVERS",
            Some(Err(Silence::NoAnswer(_))) => "is promoted but DOES NOT ANSWER",
            _ => "is promoted",
        }
    }

    fn awaited(&self) -> String {
        let members = &self.overview.status.members;
        if let Some(node) = self.overview.definition.meta.get(RESTORED_ON) {
            return format!("a restore is unfinished on {node}");
        }
        if !self.overview.status.has_quorum {
            return "there is no quorum here".to_owned();
        }
        if let Some(lost) = members.iter().find(|member| member.presence == Presence::Unclean) {
            return format!("waiting for the fencing of {}", lost.name);
        }
        if let Some((member, doing)) = members.iter().find_map(|it| Some((it, it.doing.as_ref()?))) {
            return format!("Pacemaker is {doing} {}", member.name);
        }
        if let Some(node) = &self.unreached_source {
            return format!("the last WAL of {node} cannot be fetched");
        }
        let election = Election::new(&self.overview, &self.published, &[]);
        let verdicts = election.voters.iter().map(|node| (node, election.verdict(node, false)));
        let verdicts = verdicts.filter(|(_, verdict)| !matches!(verdict, Verdict::Yield { .. }));
        match (&election.unknown()[..], verdicts.max_by_key(|(_, verdict)| promotes(verdict))) {
            ([], None) => "no instance runs".to_owned(),
            ([], Some((node, verdict))) if promotes(&verdict) => {
                format!("{node} may be promoted, but Pacemaker has not done so")
            }
            ([], Some((_, Verdict::DataElsewhere { node, .. }))) => format!("waiting for {node}, which has more WAL"),
            ([], Some((node, Verdict::Replays { other, to_replay }))) => {
                let node = other.as_ref().unwrap_or(node);
                let left = self.overview.unreplayed(node).unwrap_or(to_replay);
                format!("{node} is replaying, and has {} to replay", size(left))
            }
            ([], Some(_)) => "no node that is present may be promoted".to_owned(),
            (unknown, _) => format!("the position of {} is not known", listed(unknown.iter().copied(), ", ")),
        }
    }

    /// The agent's words are two monitors old, or as old as a pause, so a server that answers overrules them.
    pub(super) fn state(&self, member: &Member) -> String {
        let overview = &self.overview;
        if !matches!(member.presence, Presence::Online | Presence::Unknown) {
            return member.presence.to_string();
        }
        if let Some(doing) = &member.doing {
            return doing.clone();
        }
        let is_watched = !overview.status.is_unmanaged && !member.in_maintenance;
        let shown = if is_watched { member.instance_state() } else { None };
        let is_calm = |it: &InstanceState| it.is_primary() || it.is_streaming() || *it == Activity::Paused.into();
        let trouble = shown.clone().filter(|it| !is_calm(it));
        let state = match overview.answer(&member.name) {
            _ if shown.as_ref().is_some_and(InstanceState::has_hidden_trouble) => shown,
            Some(Ok(server)) if server.role == Role::Primary => {
                Some(recounted(overview, shown.filter(InstanceState::is_primary).unwrap_or(Activity::Primary.into())))
            }
            Some(Ok(_)) if overview.is_obscure(member) => None,
            Some(Ok(_)) if overview.is_paused(member) => Some(Activity::Paused.into()),
            Some(Ok(_)) if overview.streams(member) => {
                shown.filter(InstanceState::is_streaming).or(Some(Activity::Streaming.into()))
            }
            Some(Ok(_)) if overview.is_stalled(member) => trouble.or(Some(Activity::Stalled.into())),
            Some(Ok(_)) => trouble.or(Some(Activity::NotStreaming.into())),
            _ if member.has_failed || member.is_given_up => return "failed".to_owned(),
            _ if member.role.is_none() && overview.has_status() => return "stopped".to_owned(),
            Some(Err(silence)) if trouble.is_none() && silence.kind() == SilenceKind::Recovering => {
                return "recovering".to_owned();
            }
            Some(Err(Silence::NoAnswer(_))) if trouble.is_none() => return "no answer".to_owned(),
            Some(Err(_)) | None => shown,
        };
        state.as_ref().map_or("?", InstanceState::without_role).to_owned()
    }

    pub(super) fn zone(&self, member: &Member) -> Option<&str> {
        self.zones.as_ref()?.of(&member.name)
    }

    /// Whether the primary's zone may be lost; `None` without zones or without a primary.
    pub(super) fn is_zone_protected(&self) -> Option<bool> {
        Some(self.zones.as_ref()?.protect(&self.overview.leader()?.name, self.overview.records.sync_record.present()))
    }

    pub(super) fn timeline(&self, member: &Member) -> Option<Timeline> {
        let asked = self.overview.server(&member.name).map(|server| server.position.timeline);
        asked.or_else(|| self.published.about(member)?.timeline)
    }

    /// The bounds that the primary's monitor has published for a standby, as long as that monitor runs.
    pub(super) fn lag(&self, member: &Member) -> Option<&Lag> {
        let primary = self.overview.leader().filter(|it| !it.in_maintenance && !self.overview.status.is_unmanaged)?;
        let (_, lags) = self.published.lags.iter().find(|(node, _)| *node == primary.name)?;
        lags.iter().find(|lag| lag.node == member.name && member.role.is_some())
    }

    /// The primary keeps the last value of a standby that no longer replies.
    pub(super) fn replay_lag(&self, member: &Member) -> Option<Duration> {
        self.replay_lags.of(&member.name).filter(|_| self.overview.streams(member))
    }

    pub(super) fn agent_version(&self, member: &Member) -> Option<&String> {
        self.published.about(member).map(|about| &about.agent)
    }

    pub(super) fn version(&self, member: &Member) -> Option<&String> {
        let asked = self.overview.server(&member.name).map(|server| &server.version);
        asked.or_else(|| self.published.about(member)?.version.as_ref())
    }

    /// A standby's `sync_state` on the primary. Where that is hidden, the setting and the record may still tell.
    pub(super) fn sync(&self, member: &Member) -> Option<&str> {
        let primary = self.overview.server(&self.overview.primary().filter(|it| *it != member)?.name)?;
        let is_on_record =
            self.overview.records.sync_record.present().map(|sync_record| sync_record.nodes.contains(&member.name));
        match primary.senders.iter().filter(|(name, _)| member.name.is_named(name)).min_by_key(|(_, it)| it == "async")
        {
            Some((_, state)) if !state.is_empty() => Some(state),
            _ if primary.standby_names.as_deref() == Some("") => Some("async"),
            _ if self.overview.is_silent(&member.name) => None,
            _ => is_on_record.map(|is_on_record| if is_on_record { "sync" } else { "async" }),
        }
    }
}

/// Who takes writes, for the end of a command that has changed something.
pub(in crate::operator) fn summary(invocation: &Invocation) -> Option<String> {
    look(invocation, true).ok().map(|(_, report)| report.summary())
}

pub(super) fn look(invocation: &Invocation, cleans_up: bool) -> Result<(Context, Report), Error> {
    let deadline = invocation.deadline(3);
    let context = Context::to_look(invocation, deadline)?;
    let mut facts = context.facts(deadline)?;
    let overview = &mut facts.overview;
    let may_tidy = cleans_up && is_root() && overview.source == Source::Live && overview.status.has_quorum;
    if may_tidy && preference::sweep(&overview.definition.moves, deadline).unwrap_or(false) {
        overview.definition.moves.retain(|constraint| !constraint.is_switchover);
    }
    if may_tidy {
        let _ = pause::sweep(&overview.definition, overview.at, deadline);
    }
    let issues = context.judge(&facts).issues(&facts);
    let (hindrance, busy) = (hindrance(&facts), facts.busy_nodes());
    let has_answered = facts.overview.leader().is_some_and(|it| facts.overview.server(&it.name).is_some());
    let late_admission =
        facts.admission.clone().err().filter(|why| has_answered && why.kind.is_late()).map(String::from);
    let unreached_source = awaited_source(&facts.overview, &facts.published, &facts.reachability).cloned();
    let ClusterFacts { overview, published, replay_lags, scheduled, drain, sites, zones, .. } = facts;
    let sites = sites.map(|sites| sites.view);
    Ok((
        context,
        Report {
            overview,
            published,
            replay_lags,
            issues,
            ignored: Vec::new(),
            scheduled,
            drain,
            sites,
            zones,
            hindrance,
            late_admission,
            busy,
            unreached_source,
        },
    ))
}
