//! Everything before the first change: the target, Pacemaker's plan, and what the clients would notice.

use std::time::Duration;

use crate::cluster::preference::Preference;
use crate::cluster::site;
use crate::instance::server_status;
use crate::operator::context::{Context, named, no_quorum};
use crate::operator::error::{Error, refused_unchanged};
use crate::operator::output::Tone;
use crate::operator::pgbouncer::plan::{PausePlan, Pausing};
use crate::policy::commands::switchover::{check_target, choose_target, movable_primary};
use crate::policy::findings::gate;
use crate::policy::overview::facts::Overview;
use crate::policy::overview::pacemaker::{Planned, in_words};
use crate::policy::overview::placement::{Objection, Obstacle};
use crate::survey::overview::ask;
use crate::survey::placement::Trials;
use crate::sys::now;
use crate::types::{Moment, NodeName, Role, size};

/// A switchover that nothing speaks against.
pub(super) struct Plan {
    pub(super) from: NodeName,
    pub(super) to: NodeName,
    pub(super) before: Overview,
    pub(super) preference: Preference,
    pub(super) until: Moment,
    pub(super) pause: PausePlan,
    pausing: Pausing,
    lifetime: Duration,
    steps: Vec<Planned>,
    /// The findings about the target that do not forbid its promotion.
    cautions: Vec<String>,
}

impl Plan {
    pub(super) fn make(
        context: &Context,
        to: Option<&str>,
        lifetime: Duration,
        pausing: Pausing,
    ) -> Result<Self, Error> {
        let facts = context.facts_for_move(context.deadline(6))?;
        let (findings, before) = (context.judge(&facts), facts.overview);
        let wished = to.map(|name| named(&before, name)).transpose()?;
        if !before.status.has_quorum {
            return Err(no_quorum());
        }
        let from = movable_primary(&before, &findings).map_err(refused_unchanged)?.name.clone();
        let target = wished.map_or_else(|| choose_target(&before, &findings, &from), Ok).map_err(refused_unchanged)?;
        check_target(&before, &findings, target).map_err(refused_unchanged)?;
        let cautions = gate::cautions(&findings, &target.name);
        let (to, until, cib) = (target.name.clone(), (now() + lifetime).into(), &context.snapshot.cib);
        let preference = Preference::new(cib, &context.definition.clone, &to, until);
        let trials = Trials::of(cib, &context.definition, &before.status);
        let steps = context
            .look(15, |limit| trials.examine(&to, limit))?
            .map_err(|it| refusal(&it, &to, &context.program()))?;
        // The colocation of a site's address is not mandatory, so a leftover move outweighs it.
        let follows = |id: &String| {
            before.dependents().contains(&(id, Some(&to)))
                || steps.iter().any(|it| it.resource == *id && it.node == to.as_str())
        };
        if let Some(id) = site::read(cib, &context.definition).address.filter(|id| !follows(id)) {
            return Err(refused_unchanged(format!(
                "Pacemaker would not move {id} to {to}; see: crm_resource --constraints -r {id}"
            )));
        }
        let pause = PausePlan::make(context, &before, pausing)?;
        Ok(Plan { from, to, before, preference, until, pause, pausing, lifetime, steps, cautions })
    }

    /// The same switchover, checked again: a person may take any time to confirm, and so may a checkpoint.
    pub(super) fn renewed(&self, context: &Context) -> Result<Self, Error> {
        let plan = Plan::make(context, Some(self.to.as_str()), self.lifetime, self.pausing)?;
        match plan.from == self.from {
            true => Ok(plan),
            false => {
                Err(refused_unchanged(format!("{} has become the primary meanwhile; repeat the command", plan.from)))
            }
        }
    }

    /// Prints the checks, and returns the warnings among them.
    pub(super) fn present(&self, context: &Context) -> Vec<String> {
        let is_here = self.before.here.as_ref() == Some(&self.to);
        let untested =
            is_here.then(|| Err(format!("whether others can log in to {} is only tested from their nodes", self.to)));
        let all: Vec<_> = std::iter::once(self.target())
            .chain(self.pacemakers_steps())
            .chain(untested)
            .chain(self.cautions.iter().cloned().map(Err))
            .chain(self.delays().map(Err))
            .chain(self.work_in_hand(context))
            .chain(self.receivers_slots(context).map(Err))
            .collect();
        for check in &all {
            match check {
                Ok(text) => context.out.labelled(Tone::Plain, "ok    ", text),
                Err(text) => context.out.labelled(Tone::Warning, "warn  ", text),
            }
        }
        self.pause.present(context);
        all.into_iter().filter_map(Result::err).chain(self.pause.warnings.clone()).collect()
    }

    /// Pacemaker spreads resources without a stickiness over the nodes, and the address changes their numbers.
    fn pacemakers_steps(&self) -> Vec<Result<String, String>> {
        let (tied, others): (Vec<_>, Vec<_>) =
            self.steps.iter().cloned().partition(|step| self.before.definition.concerns(&step.resource));
        if others.is_empty() {
            return vec![Ok(format!("Pacemaker would {}, nothing else", in_words(&tied)))];
        }
        let also = format!(
            "Pacemaker would also {}; a resource-stickiness keeps a resource that is only moved for balance in place",
            in_words(&others)
        );
        vec![Ok(format!("Pacemaker would {}", in_words(&tied))), Err(also)]
    }

    fn target(&self) -> Result<String, String> {
        let to = &self.to;
        match self.before.behind(to).zip(self.before.unreplayed(to)) {
            Some((behind, left)) => Ok(format!("{to} streams; behind: {}, unreplayed: {}", size(behind), size(left))),
            None => Err(format!("{to} streams according to its agent, but its lag is not known here")),
        }
    }

    /// For a switchover whose warnings nobody reads first.
    pub(super) fn refuse_delays(&self, context: &Context) -> Result<(), Error> {
        match self.delays().next() {
            Some(delay) if !context.invocation.ignored.contains("no-answer") => {
                Err(refused_unchanged(format!("{delay} [no-answer, which --ignore overrules]; see pgbaton status")))
            }
            Some(_) | None => Ok(()),
        }
    }

    /// The standbys whose vote the election may have to wait for.
    fn delays(&self) -> impl Iterator<Item = String> {
        let standbys =
            self.before.status.members.iter().filter(|it| it.role == Some(Role::Standby) && it.holds_its_port());
        let silent = standbys.filter(|it| self.before.is_silent(&it.name));
        silent.map(|it| format!("{} does not answer, and may delay the promotion by election_timeout", it.name))
    }

    fn receivers_slots(&self, context: &Context) -> Option<String> {
        let (statements, primary) = ([server_status::RECEIVERS_SLOTS.to_owned()], Vec::from_iter(self.before.leader()));
        let (from, answer) = ask(&self.before, &primary, &statements, context.deadline(2)).pop()?;
        let slots = answer.ok()?.all("receivers_slot").join(", ");
        (!slots.is_empty()).then(|| {
            format!(
                "the physical slots {slots} stay behind on {from}, so a WAL receiver such as Barman's loses the WAL \
                 that the next primary removes before it reconnects; right after the switchover, run \
                 pg_create_physical_replication_slot(NAME, true) there for each, and drop them on {from}"
            )
        })
    }

    fn work_in_hand(&self, context: &Context) -> Vec<Result<String, String>> {
        let (from, primary) = (&self.from, Vec::from_iter(self.before.leader()));
        let answer = ask(&self.before, &primary, &server_status::work_statements(), context.deadline(2)).pop();
        let Some(work) = answer.and_then(|(_, answer)| server_status::work(&answer.ok()?)) else {
            return vec![Err(format!("backups and transactions on {from} are not known here; that needs pg_monitor"))];
        };
        let counts = [
            (work.backups, "base backups that would be cut off"),
            (work.old_transactions, "transactions older than 60 s that would be cut off"),
            (work.unarchived, "WAL segments that wait for the archiver"),
        ];
        let found: Vec<_> =
            counts.iter().filter(|it| it.0 > 0).map(|(count, what)| Err(format!("{what}: {count}"))).collect();
        let nothing = format!("no base backup, no long transaction and no unarchived WAL on {from}");
        if found.is_empty() { vec![Ok(nothing)] } else { found }
    }
}

fn refusal(obstacle: &Obstacle, to: &NodeName, program: &str) -> Error {
    let words = obstacle.in_words(to.as_str());
    refused_unchanged(match obstacle.objection {
        Objection::Busy(_) => format!("{words}; next: crm_resource --wait"),
        _ if obstacle.causes.is_empty() => {
            format!("{words}, even without the constraints and defaults; see crm_mon -1rfL")
        }
        _ => format!("{words} [placement]; next: {}", obstacle.removal(program)),
    })
}
