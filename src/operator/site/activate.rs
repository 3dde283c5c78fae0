//! `pgbaton site activate`: this site gets the ticket, and promotes a node.
//!
//! The ticket comes last, so a command that is killed leaves either a standby site or an ordinary election.

use std::time::Duration;

use serde_json::{Value, json};

use super::plan::{self, Activation, Situation, standbys};
use super::ticket::{self, BETWEEN_LOOKS, Sites};
use super::via::Via;
use crate::cluster::booth::Change;
use crate::cluster::{finish, promotion_history, record, safety_records, site};
use crate::operator::context::Context;
use crate::operator::error::{Error, Exit, Outcome, refused_unchanged};
use crate::operator::ignoring;
use crate::operator::invocation::Invocation;
use crate::operator::options::duration;
use crate::operator::output::Tone;
use crate::policy::election::candidacy::Disqualification;
use crate::policy::election::cause::Cause;
use crate::policy::site::activation::{Plan, Refusal, Token};
use crate::policy::site::adoption::{self, Known, end_of_gap, is_second_writer};
use crate::policy::site::readiness::{Occasion, TicketRequest, activation_under_way};
use crate::sys::{Deadline, Pace, now};
use crate::types::{Intent, Moment, NodeName, Role, Timeline, span};

/// How long the last WAL of a released site may stand still on its way here.
const ARRIVAL: Duration = Duration::from_secs(60);
/// The looks compete with the promotion, which does not wait for them.
const WHILE_PROMOTING: Duration = Duration::from_millis(700);
/// Each skipped timeline ID costs a file, so a mistyped `--above` is refused.
const MOST_SKIPPED: u32 = 1000;

/// Make this site the active site, which takes the writes
#[derive(Debug, clap::Args)]
#[command(after_help = "Example:\n  pgbaton site activate --via 'ssh root@a1'")]
#[command(arg = ignoring::option())]
pub(super) struct Arguments {
    /// First release the other site, through this remote shell command
    #[arg(long, value_name = "COMMAND", conflicts_with_all = ["token", "other_site_is_lost", "above"])]
    via: Option<String>,
    /// The token that `pgbaton site release` printed at the other site
    #[arg(long)]
    token: Option<Token>,
    /// The other site is down and stays down; accept losing its unsent commits
    #[arg(long)]
    other_site_is_lost: bool,
    /// At the active site: promote again, above this timeline of the other site
    #[arg(long, value_name = "TIMELINE", conflicts_with_all = ["token", "other_site_is_lost"])]
    above: Option<u32>,
    /// The reason, which pgbaton history shows
    #[arg(long, value_name = "TEXT")]
    reason: Option<String>,
    /// Check, but change nothing
    #[arg(long)]
    dry_run: bool,
    /// Revoke the site ticket if no node is promoted in time
    #[arg(long, value_name = "TIME", value_parser = duration, default_value = "120s")]
    wait: Duration,
    /// Do not ask for confirmation
    #[arg(short, long)]
    yes: bool,
}

pub(super) fn run(invocation: &Invocation, arguments: &Arguments) -> Outcome {
    let sites = Sites::look(invocation)?;
    let is_plain = arguments.via.is_none() && arguments.token.is_none() && !arguments.other_site_is_lost;
    // Then a swap or a takeover has succeeded. While both sites take writes, neither has.
    let is_only_writer = !sites.other.as_ref().is_ok_and(|other| other.server.role == Role::Primary);
    match (arguments.above, sites.overview.primaries().first().map(|it| it.name.clone()), &arguments.via) {
        (Some(timeline), ..) => go_above(&sites, Timeline(timeline), arguments)?,
        (_, Some(primary), _) if (is_plain || is_only_writer) && sites.ticket.is_granted => {
            sites.context.out.say(&format!("This site is active already: {primary} is the primary."));
            report(&sites.context, arguments, Occasion::Resumed, Some(&primary), json!({}));
        }
        (_, Some(primary), _) => {
            return Err(refused_unchanged(format!("this is no standby site: {primary} is a primary")));
        }
        (_, None, _) if sites.ticket.is_granted && !arguments.dry_run && is_under_way(&sites)? => {
            go_on(&sites, arguments)?
        }
        (_, None, Some(prefix)) => swap(&sites, prefix, arguments)?,
        (_, None, None) => {
            plan::check(&sites, if arguments.other_site_is_lost { Situation::Lost } else { Situation::Released })?;
            activate(sites, arguments.token, arguments)?;
        }
    }
    Ok(Exit::Done)
}

/// Whether a command that has been killed since, or runs on another node, has just granted the ticket.
fn is_under_way(Sites { context, overview, .. }: &Sites) -> Result<bool, Error> {
    let requests = promotion_history::ticket_requests(&context.cluster, context.deadline(5))?;
    Ok(activation_under_way(overview, &requests).is_some())
}

fn go_on(sites: &Sites, arguments: &Arguments) -> Result<(), Error> {
    let (context, program) = (&sites.context, sites.context.program());
    context.out.step("this site has just got the ticket; waiting for its promotion");
    context.invocation.begin_unasked()?;
    let nobody =
        || Exit::UnderWay.because(format!("nobody is promoted yet, and the ticket stays; see {program} explain"));
    let primary = await_primary(context, arguments.wait).ok_or_else(nobody)??;
    report(context, arguments, Occasion::Resumed, Some(&primary), json!({}));
    Ok(())
}

/// Both halves of a planned swap. If this site does not take over, the other one resumes.
fn swap(sites: &Sites, prefix: &str, arguments: &Arguments) -> Result<(), Error> {
    let (context, (member, server)) = (&sites.context, plan::best(sites)?);
    let other =
        sites.other.as_ref().map_err(|why| refused_unchanged(format!("the other site does not answer: {why}")))?;
    if other.server.system != server.system {
        return Err(refused_unchanged(adoption::Refusal::Foreign(other.server.system, server.system)));
    }
    if sites.ticket.is_granted {
        return Err(refused_unchanged(
            "this site has the ticket already, but no primary; run pgbaton site release here first",
        ));
    }
    if let Some(delay) = &server.delay {
        return Err(refused_unchanged(format!("replay on {} is delayed by {delay}; end that first", member.name)));
    }
    // A swap that was interrupted has released the other site already, and there is nothing left to keep up with.
    plan::check(sites, if other.server.role == Role::Standby { Situation::Released } else { Situation::Writes })?;
    let via = Via::new(prefix, context, server.system, arguments.wait);
    via.check().map_err(refused_unchanged)?;
    if arguments.dry_run {
        report(context, arguments, Occasion::Planned, None, json!({}));
        return Ok(());
    }
    context.invocation.begin(
        arguments.yes,
        "Disconnect all clients of the other site, and take writes here?",
        "yes",
    )?;
    context.out.step("releasing the other site");
    // Without its connection the first may still run, and would undo a resumption. The second waits for it.
    let released = via
        .release()
        .or_else(|error| if error.exit == Exit::Refused { Err(error) } else { via.release().map_err(|_| error) });
    let swapped = match released {
        Err(error) if error.exit == Exit::Refused => return Err(refused_unchanged(error)),
        Err(error) => Err(error),
        Ok(token) => {
            context.out.step(&format!("the other site is released, with the token {token}"));
            Sites::look(&context.invocation).and_then(|sites| activate(sites, Some(token), arguments))
        }
    };
    swapped.map_err(|error| take_back(sites, &via, &error))
}

fn take_back(sites: &Sites, via: &Via, error: &Error) -> Error {
    let cause = error.message.trim_start_matches("nothing was changed: ");
    if sites.await_demotion(Duration::ZERO).is_err() {
        return Exit::UnderWay
            .because(format!("{cause}; the other site stays released, since this one may take writes"));
    }
    sites.context.out.step("resuming the other site");
    Exit::Attention.because(match via.resume() {
        Ok(()) => format!("taken back: the other site takes writes again, because {cause}"),
        Err(second) => format!("{cause}; NO SITE may take writes, since the other has not resumed: {second}"),
    })
}

fn activate(sites: Sites, token: Option<Token>, arguments: &Arguments) -> Result<(), Error> {
    let mut activation = await_plan(sites, token, arguments)?;
    let (missing, warnings) = if arguments.other_site_is_lost { activation.loss() } else { (Some(0), Vec::new()) };
    warnings.iter().for_each(|line| activation.sites.context.out.labelled(Tone::Warning, "warn  ", line));
    if arguments.other_site_is_lost && !arguments.yes && !arguments.dry_run {
        activation.sites.context.invocation.begin(
            false,
            "Is the other site down for certain, and is this one to take writes?",
            "yes",
        )?;
        let confirmed = activation.accepted;
        activation = await_plan(Sites::look(&activation.sites.context.invocation)?, token, arguments)?;
        if activation.accepted < confirmed {
            return Err(refused_unchanged("the node with the most WAL has stopped meanwhile; repeat the command"));
        }
    }
    let Activation { sites, plan, best, accepted, absent } = &activation;
    let occasion = match (plan, token) {
        (_, None) if arguments.other_site_is_lost => Occasion::Lost,
        (Plan::Resume, _) => Occasion::Resumed,
        (Plan::TakeOver { .. }, _) => Occasion::Planned,
    };
    let mut primary = None;
    if !arguments.dry_run {
        sites.context.invocation.begin_unasked()?;
        primary = Some(grant(sites, (best, put_on_record(&activation)?), occasion, arguments)?);
        if occasion == Occasion::Lost {
            sites.context.out.say("If WAL is archived, take a new base backup: the other site may have left a gap.");
        }
    }
    let details = json!({
        "accepted": {"timeline": accepted.timeline.0, "lsn": accepted.end.to_string()},
        "missing_bytes": missing,
        "absent": absent.iter().map(NodeName::as_str).collect::<Value>(),
        "warnings": warnings,
    });
    report(&sites.context, arguments, occasion, primary.as_ref(), details);
    Ok(())
}

/// Gives a site that was just released the time to answer, and its last WAL the time to arrive.
fn await_plan(mut sites: Sites, token: Option<Token>, arguments: &Arguments) -> Result<Activation, Error> {
    let invocation = sites.context.invocation.clone();
    let time_limit = || Deadline::after(ARRIVAL.min(arguments.wait));
    let (mut deadline, mut pace, mut arrived) = (time_limit(), Pace::up_to(BETWEEN_LOOKS), None);
    loop {
        let servers = sites.overview.servers.iter().filter_map(|(_, answer)| answer.as_ref().ok());
        // Only up to the token, so that a site which still writes does not prolong this.
        let furthest = servers.map(|server| server.position).max().min(token.map(|it| it.checkpoint));
        if furthest > arrived {
            (deadline, arrived) = (time_limit(), furthest);
        }
        let can_arrive = sites.other.as_ref().is_ok_and(|it| Some(it.server.position) > token.map(|it| it.checkpoint));
        let may_wait = (can_arrive || arguments.via.is_some()) && !arguments.dry_run;
        match Activation::of(sites, token, arguments.other_site_is_lost)? {
            Ok(activation) => return Ok(activation),
            Err((Refusal::Behind(..) | Refusal::Silent, _))
                if may_wait && !invocation.is_given_up() && pace.step(deadline) => {}
            Err((refusal @ Refusal::Silent, why)) => return Err(refused_unchanged(format!("{refusal} ({why})"))),
            Err((refusal, _)) => return Err(refused_unchanged(refusal)),
        }
        sites = Sites::look(&invocation)?;
    }
}

/// Binds the election to the accepted position. Returns the timeline that is then on record.
fn put_on_record(Activation { sites, plan, accepted, .. }: &Activation) -> Result<Timeline, Error> {
    let (Context { cluster, invocation, .. }, overview) = (&sites.context, &sites.overview);
    let Plan::TakeOver { announce, record } = plan else {
        return Ok(Known::of(&overview.records).timeline().unwrap_or(accepted.timeline));
    };
    announce.map_or(Ok(()), |timeline| record::announce(cluster, timeline, invocation.deadline(5)))?;
    site::adopt(cluster, record, &overview.records, invocation.deadline(5))?;
    let disqualification = Disqualification::because(Cause::SiteActivated(*accepted), Moment::from(now()));
    for member in &overview.status.members {
        let has_it = standbys(overview).any(|(it, server)| it == member && server.position >= *accepted);
        if has_it == overview.records.disqualifications.contains_key(&member.name) {
            let disqualification = if has_it { None } else { Some(&disqualification) };
            finish(
                safety_records::begin_writing_disqualification(cluster, &member.name, disqualification),
                invocation.deadline(5),
            )?;
        }
    }
    Ok(accepted.timeline)
}

/// Leaves the intent with a node, grants the ticket, and returns the new primary. A ticket that stayed without one
/// could make a second writer at any later time.
fn grant(
    sites: &Sites,
    (node, leaving): (&NodeName, Timeline),
    occasion: Occasion,
    arguments: &Arguments,
) -> Result<NodeName, Error> {
    let context = &sites.context;
    let (cluster, limit) = (&context.cluster, || context.deadline(5));
    let (until, why) = ((now() + arguments.wait).into(), occasion.reason_with(arguments.reason.as_deref()));
    let intent = Intent { leaving, until, who: context.who(), why: Some(why) };
    let request = TicketRequest { leaving, until, who: context.who() };
    promotion_history::set_intent(cluster, node, Some(&intent), limit())?;
    promotion_history::set_ticket_request(cluster, node, Some(&request), limit())?;
    let had_ticket = sites.ticket.is_granted && occasion != Occasion::Above;
    let is_vouched_for = arguments.other_site_is_lost || occasion == Occasion::Above;
    let change = if is_vouched_for { Change::GrantAtOnce } else { Change::Grant };
    let granted = if had_ticket { Ok(()) } else { sites.set_ticket(change) };
    if let Some(result) = granted.is_ok().then(|| await_primary(context, arguments.wait)).flatten() {
        return result;
    }
    let _ = promotion_history::set_ticket_request(cluster, node, None, limit());
    let _ = promotion_history::set_intent(cluster, node, None, limit());
    let nobody = |fate| {
        let when = if context.invocation.is_given_up() {
            "so far".to_owned()
        } else {
            format!("within {}", span(arguments.wait))
        };
        format!("nobody was promoted {when}, {fate}; see {} explain", context.program())
    };
    if had_ticket {
        return Err(Exit::UnderWay.because(nobody("and this site keeps the ticket that it had")));
    }
    // After a refused grant, booth would revoke the ticket of the other site.
    if granted.is_ok() || ticket::required(&context.again()?)?.is_granted {
        sites.set_ticket(Change::Revoke)?;
        sites.await_demotion(arguments.wait)?;
    }
    granted.and(Err(Exit::Attention.because(nobody("so the ticket is revoked again"))))
}

/// The promoted node, once it is on record and has its addresses. `None` if there is none when the time is up.
fn await_primary(context: &Context, wait: Duration) -> Option<Result<NodeName, Error>> {
    let (deadline, mut primary, mut elsewhere) = (Deadline::after(wait), None, None);
    let address = site::read(&context.snapshot.cib, &context.definition).address;
    while !deadline.has_passed() && !context.invocation.is_given_up() {
        std::thread::sleep(WHILE_PROMOTING);
        let Ok(seen) = context.again().and_then(|now| now.glance()) else { continue };
        primary = seen.leader().filter(|it| it.doing.is_none() && !it.has_failed).map(|it| it.name.clone());
        let mut addresses = context.definition.followers.iter().chain(&address);
        elsewhere = addresses.find(|id| !seen.status.others.contains(&(id.to_string(), primary.clone())));
        if primary.is_some() && elsewhere.is_none() && seen.records.record.map(|record| record.primary) == primary {
            break;
        }
    }
    let node = primary?;
    context.out.step(&format!("{node} takes writes"));
    Some(match elsewhere {
        None => Ok(node),
        Some(id) => {
            Err(Exit::Attention.because(format!("{node} is promoted, but {id} does not run there; see pgbaton status")))
        }
    })
}

/// Demotes and promotes, so that a site that has used this timeline ID may follow.
fn go_above(sites: &Sites, theirs: Timeline, arguments: &Arguments) -> Result<(), Error> {
    let (Sites { context, overview, .. }, known) = (sites, Known::of(&sites.overview.records));
    let active = overview.leader().zip(known.timeline()).filter(|_| sites.ticket.is_granted);
    let (primary, ours) =
        active.ok_or_else(|| refused_unchanged("--above is for the site that takes writes; run it there"))?;
    if sites.other.as_ref().is_ok_and(|other| is_second_writer(&known, &other.server)) {
        return Err(refused_unchanged("the other site takes writes too; run pgbaton site release there first"));
    }
    if theirs.0.checked_sub(ours.0).is_none_or(|skipped| skipped > MOST_SKIPPED) {
        return Err(refused_unchanged(format!(
            "timeline {theirs} is below this site's timeline {ours}, or more than {MOST_SKIPPED} above it; pgbaton \
             status at the other site shows the number"
        )));
    }
    context.permit_successor(&primary.name, None)?;
    let mut promoted = None;
    if !arguments.dry_run {
        let question = format!("Disconnect all clients of {}, and give up what only the other site has?", primary.name);
        context.invocation.begin(arguments.yes, &question, "yes")?;
        let timeline = known.announced.into_iter().fold(end_of_gap(theirs), Timeline::max);
        record::announce(&context.cluster, timeline, context.deadline(5))?;
        sites.set_ticket(Change::Revoke)?;
        sites.await_demotion(arguments.wait)?;
        promoted = Some(grant(sites, (&primary.name, ours), Occasion::Above, arguments)?);
    }
    report(context, arguments, Occasion::Above, promoted.as_ref(), json!({}));
    Ok(())
}

fn report(context: &Context, arguments: &Arguments, occasion: Occasion, primary: Option<&NodeName>, mut object: Value) {
    if primary.is_none() {
        context.out.say("This site can be activated. Nothing was changed.");
    }
    object["primary"] = primary.map(NodeName::as_str).into();
    object["how"] = occasion.word().into();
    object["dry_run"] = arguments.dry_run.into();
    context.json("site", object);
}
