//! Asks Pacemaker's scheduler what a move of the primary would come to; see [`crate::policy::overview::placement`].

use std::time::Duration;

use crate::cluster::cib::Cib;
use crate::cluster::influences::{self, Suspect};
use crate::cluster::preference::Preference;
use crate::cluster::{Cluster, ClusterError, scheduler, site};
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

/// What in the CIB stands between the primary and each standby.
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
    let is_candidate = |it: &&Member| {
        it.role == Some(Role::Standby) && !it.in_standby_mode && it.banned_by.is_none() && it.unpromotable_by.is_none()
    };
    let nodes: Vec<_> = status.members.iter().filter(is_candidate).map(|it| it.name.clone()).collect();
    let outcomes = each_concurrently(&nodes, |node| trials.examine(node, deadline));
    let mut found = Vec::new();
    for (node, outcome) in nodes.into_iter().zip(outcomes) {
        let obstacle = outcome.map_err(|error| error.to_string())?.err();
        found.extend(obstacle.filter(|it| !it.causes.is_empty()).map(|obstacle| (node, obstacle)));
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
        let objection = match self.try_move(&self.cib, to, deadline)? {
            Ok(steps) => return Ok(Ok(steps)),
            Err(objection @ Objection::Busy(_)) => return Ok(Err(Obstacle { objection, causes: Vec::new() })),
            Err(objection) => objection,
        };
        let blamed = blame(self.suspects.len(), |numbers| {
            let removed: Vec<_> = numbers.iter().map(|number| &self.suspects[*number]).collect();
            self.try_move(&influences::without(&self.cib, &removed), to, deadline).map(|outcome| outcome.is_ok())
        })?;
        let causes = blamed.into_iter().map(|number| self.suspects[number].influence.clone()).collect();
        Ok(Err(Obstacle { objection, causes }))
    }

    /// Plays a switchover: with its constraint, and then with the scores that follow it.
    fn try_move(
        &self,
        cib: &Cib,
        to: &NodeName,
        deadline: Deadline,
    ) -> Result<Result<Vec<Planned>, Objection>, ClusterError> {
        let (definition, cluster) = (self.definition, &Cluster::new(&self.definition.resource));
        let preference = Preference::new(cib, &definition.clone, to, (now() + Duration::from_hours(1)).into());
        let scored = scheduler::supposing(cib, cluster, &Scores::from([(to.clone(), Score::of_rank(0))]), true);
        let (steps, moved) = scheduler::outcome(&preference.in_copy(&scored, true), deadline)?;
        let is_in_doubt = objection(definition, &steps, &[], to).is_some();
        let anyway = if is_in_doubt { scheduler::plan(&scored, &[], deadline)? } else { Vec::new() };
        if let Some(objection) = objection(definition, &steps, &anyway, to) {
            return Ok(Err(objection));
        }

        let leaders = self.status.members.iter().filter(|it| it.score >= Some(Score::PRIMARY));
        let mut scores: Scores = leaders.map(|it| (it.name.clone(), Score::of_rank(0))).collect();
        scores.insert(to.clone(), Score::PRIMARY);
        let afterwards = scheduler::supposing(&preference.in_copy(&moved, false), cluster, &scores, true);
        let moves_on = |it: &Planned| it.resource == definition.resource && it.ends_promoted && it.node != to.as_str();
        Ok(match scheduler::plan(&afterwards, &[], deadline)?.into_iter().find(moves_on) {
            Some(step) => Err(Objection::MovesOn(step.node)),
            None => Ok(steps),
        })
    }
}
