//! `pgbaton explain`: what would happen if nodes were lost now, or why there is no primary.

use serde_json::{Value, json};

use super::context::{Context, named};
use super::error::{Error, Exit, Outcome};
use super::invocation::Invocation;
use super::output::Tone;
use super::site;
use crate::cluster::cib::Cib;
use crate::cluster::reports::warnings;
use crate::cluster::site::supposing_granted;
use crate::cluster::{Cluster, members, scheduler, zones};
use crate::policy::commands::absence::Remains;
use crate::policy::election::rules::Verdict;
use crate::policy::election::scores::Scores;
use crate::policy::election::words::{advise, explain_verdict};
use crate::policy::failover::forecast::{Election, Forecast, promotes};
use crate::policy::failover::outlook::{self, keeps_quorum, survivor};
use crate::policy::findings::facts::ClusterFacts;
use crate::policy::overview::commits;
use crate::policy::overview::facts::{Overview, Published, Source};
use crate::policy::overview::pacemaker::{Member, Planned, in_words};
use crate::policy::silence::SilenceKind;
use crate::policy::site::facts::View;
use crate::policy::site::report::{is_standby, other_in_words};
use crate::policy::warnings::retained_by_none;
use crate::survey::findings;
use crate::sys::Deadline;
use crate::types::{NodeName, Score, listed, size};

/// Show which node a failover would promote, or why no node is promoted
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton explain srv3 --if-lost srv1")]
pub struct Arguments {
    /// Also explain in full why this node can or cannot be promoted
    node: Option<String>,
    /// Assume that this node is lost; may be repeated [default: the primary]
    #[arg(long, value_name = "NODE")]
    if_lost: Vec<String>,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let deadline = invocation.deadline(5);
    let context = &Context::to_look(invocation, deadline)?.running()?;
    let sooner = deadline.at_most(deadline.remaining() * 3 / 5);
    let (sites, seen) = site::report::beside(context, sooner, || context.everything(sooner));
    let (overview, published) = &seen?;
    let asked = arguments.node.as_deref().map(|name| named(overview, name)).transpose()?;
    let lost = lost_nodes(overview, &arguments.if_lost)?;
    let mut account = examine(context, (overview, published, sites.as_ref()), lost, deadline)?;
    account.archive_gap = archive_gap(context, overview, &account.lost, deadline);
    if context.out.is_json {
        context.json("explain", account.json());
    } else {
        account.print(asked);
    }
    Ok(account.exit())
}

/// What remains if this node is lost, by facts that the caller has already.
pub(super) fn without(context: &Context, facts: &ClusterFacts, lost: &NodeName) -> Result<Remains, Error> {
    let seen = (&facts.overview, &facts.published, facts.site_view());
    let account = examine(context, seen, vec![lost.clone()], context.deadline(5))?;
    Ok(match account.quorum {
        Some(true) if account.exit() == Exit::Done => Remains::Primary,
        Some(true) => Remains::NoPrimary,
        Some(false) => Remains::NoQuorum,
        None => Remains::Tie,
    })
}

fn examine<'a>(
    context: &'a Context,
    (overview, published, sites): (&'a Overview, &'a Published, Option<&'a View>),
    lost: Vec<NodeName>,
    deadline: Deadline,
) -> Result<Account<'a>, Error> {
    let ticket = sites.filter(|it| is_standby(it, overview)).and_then(|it| it.site.ticket.as_ref());
    let granted = ticket.map(|ticket| supposing_granted(&context.snapshot.cib, ticket));
    let cib = granted.as_ref().unwrap_or(&context.snapshot.cib);
    let reachability = findings::reachability(overview, deadline);
    let election = Election::new(overview, published, &lost).with(&reachability);
    let spare = (overview.source == Source::Live).then(|| members::spare_votes(deadline)).flatten();
    let quorum = keeps_quorum(overview, &lost, spare);
    let (stays, forecast) = foresee(cib, overview, &election, (&lost, quorum != Some(false)), deadline)?;
    let mut doubts = outlook::doubts(overview, &election, stays.is_none(), quorum);
    doubts.extend(outlook::doubt_about_winner(overview, &forecast, &reachability));
    doubts.extend(published.unread.iter().map(|why| format!("the reported WAL positions are not known: {why}")));
    Ok(Account { context, overview, election, lost, quorum, stays, forecast, doubts, sites, archive_gap: None })
}

/// What the archive would lack, if the primary is among the lost nodes.
fn archive_gap(context: &Context, overview: &Overview, lost: &[NodeName], deadline: Deadline) -> Option<String> {
    let primary = &overview.leader().filter(|it| lost.contains(&it.name) && overview.source == Source::Live)?.name;
    let remaining = overview.status.members.iter().filter(|it| it.role.is_some() && !lost.contains(&it.name));
    let remaining: Vec<_> = remaining.map(|member| &member.name).collect();
    let reports = warnings::read(&context.cluster, deadline).ok()?;
    let oldest = retained_by_none(&reports, &remaining, overview.at)?;
    Some(format!(
        "it would have a gap from {oldest} on, until {primary} returns with that WAL or a base backup is taken"
    ))
}

fn lost_nodes(overview: &Overview, names: &[String]) -> Result<Vec<NodeName>, Error> {
    match names {
        _ if !overview.has_status() => Err(Exit::CannotTell.because("this CIB has no status; use cibadmin --query")),
        [] => Ok(overview.leader().map(|primary| primary.name.clone()).into_iter().collect()),
        _ => names.iter().map(|name| Ok(named(overview, name)?.name.clone())).collect(),
    }
}

/// The primary if it stays, and what Pacemaker and the election do.
fn foresee(
    cib: &Cib,
    overview: &Overview,
    election: &Election<'_>,
    (lost, has_quorum): (&[NodeName], bool),
    deadline: Deadline,
) -> Result<(Option<NodeName>, Forecast), Error> {
    let cluster = Cluster::new(&overview.definition.resource);
    let schedule = |scores: &Scores| {
        let supposed = scheduler::supposing(cib, &cluster, scores, has_quorum);
        scheduler::plan(&supposed, lost, deadline)
    };
    if overview.leader().is_some_and(|primary| !lost.contains(&primary.name)) {
        let plan = schedule(&overview.scores())?;
        return Ok((survivor(overview, &plan).cloned(), Forecast { plan, winner: None }));
    }
    Ok((None, election.play(&schedule)?))
}

/// The verdict on a node, and how to overrule it.
struct Advice {
    why: String,
    command: Option<String>,
    /// Like `command`, by Pacemaker's tools. Scripts may run it, since it asks nothing.
    recipe: Option<String>,
}

impl Advice {
    fn only(why: String) -> Self {
        Advice { why, command: None, recipe: None }
    }
}

/// Everything that is told.
struct Account<'a> {
    context: &'a Context,
    overview: &'a Overview,
    election: Election<'a>,
    lost: Vec<NodeName>,
    quorum: Option<bool>,
    stays: Option<NodeName>,
    forecast: Forecast,
    doubts: Vec<String>,
    sites: Option<&'a View>,
    archive_gap: Option<String>,
}

impl Account<'_> {
    fn primary(&self) -> Option<&NodeName> {
        self.stays.as_ref().or(self.forecast.winner.as_ref().map(|(node, _)| node))
    }

    fn exit(&self) -> Exit {
        let is_open = !self.election.unknown().is_empty() || self.forecast.plan.iter().any(|step| step.ends_promoted);
        match self.primary() {
            Some(node) if self.overview.is_silent(node) => Exit::CannotTell,
            Some(_) => Exit::Done,
            None if is_open && self.quorum != Some(false) => Exit::CannotTell,
            None => Exit::Attention,
        }
    }

    fn print(&self, asked: Option<&Member>) {
        let out = self.context.out;
        let at_standby_site = self.sites.is_some_and(|sites| is_standby(sites, self.overview));
        out.say(&match self.lost.len() {
            0 if at_standby_site => "This is a standby site. If it gets the ticket now:".to_owned(),
            _ if at_standby_site => {
                format!("If this standby site gets the ticket without {}:", listed(&self.lost, " and "))
            }
            0 => "As things are:".to_owned(),
            count => format!("If {} {} lost now:", listed(&self.lost, " and "), if count == 1 { "is" } else { "are" }),
        });
        self.line("Pacemaker", &format!("would {}", in_words(&self.forecast.plan)));
        self.line("election", &self.result());
        let rows: Vec<_> = self.candidates().iter().map(|member| self.row(member)).collect();
        if !rows.is_empty() {
            out.say("");
            out.table("  ", &["CANDIDATE", ">TL", "END OF WAL", ">LACKS", ">UNREPLAYED", ">SCORE", "VERDICT"], &rows);
            out.say("");
        }
        self.consequences().iter().for_each(|(label, text)| self.line(label, text));
        self.doubts.iter().for_each(|doubt| self.line("but", doubt));
        for member in self.candidates().into_iter().filter(|it| asked.map_or(self.is_stuck(), |asked| asked == *it)) {
            self.print_verdict(member);
        }
    }

    fn is_stuck(&self) -> bool {
        self.exit() == Exit::Attention && self.quorum != Some(false)
    }

    fn print_verdict(&self, member: &Member) {
        let Advice { why, command, .. } = self.advice(member);
        self.line(member.name.as_str(), &why);
        command.iter().for_each(|command| self.context.out.command("              with: ", command));
    }

    /// A command that gives data up is shown only for a loss that has happened, and that nothing under way can mend.
    fn advice(&self, member: &Member) -> Advice {
        let advice = self.in_full(member);
        if advice.command.is_some() && self.overview.status.has_unwatched() {
            return Advice::only(format!(
                "{} (no command is shown while any node is paused or in maintenance)",
                advice.why
            ));
        }
        let may_mend = |step: &Planned| step.resource.is_empty() || step.resource == self.overview.definition.resource;
        let nobody_writes = self.overview.primaries().is_empty() && outlook::outsider(self.overview).is_none();
        let is_final = self.is_stuck() && nobody_writes && !self.forecast.plan.iter().any(may_mend);
        if is_final && self.lost.is_empty() { advice } else { Advice::only(advice.why) }
    }

    fn line(&self, label: &str, text: &str) {
        self.context.out.labelled(Tone::Plain, &format!("  {label:11} "), text);
    }

    fn result(&self) -> String {
        let recovers =
            |node| matches!(self.overview.answer(node), Some(Err(it)) if it.kind() == SilenceKind::Recovering);
        match (&self.stays, &self.forecast.winner) {
            (Some(primary), _) if recovers(primary) => format!("none, but {primary} recovers"),
            (Some(primary), _) if self.overview.is_silent(primary) => format!("none, but {primary} does not answer"),
            (Some(primary), _) => format!("none: {primary} stays the primary"),
            (_, Some((node, Verdict::CatchUp { from, because, .. }))) => {
                format!("{node}, after fetching the WAL of {from} ({because})")
            }
            (_, Some((node, _))) => format!("{node}: no node that takes part has more WAL"),
            _ if self.quorum == Some(false) => "NO PRIMARY: the nodes that remain have no quorum".to_owned(),
            _ if self.exit() == Exit::CannotTell => "its result cannot be told from here".to_owned(),
            _ if !self.election.unreached_sources().is_empty() => {
                format!("NO PRIMARY: no WAL can be fetched from {}", listed(self.election.unreached_sources(), ", "))
            }
            _ if self.election.voters.iter().any(|node| promotes(&self.election.verdict(node, false))) => {
                format!("NO PRIMARY: Pacemaker promotes nobody; see {} status", self.context.program())
            }
            _ => "NO PRIMARY: nobody may be promoted".to_owned(),
        }
    }

    fn consequences(&self) -> Vec<(&'static str, String)> {
        let of_winner = self.forecast.winner.iter().flat_map(|(winner, verdict)| {
            [
                ("lost", outlook::loss(self.overview, winner, verdict)),
                ("replay", outlook::replay(self.overview, winner, verdict)),
            ]
        });
        let commits = self.primary().and_then(|primary| self.commits(primary));
        let sites = self.sites.iter().map(|sites| ("sites", other_in_words(sites, self.overview)));
        let archive = self.archive_gap.clone().map(|text| ("archive", text));
        of_winner.chain(commits.map(|text| ("commits", text))).chain(archive).chain(sites).collect()
    }

    /// With zones, the primary's neighbours stand in only under `sync=on`.
    fn commits(&self, primary: &NodeName) -> Option<String> {
        let zones = zones::in_use(&self.context.snapshot.cib, &self.overview.definition.parameters());
        let is_near = |node: &&NodeName| zones.as_ref().is_some_and(|zones| !zones.are_apart(primary, node));
        let near = self.overview.status.members.iter().map(|member| &member.name).filter(is_near);
        let uncounted: Vec<_> = near.chain(&self.lost).cloned().collect();
        let text = outlook::commits(self.overview, primary, &uncounted)?;
        let without = |nodes| commits::without(self.overview, primary, nodes);
        let is_for_zones = !without(&uncounted).is_like(without(&self.lost));
        Some(if is_for_zones { format!("{text} (counting other zones only)") } else { text })
    }

    /// Nobody is a candidate beside a primary.
    fn candidates(&self) -> Vec<&Member> {
        let is_vacant = self.overview.leader().is_none_or(|primary| self.lost.contains(&primary.name));
        self.overview.status.members.iter().filter(|it| is_vacant && !self.lost.contains(&it.name)).collect()
    }

    /// The bytes that it lacks of the primary's WAL, or without a primary of the best voter's.
    fn lacks(&self, node: &NodeName) -> Option<u64> {
        let best = self.election.voters.iter().filter_map(|voter| self.election.vote(voter).at_least()).max();
        self.overview.behind(node).or_else(|| Some(best?.end.bytes_beyond(self.election.vote(node).reach()?.end())))
    }

    fn row(&self, member: &Member) -> Vec<String> {
        let position = self.election.vote(&member.name).reach().map(|reach| reach.position);
        let cells = [
            Some(member.name.to_string()),
            position.map(|position| position.timeline.to_string()),
            position.map(|position| position.end.to_string()),
            self.lacks(&member.name).map(size),
            self.overview.unreplayed(&member.name).map(size),
            Some(member.score.map_or("-".to_owned(), Score::brief)),
            Some(outlook::verdict_in_brief(&self.election, &self.forecast, member)),
        ];
        cells.into_iter().map(|cell| cell.unwrap_or_else(|| "?".to_owned())).collect()
    }

    fn in_full(&self, member: &Member) -> Advice {
        let name = &member.name;
        let own = self.forecast.winner.clone().filter(|(winner, _)| winner == name).map(|(_, verdict)| verdict);
        let verdict = own.or_else(|| Some(self.election.last_verdict(name)).filter(|verdict| !promotes(verdict)));
        match verdict.filter(|_| !self.election.vote(name).may_change()) {
            Some(verdict) => {
                let own = advise(&verdict, name, &self.context.program());
                let recipe = explain_verdict(&verdict, name, &self.context.cluster).command;
                Advice { why: own.text, command: own.command, recipe }
            }
            None => Advice::only(outlook::verdict_in_brief(&self.election, &self.forecast, member)),
        }
    }

    fn json(&self) -> Value {
        json!({
            "if_lost": self.lost.iter().map(NodeName::as_str).collect::<Value>(),
            "quorum": self.quorum,
            "primary": self.primary().map(|it| it.to_string()),
            "election": self.result(),
            "plan": self.forecast.plan.iter().map(ToString::to_string).collect::<Value>(),
            "candidates": self.candidates().iter().map(|member| self.candidate(member)).collect::<Value>(),
            "consequences": Value::from_iter(self.consequences()),
            "doubts": self.doubts,
            "site": self.sites.map(|sites| site::report::json(sites, self.overview)),
        })
    }

    fn candidate(&self, member: &Member) -> Value {
        let Advice { why, command, recipe } = self.advice(member);
        let position = self.election.vote(&member.name).reach().map(|reach| reach.position);
        json!({
            "name": member.name.as_str(),
            "timeline": position.map(|position| position.timeline.0),
            "end_of_wal": position.map(|position| position.end.to_string()),
            "lacks_bytes": self.lacks(&member.name),
            "unreplayed_bytes": self.overview.unreplayed(&member.name),
            "score": member.score.map(Score::number),
            "verdict": why,
            "command": recipe,
            "accept_loss": command,
        })
    }
}
