//! `pgbaton site release`: this site stops taking writes, and says where its WAL ends.

use std::time::Duration;

use serde_json::json;

use super::ticket::{Sites, with_client};
use crate::cluster::booth::Change;
use crate::cluster::{ballots, site};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, Outcome, refused_unchanged};
use crate::operator::ignoring;
use crate::operator::invocation::Invocation;
use crate::operator::invocation::wait_for;
use crate::operator::options::duration;
use crate::operator::output::Tone;
use crate::policy::election::ballots::ballot_of;
use crate::policy::findings::gate::{self, Operation};
use crate::policy::overview::pacemaker::Member;
use crate::policy::silence::Silence;
use crate::policy::site::activation::Token;
use crate::policy::site::adoption::{Known, Refusal, Step, judge};
use crate::policy::site::facts::{NEAR, Other, is_near};
use crate::policy::site::report::feeds_other_site;
use crate::types::{Ballot, NodeName, Record, Role, SystemId, size};

/// Stop taking writes at this site, and print the token that activates the other site
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton site release")]
#[command(arg = ignoring::option())]
pub(super) struct Arguments {
    /// After a split brain: follow the other site; lost commits are saved as WAL
    #[arg(long)]
    discard: bool,
    /// Release this site even if the other site does not answer or lags behind
    #[arg(long)]
    force: bool,
    /// Refuse unless the database has this system identifier
    #[arg(long, value_name = "NUMBER")]
    system: Option<SystemId>,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// How long to wait for the primary to be demoted
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "120s")]
    wait: Duration,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

/// What a release comes to.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Plan {
    /// This node is demoted, or has been, and its final position is the token.
    HandOver(NodeName),
    /// The other site takes writes already.
    GiveWay,
    /// Like `GiveWay`, and its history replaces this site's.
    Discard(Record),
    /// There is a ticket, but no primary.
    Revoke,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let mut sites = Sites::look(invocation)?;
    let is_plain = arguments.system.is_none() && !arguments.discard;
    let other_writes = sites.other.as_ref().is_ok_and(|other| {
        other.server.role == Role::Primary && Some(other.server.system) == Known::of(&sites.overview.records).system
    });
    if is_plain && other_writes && !sites.ticket.is_granted && sites.overview.primaries().is_empty() {
        sites.context.out.say("This site is released already, and the other one takes writes.");
        sites.context.json("site", json!({"token": null, "dry_run": arguments.dry_run}));
        return Ok(Exit::Done);
    }
    let planned = plan(&sites, arguments)?;
    let question = question(&sites, &planned);
    if arguments.dry_run {
        sites.context.out.say("This site can be released. Nothing was changed.");
        sites.context.json("site", json!({"token": null, "dry_run": true}));
        return Ok(Exit::Done);
    }
    if let Some(question) = question.filter(|_| !arguments.yes) {
        invocation.begin(false, &question, "yes")?;
        sites = Sites::look(invocation)?;
        if plan(&sites, arguments)? != planned {
            return Err(refused_unchanged("a primary has changed meanwhile; repeat the command"));
        }
    }
    invocation.begin_unasked()?;
    if sites.ticket.is_granted {
        sites.set_ticket(Change::Revoke)?;
    }
    sites.await_demotion(arguments.wait)?;
    sites.context.out.step("this site takes no writes");
    let token = finish(&sites, &planned)?;
    let changed = sites.ticket.is_granted || matches!(planned, Plan::Discard(_));
    let token = token.map(|token| token.to_string());
    sites.context.json("site", json!({"token": token, "dry_run": false, "changed": changed}));
    Ok(Exit::Done)
}

fn question(sites: &Sites, plan: &Plan) -> Option<String> {
    const ASIDE: &str = "The commits that only this site has will leave the database, and be saved as WAL.";
    Some(match plan {
        Plan::Discard(_) => format!("{ASIDE} Follow the other site?"),
        _ if !sites.ticket.is_granted => return None,
        Plan::GiveWay => format!("The other site takes writes too. {ASIDE} Release this site?"),
        Plan::HandOver(node) => {
            format!("Disconnect all clients of {node}? No site takes writes until one is activated.")
        }
        Plan::Revoke => "This site has the ticket but no primary, so there will be no token. Release it?".to_owned(),
    })
}

fn plan(sites: &Sites, arguments: &Arguments) -> Result<Plan, Error> {
    let (overview, known) = (&sites.overview, Known::of(&sites.overview.records));
    if let Some(wanted) = arguments.system.filter(|wanted| Some(*wanted) != known.system) {
        return Err(refused_unchanged(format!(
            "this cluster has another database than the one with system identifier {wanted}"
        )));
    }
    if let Some((other, ours)) =
        sites.other.as_ref().ok().zip(known.system).filter(|(it, ours)| it.server.system != *ours)
    {
        return Err(refused_unchanged(Refusal::Foreign(other.server.system, ours)));
    }
    let writer = sites.other.as_ref().ok().filter(|other| other.server.role == Role::Primary);
    match (writer, overview.serving()) {
        (Some(other), _) if arguments.discard => discard(sites, other),
        (None, _) if arguments.discard => {
            Err(refused_unchanged("the other site is not seen to take writes, so this site's commits may be needed"))
        }
        (Some(_), _) if sites.ticket.is_granted => Ok(Plan::GiveWay),
        (None, Some(primary)) => {
            if !arguments.force {
                check_stream(sites, primary)?;
            }
            sites.context.permit_successor(&NodeName::other_site(), sites.other.as_ref().ok())?;
            Ok(Plan::HandOver(primary.name.clone()))
        }
        (None, None) if sites.ticket.is_granted => Ok(Plan::Revoke),
        _ => match known.own().filter(|_| writer.is_none()) {
            None => Err(refused_unchanged("this is the standby site; release the site that takes writes")),
            // An absent node may have been promoted later, without a record of that here.
            Some(_) if overview.status.members.iter().any(|it| overview.is_expected(it) && it.role.is_none()) => {
                Err(refused_unchanged(
                    "this site is released, and repeats its token only while all its nodes run; start them",
                ))
            }
            Some(record) => Ok(Plan::HandOver(record.primary.clone())),
        },
    }
}

/// Spares the clients an outage that would not end soon.
fn check_stream(sites: &Sites, primary: &Member) -> Result<(), Error> {
    // The demotion restarts the server, and the other site gets the last WAL from it.
    let facts = sites.context.facts_for_restart(sites.context.deadline(6))?;
    gate::permit(&sites.context.judge(&facts), &facts.overview, Operation::Restart(&primary.name))
        .map_err(refused_unchanged)?;
    let silent = |why| {
        refused_unchanged(format!("the other site does not answer, so it could not take over: {why}; or add --force"))
    };
    let theirs = sites.other.as_ref().map_err(silent)?.server.position;
    let ours = sites.overview.server(&primary.name).map(|server| server.position);
    let ours = ours.ok_or_else(|| {
        refused_unchanged(format!("the primary {} does not answer; see pgbaton status", primary.name))
    })?;
    if feeds_other_site(&sites.overview) == Some(false) {
        return Err(refused_unchanged(format!(
            "the other site does not stream from {}; run pgbaton status there",
            primary.name
        )));
    }
    if !is_near(theirs, ours) {
        let most = size(NEAR);
        return Err(refused_unchanged(format!(
            "the other site is behind: it has {theirs} of {ours}; wait until it is within {most}"
        )));
    }
    Ok(())
}

fn discard(sites: &Sites, other: &Other) -> Result<Plan, Error> {
    let (context, known) = (&sites.context, Known::of(&sites.overview.records));
    let history =
        with_client(context, |client| client.history(other, context.deadline(3)))?.map_err(refused_unchanged)?;
    match judge(&known, &other.server, &history) {
        Ok(Step::Adopt(_) | Step::Follow | Step::Stream) | Err(Refusal::BothPromoted(..)) => {
            Ok(Plan::Discard(known.adopting(other.server.system, &history)))
        }
        Err(refusal @ (Refusal::Foreign(..) | Refusal::NotAbove(..))) => Err(refused_unchanged(refusal)),
    }
}

fn finish(sites: &Sites, plan: &Plan) -> Result<Option<Token>, Error> {
    let (context, out) = (&sites.context, sites.context.out);
    match plan {
        Plan::HandOver(node) => {
            let token = token(sites, node)?;
            await_server(context, node);
            out.print(Tone::Plain, &format!("token: {token}"));
            out.command("at the other site: ", &format!("{} site activate --token {token}", context.program()));
            return Ok(Some(token));
        }
        Plan::Discard(record) => {
            let records = context.again()?.snapshot.cib.records(&context.cluster)?;
            site::adopt(&context.cluster, record, &records, context.deadline(5))?;
            out.step("the nodes will be rewound; pgbaton kept list then shows their saved WAL");
        }
        Plan::GiveWay => out.say("pgbaton status shows whether this site can follow the other."),
        Plan::Revoke => out.say("There is no token, because there was no primary."),
    }
    Ok(None)
}

/// The activation asks the demoted server, which a monitor starts once an address of both sites has left.
fn await_server(context: &Context, node: &NodeName) {
    if context.definition.followers.is_empty() {
        return;
    }
    context.invocation.follow(Duration::from_secs(30), || {
        let overview = context.again()?.overview(context.deadline(3))?;
        Ok(!matches!(overview.answer(node), Some(Err(Silence::NoAnswer(_)))))
    });
}

/// A demotion publishes its shutdown checkpoint only if the stop was clean.
fn token(sites: &Sites, node: &NodeName) -> Result<Token, Error> {
    let (context, overview) = (&sites.context, &sites.overview);
    let timelines = overview.servers.iter().filter_map(|(_, answer)| Some(answer.as_ref().ok()?.position.timeline));
    let (newest, mut token) = (timelines.max().max(Known::of(&overview.records).timeline()), None);
    wait_for(Duration::from_secs(1), || {
        let ballots = ballots::read_all(&context.cluster, context.deadline(5))?;
        if let Some(&Ballot::Final(checkpoint, Some(system))) = ballot_of(node, &ballots) {
            token = (Some(checkpoint.timeline) >= newest).then_some(Token { system, checkpoint });
        }
        Ok(token.is_some())
    });
    token.ok_or_else(|| {
        Exit::Attention.because(format!(
            "there is no token, because no clean stop of {node} is known, and NO SITE takes writes; run pgbaton site \
             activate here, and release again"
        ))
    })
}
