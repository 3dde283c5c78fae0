//! Everything before an activation changes anything: the best node, the rules, and what is known to be missing.

use super::ticket::Sites;
use crate::cluster::{safety_records, site};
use crate::instance::other_site::history_by;
use crate::operator::error::{Error, refused_unchanged};
use crate::operator::output::Tone;
use crate::policy::findings::gate::{self, Operation};
use crate::policy::instance_state::Activity;
use crate::policy::overview::facts::{Overview, Server};
use crate::policy::overview::pacemaker::Member;
use crate::policy::site::activation::{self, ActivationFacts, Plan, Refusal, Token};
use crate::policy::site::adoption::{Identity, Known};
use crate::policy::site::facts::last_heard;
use crate::survey::overview::ask;
use crate::survey::site::missing_hba_rules;
use crate::survey::subscriptions::warnings_of_loss;
use crate::types::{History, NodeName, Position, Role, listed, size, span};

/// An activation that nothing speaks against.
pub(super) struct Activation {
    pub(super) sites: Sites,
    pub(super) plan: Plan,
    pub(super) best: NodeName,
    /// The end of that node's WAL. The new primary will have at least as much.
    pub(super) accepted: Position,
    /// The nodes whose WAL is not known, or does not count.
    pub(super) absent: Vec<NodeName>,
}

/// The standbys whose WAL counts, with what their servers say.
pub(super) fn standbys(overview: &Overview) -> impl Iterator<Item = (&Member, &Server)> {
    let system = Known::of(&overview.records).system;
    let members = overview.status.members.iter();
    let running = members.filter(|it| it.role.is_some() && !it.shows(&Activity::PromotedByHand));
    let answers = running.filter_map(|member| Some((member, overview.server(&member.name)?)));
    answers.filter(move |(_, server)| server.role == Role::Standby && system.is_none_or(|ours| ours == server.system))
}

/// The one among them with the most WAL. Refuses a site at which Pacemaker would promote nobody, even with the ticket.
pub(super) fn best(sites: &Sites) -> Result<(&Member, &Server), Error> {
    let best = standbys(&sites.overview).max_by_key(|(member, server)| (server.position, member.score));
    let best = best.ok_or_else(|| refused_unchanged("no standby at this site answers; see pgbaton status"))?;
    let role = sites.context.definition.meta.get("target-role").map(|role| role.to_ascii_lowercase());
    if matches!(role.as_deref(), Some("unpromoted" | "slave"))
        || standbys(&sites.overview)
            .all(|(member, _)| member.unpromotable_by.as_ref().is_some_and(|id| id.starts_with("cli-")))
    {
        return Err(refused_unchanged("a ban or target-role allows no primary at this site; see pgbaton status"));
    }
    Ok(best)
}

/// What the other site does before an activation.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Situation {
    Writes,
    Released,
    Lost,
}

/// Refuses if a finding forbids the promotion of the best node, and prints the others about it. Nothing is refused after
/// a disaster, or where the last primary only resumes: one that needs mending is better than none.
pub(super) fn check(sites: &Sites, situation: Situation) -> Result<(), Error> {
    let (context, node) = (&sites.context, &best(sites)?.0.name);
    let resumes = Known::of(&sites.overview.records).own().is_some();
    let operation = match situation {
        Situation::Writes => Some(Operation::TakeOver(node)),
        Situation::Released if !resumes => Some(Operation::Activate(node)),
        Situation::Released | Situation::Lost => None,
    };
    let facts = match context.facts_for_move(context.deadline(if operation.is_some() { 6 } else { 2 })) {
        Ok(facts) => facts,
        Err(_) if operation.is_none() => return Ok(()),
        Err(error) => return Err(error),
    };
    let findings = context.judge(&facts);
    if let Some(operation) = operation {
        gate::permit(&findings, &facts.overview, operation).map_err(refused_unchanged)?;
    }
    for caution in gate::cautions(&findings, node) {
        context.out.labelled(Tone::Warning, "warn  ", &caution);
    }
    if sites.other.is_ok() {
        let missing = missing_hba_rules(&context.snapshot, &context.definition, context.deadline(3));
        for line in missing.unwrap_or_default() {
            let text = format!("pg_hba.conf here lacks the other site's rule '{line}'; see {} hba", context.program());
            context.out.labelled(Tone::Warning, "warn  ", &text);
        }
    }
    Ok(())
}

impl Activation {
    /// The inner error is that of the rules, with the reason why the other site is silent if it is.
    pub(super) fn of(
        sites: Sites,
        token: Option<Token>,
        is_lost: bool,
    ) -> Result<Result<Self, (Refusal, String)>, Error> {
        let (overview, (member, server)) = (&sites.overview, best(&sites)?);
        let expected = overview.status.members.iter().filter(|it| overview.is_expected(it));
        let absent = expected.filter(|it| standbys(overview).all(|(standby, _)| standby != *it));
        let absent: Vec<_> = absent.map(|member| member.name.clone()).collect();
        let facts = ActivationFacts {
            token,
            is_lost,
            known: Known::of(&overview.records),
            best: Identity { system: server.system, role: server.role, position: server.position },
            history: &history(&sites, member, server)?,
            is_complete: absent.is_empty(),
            other: sites.other.as_ref().ok().map(|other| other.server),
        };
        let (best, accepted) = (member.name.clone(), server.position);
        match activation::plan(&facts) {
            Ok(plan) => Activation { sites, plan, best, accepted, absent }.unless_stopped_node_has_more().map(Ok),
            Err(refusal) => Ok(Err((refusal, sites.other.err().unwrap_or_default()))),
        }
    }

    /// The election would wait for that node. At a site that resumes, WAL that was never acknowledged may not count.
    fn unless_stopped_node_has_more(self) -> Result<Self, Error> {
        let records = &self.sites.overview.records;
        let mut left =
            records.final_positions.iter().filter(|left| records.counts(left, None) && self.plan != Plan::Resume);
        let Some((node, at, _)) = left.find(|(node, at, _)| self.absent.contains(node) && *at >= self.accepted) else {
            return Ok(self);
        };
        let give_up = safety_records::give_up_command(&self.sites.context.cluster, node, *at);
        Err(refused_unchanged(format!(
            "{node} was stopped with more WAL, up to {at}; start it, or give that up with: {give_up}"
        )))
    }

    /// The bytes that are known to be missing, and all that can be said about the loss.
    pub(super) fn loss(&self) -> (Option<u64>, Vec<String>) {
        let (Sites { context, overview, other, .. }, ours) = (&self.sites, self.accepted);
        let heard = site::read_heard(&context.cluster, context.deadline(5)).unwrap_or_default();
        let heard = last_heard(&heard).filter(|heard| heard.theirs.timeline >= ours.timeline);
        let theirs = heard.map(|it| it.theirs).max(other.as_ref().ok().map(|it| it.server.position));
        let missing = theirs.map(|theirs| theirs.end.bytes_beyond(ours.end));
        let recorded = Known::of(&overview.records).timeline().filter(|recorded| *recorded > ours.timeline);
        let lines = [
            Some(match other {
                Ok(other) => format!(
                    "the other site answers in recovery, at {}; it may be about to promote a node",
                    other.server.position
                ),
                Err(why) => {
                    format!("the other site does not answer ({why}); if it still runs, BOTH sites will take writes")
                }
            }),
            Some(heard.map_or("no node here remembers how far the other site had written".to_owned(), |heard| {
                let (time, age) = (heard.at.plain(), span(overview.at.since(heard.at)));
                format!("the other site last reported {}, at {time} UTC, {age} ago", heard.theirs)
            })),
            Some(format!("{} has WAL up to {ours}; whatever the other site committed after that is lost", self.best)),
            Some(match missing {
                Some(bytes @ 1..) => format!("known to be missing: {} of WAL; there may be more", size(bytes)),
                _ => "how much that is cannot be seen from here".to_owned(),
            }),
            recorded.map(|timeline| format!("no node that answers has any WAL of timeline {timeline}")),
            (!self.absent.is_empty())
                .then(|| format!("absent here, perhaps with more WAL: {}", listed(&self.absent, ", "))),
        ];
        let of_subscriptions = warnings_of_loss(overview, &self.best, context.deadline(3));
        (missing, lines.into_iter().flatten().chain(of_subscriptions).collect())
    }
}

fn history(sites: &Sites, member: &Member, server: &Server) -> Result<History, Error> {
    let (overview, timeline) = (&sites.overview, server.position.timeline);
    if let Some(record) = overview.records.record.as_ref().filter(|it| it.history.last().timeline == timeline) {
        return Ok(record.history.clone());
    }
    let history = history_by(timeline, |command| {
        let answer = ask(overview, &[member], &[command.to_owned()], sites.context.deadline(3)).pop();
        answer.ok_or_else(String::new)?.1.map_err(|silence| silence.complaint().clone())
    });
    history.map_err(|why| refused_unchanged(format!("the timeline history of {} is not known: {why}", member.name)))
}
