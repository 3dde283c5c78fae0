//! Asks Pacemaker's scheduler what a move of the primary would come to; see [`crate::policy::overview::placement`].

use std::collections::BTreeMap;
use std::time::Duration;

use crate::cluster::cib::Cib;
use crate::cluster::influences::{self, Suspect};
use crate::cluster::preference::Preference;
use crate::cluster::{Cluster, ClusterError, scheduler, site, state};
use crate::policy::doctor::facts::Known;
use crate::policy::election::scores::Scores;
use crate::policy::overview::definition::Definition;
use crate::policy::overview::pacemaker::{Member, Planned, Status};
use crate::policy::overview::placement::{Objection, Obstacle, blame, objection};
use crate::sys::{Deadline, each_concurrently, now};
use crate::types::{NodeName, Role, Score};

/// A CIB in which moves are tried.
pub struct Trials<'a> {
    cib: Cib,
    definition: &'a Definition,
    status: &'a Status,
    suspects: Vec<Suspect>,
}

/// What in the CIB stands between the primary and each standby, or would draw it to a node that is away.
pub fn obstacles(
    cib: &Cib,
    definition: &Definition,
    status: &Status,
    deadline: Deadline,
) -> Known<Vec<(NodeName, Obstacle)>> {
    let trials = Trials::of(cib, definition, status);
    let may_promote = status.has_quorum && !status.has_unwatched() && !site::read(cib, definition).lacks_ticket();
    if trials.suspects.is_empty() || !may_promote {
        return Ok(Vec::new());
    }
    let is_standby = |it: &Member| it.role == Some(Role::Standby) && !it.in_standby_mode;
    let has_primary = status.members.iter().any(|it| it.role == Some(Role::Primary));
    let is_away = |it: &Member| has_primary && it.role.is_none() && !it.is_remote;
    let is_candidate =
        |it: &&Member| (is_standby(it) || is_away(it)) && it.banned_by.is_none() && it.unpromotable_by.is_none();
    let members: Vec<_> = status.members.iter().filter(is_candidate).collect();
    let outcomes = each_concurrently(&members, |member| {
        if is_standby(member) {
            trials.examine(&member.name, deadline).map(Result::err)
        } else {
            trials.examine_return(&member.name, deadline)
        }
    });
    let mut found = Vec::new();
    for (member, outcome) in members.into_iter().zip(outcomes) {
        let obstacle = outcome.map_err(|error| error.to_string())?;
        found.extend(obstacle.filter(|it| !it.causes.is_empty()).map(|obstacle| (member.name.clone(), obstacle)));
    }
    Ok(found)
}

impl<'a> Trials<'a> {
    pub fn of(cib: &Cib, definition: &'a Definition, status: &'a Status) -> Self {
        let suspects = influences::suspects(cib, definition, status);
        Trials { cib: influences::without_preferences(cib, definition), definition, status, suspects }
    }

    /// Pacemaker's steps for a move to this node, or what is in its way.
    pub fn examine(&self, to: &NodeName, deadline: Deadline) -> Result<Result<Vec<Planned>, Obstacle>, ClusterError> {
        match self.try_move(&self.cib, to, deadline)? {
            Ok(steps) => Ok(Ok(steps)),
            Err(objection @ Objection::Busy(_)) => {
                Ok(Err(Obstacle { objection, causes: Vec::new(), set_off: Vec::new() }))
            }
            Err(objection) => {
                self.explain(objection, |cib| Ok(self.try_move(cib, to, deadline)?.is_ok()), deadline).map(Err)
            }
        }
    }

    /// What would draw the primary to this node once it has a standby again.
    fn examine_return(&self, node: &NodeName, deadline: Deadline) -> Result<Option<Obstacle>, ClusterError> {
        let (cluster, scores) =
            (Cluster::new(&self.definition.resource), Scores::from([(node.clone(), Score::of_rank(0))]));
        let stays = |cib: &Cib| {
            let returned = scheduler::supposing(&scheduler::having_returned(cib, node), &cluster, &scores, true);
            let plan = scheduler::plan(&returned, &[], deadline)?;
            Ok(!plan.iter().any(|step| step.promotes(&self.definition.resource) && step.node == node.as_str()))
        };
        if stays(&self.cib)? { Ok(None) } else { self.explain(Objection::DrawsBack, stays, deadline).map(Some) }
    }

    /// Finds the suspects without which a CIB `is_fine`.
    fn explain(
        &self,
        objection: Objection,
        is_fine: impl Fn(&Cib) -> Result<bool, ClusterError>,
        deadline: Deadline,
    ) -> Result<Obstacle, ClusterError> {
        let without = |numbers: &[usize]| {
            influences::without(&self.cib, &Vec::from_iter(numbers.iter().map(|number| &self.suspects[*number])))
        };
        let blamed = blame(self.suspects.len(), |numbers| is_fine(&without(numbers)))?;
        let set_off = if blamed.is_empty() { Vec::new() } else { scheduler::plan(&without(&blamed), &[], deadline)? };
        let causes = blamed.into_iter().map(|number| self.suspects[number].influence.clone()).collect();
        Ok(Obstacle { objection, causes, set_off })
    }

    /// Plays a switchover: with its constraint, and then with the scores and states that follow it.
    fn try_move(
        &self,
        cib: &Cib,
        to: &NodeName,
        deadline: Deadline,
    ) -> Result<Result<Vec<Planned>, Objection>, ClusterError> {
        let (definition, cluster) = (self.definition, &Cluster::new(&self.definition.resource));
        let preference = Preference::new(cib, &definition.clone, to, (now() + Duration::from_hours(1)).into());
        let scored = scheduler::supposing(cib, cluster, &Scores::from([(to.clone(), Score::of_rank(0))]), true);
        let (mut steps, moved) = scheduler::outcome(&preference.in_copy(&scored, true), deadline)?;
        let mut next = None;
        if steps.iter().any(|step| step.promotes(&definition.resource) && step.node == to.as_str()) {
            let afterwards = self.with_roles_swapped(&preference.in_copy(&moved, false), cluster, to);
            let later = scheduler::plan(&afterwards, &[], deadline)?;
            next = later.iter().find(|step| step.promotes(&definition.resource) && step.node != to.as_str()).cloned();
            // What follows the scores or the states stops or starts only now.
            let is_of_another = |step: &Planned| !["", &definition.resource].contains(&step.resource.as_str());
            let further: Vec<_> = later.into_iter().filter(|it| is_of_another(it) && !steps.contains(it)).collect();
            steps.extend(further.into_iter().filter(|_| next.is_none()));
        }
        let is_in_doubt = objection(definition, &steps, &[], to).is_some();
        let anyway = if is_in_doubt { scheduler::plan(&scored, &[], deadline)? } else { Vec::new() };
        let objection = objection(definition, &steps, &anyway, to).or(next.map(|step| Objection::MovesOn(step.node)));
        Ok(objection.map_or(Ok(steps), Err))
    }

    /// The primary and this standby have each other's score and state.
    fn with_roles_swapped(&self, cib: &Cib, cluster: &Cluster, to: &NodeName) -> Cib {
        let state_of = |node: &NodeName| self.status.member(node.as_str())?.state.clone();
        let (mut scores, mut states) = (Scores::new(), BTreeMap::new());
        for leader in self.status.members.iter().filter(|it| it.score >= Some(Score::PRIMARY)) {
            scores.insert(leader.name.clone(), Score::of_rank(0));
            states.extend(state_of(to).map(|state| (&leader.name, state)));
            states.extend(state_of(&leader.name).map(|state| (to, state)));
        }
        scores.insert(to.clone(), Score::PRIMARY);
        scheduler::having(&scheduler::supposing(cib, cluster, &scores, true), &state::state_name(cluster), &states)
    }
}
