//! Would Pacemaker move the primary to a node, and leave it there? If not, what in the CIB is the cause?
//!
//! Pacemaker's rules are not modelled. Its scheduler is shown copies of the CIB that lack some [`Influence`]s, and
//! [`blame`] finds the few without which the move works.

use super::definition::Definition;
use super::pacemaker::{Planned, in_words};
use crate::types::{NodeName, joined};

/// What is wrong with a move of the primary.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Objection {
    /// Pacemaker is about to take this step anyway, so the move cannot be judged yet.
    Busy(Planned),
    NotPromoted,
    /// This step endangers the database, or stops another resource for good.
    Step(Planned),
    /// Clients would be interrupted a second time, for a move to this node.
    MovesOn(String),
    /// The node has no standby now. Once it has one, Pacemaker would move the primary there unasked.
    DrawsBack,
}

/// Something in the CIB that may keep the primary from a node, or draw it there.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Influence {
    pub kind: Kind,
    /// As in "the constraint ban-app of app".
    pub name: String,
    /// The command that removes it.
    pub removal: String,
}

/// Where several would do, the last of these kinds is blamed: it is the least likely to be meant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    Property,
    ColocationOrOrder,
    /// A location constraint that the administrator has given the database itself.
    OwnLocation,
    Location,
    MetaAttribute,
    /// The constraint of a move or ban.
    Leftover,
    Failures,
}

/// Why the primary cannot go to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    pub objection: Objection,
    /// Without them the move works. Empty if no influence explains the objection.
    pub causes: Vec<Influence>,
    /// What Pacemaker would do as soon as they are removed.
    pub set_off: Vec<Planned>,
}

impl Obstacle {
    /// For a move to one of these `nodes`.
    pub fn in_words(&self, nodes: &str) -> String {
        let effect = match &self.objection {
            Objection::Busy(step) => format!("Pacemaker is about to {step}"),
            Objection::NotPromoted => format!("Pacemaker would not promote {nodes}"),
            Objection::Step(step) => format!("to promote {nodes}, Pacemaker would also {step}"),
            Objection::MovesOn(next) => format!("after promoting {nodes}, Pacemaker would move the primary to {next}"),
            Objection::DrawsBack => format!("Pacemaker would move the primary to {nodes} when that node is back"),
        };
        match (&self.causes[..], &self.set_off[..]) {
            ([], _) => effect,
            (_, []) => format!("{effect}, because of {}", self.names()),
            (_, steps) => {
                format!("{effect}, because of {}; without that it would at once {}", self.names(), in_words(steps))
            }
        }
    }

    pub fn names(&self) -> String {
        joined(self.causes.iter().map(|cause| &cause.name), " and ")
    }

    /// If the removal sets off a promotion, `resume` gets to check what that would destroy. `program` is pgbaton's name.
    pub fn removal(&self, program: &str) -> String {
        let removal = joined(self.causes.iter().map(|cause| &cause.removal), " && ");
        if self.set_off.iter().any(|step| step.ends_promoted) {
            format!("{program} pause --yes && {removal} && {program} resume --yes")
        } else {
            removal
        }
    }
}

/// Judges Pacemaker's `plan` for a move. Other resources may move and restart, and what Pacemaker would do to them
/// `anyway` is not the move's doing.
pub fn objection(definition: &Definition, plan: &[Planned], anyway: &[Planned], to: &NodeName) -> Option<Objection> {
    let is_promotion =
        |step: &Planned| step.resource == definition.resource && step.verb == "promote" && step.node == to.as_str();
    let has = |resource: &str, verb: &str| plan.iter().any(|it| it.resource == resource && it.verb == verb);
    let is_harmful = |step: &&Planned| {
        if step.resource.is_empty() {
            return true;
        }
        if step.resource == definition.resource {
            return step.is_blocked || !(step.verb == "demote" || is_promotion(step));
        }
        if step.is_blocked {
            return definition.concerns(&step.resource);
        }
        let is_for_good = match step.verb.as_str() {
            "stop" => !has(&step.resource, "start"),
            "demote" => !has(&step.resource, "promote"),
            _ => false,
        };
        is_for_good && !anyway.contains(step)
    };
    let objection = if plan.iter().any(is_promotion) {
        Objection::Step(plan.iter().find(is_harmful)?.clone())
    } else {
        Objection::NotPromoted
    };
    let is_at_work = |step: &&Planned| !step.is_blocked && ["", &definition.resource].contains(&step.resource.as_str());
    Some(anyway.iter().find(is_at_work).map_or(objection, |step| Objection::Busy(step.clone())))
}

/// The few of `count` suspects without which something works, by their numbers; none if it does not even work without
/// all. Where there is a choice, the later ones are blamed. The result is always one that `works_without` has confirmed.
pub fn blame<E>(count: usize, mut works_without: impl FnMut(&[usize]) -> Result<bool, E>) -> Result<Vec<usize>, E> {
    let mut blamed = Vec::from_iter(0..count);
    if count == 0 || !works_without(&blamed)? {
        return Ok(Vec::new());
    }
    let mut clear = |blamed: &mut Vec<usize>, part: &std::ops::Range<usize>| -> Result<bool, E> {
        let rest: Vec<_> = blamed.iter().copied().filter(|number| !part.contains(number)).collect();
        let is_innocent = !rest.is_empty() && works_without(&rest)?;
        if is_innocent {
            *blamed = rest;
        }
        Ok(is_innocent)
    };
    // Halving keeps the number of simulations near the logarithm of the number of suspects.
    let mut parts = Vec::from_iter(std::iter::once(0..count));
    while let Some(part) = parts.pop() {
        if !clear(&mut blamed, &part)? && part.len() > 1 {
            let middle = part.start + part.len() / 2;
            parts.extend([middle..part.end, part.start..middle]);
        }
    }
    // One may have been needed only while others were missing, as where a positive score outweighs a negative one.
    for number in blamed.clone() {
        clear(&mut blamed, &(number..number + 1))?;
    }
    Ok(blamed)
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use super::*;
    use crate::policy::overview::sample::{changed, node, step};

    fn judge(more: &[Planned], anyway: &[Planned]) -> Option<Objection> {
        let plain = [step("demote", "pgsql", "srv1"), step("promote", "pgsql", "srv2"), step("move", "vip", "srv2")];
        objection(&changed(&[]).definition, &[&plain, more].concat(), anyway, &node("srv2"))
    }

    #[test]
    fn only_what_endangers_the_database_or_stops_something_for_good_is_an_objection() {
        let blocked = |resource| Planned { is_blocked: true, ..step("stop", resource, "srv1") };
        let (stop, restart) = (step("stop", "web", "srv1"), step("restart", "pgsql", "srv3"));
        for harmful in [step("fence", "", "srv3"), restart, stop.clone(), step("demote", "db", "srv2"), blocked("vip")]
        {
            assert_eq!(judge(std::slice::from_ref(&harmful), &[]), Some(Objection::Step(harmful)));
        }
        assert_eq!(judge(&[step("move", "web", "srv3"), step("restart", "mail", "srv1"), blocked("web")], &[]), None);
        assert_eq!(judge(&[stop.clone(), step("start", "web", "srv3")], &[]), None);
        assert_eq!(judge(std::slice::from_ref(&stop), std::slice::from_ref(&stop)), None);
        let recovery = [step("recover", "pgsql", "srv3")];
        assert_eq!(judge(&recovery, &recovery), Some(Objection::Busy(recovery[0].clone())));
        assert_eq!(objection(&changed(&[]).definition, &[], &[], &node("srv2")), Some(Objection::NotPromoted));
    }

    #[test]
    fn a_removal_that_moves_the_primary_is_checked_by_resume() {
        let cause = Influence { kind: Kind::Leftover, name: "the ban".to_owned(), removal: "unban".to_owned() };
        let with =
            |step| Obstacle { objection: Objection::NotPromoted, causes: vec![cause.clone()], set_off: vec![step] };
        let (harmless, promotion) = (step("move", "web", "srv2"), step("promote", "pgsql", "srv2"));
        assert_eq!(with(harmless).removal("pgbaton"), "unban");
        let moving = with(Planned { ends_promoted: true, ..promotion });
        assert_eq!(moving.removal("pgbaton"), "pgbaton pause --yes && unban && pgbaton resume --yes");
        assert!(moving.in_words("srv2").ends_with("the ban; without that it would at once promote pgsql on srv2"));
    }

    fn blamed(count: usize, works: fn(&[usize]) -> bool) -> (Vec<usize>, usize) {
        let mut trials = 0;
        let Ok(blamed) = blame(count, |without| {
            trials += 1;
            Ok::<_, Infallible>(works(without))
        });
        (blamed, trials)
    }

    #[test]
    fn the_fewest_and_latest_suspects_are_blamed() {
        assert_eq!(blamed(9, |it| it.contains(&2) && it.contains(&7)).0, [2, 7]);
        assert_eq!(blamed(9, |it| it.contains(&2) || it.contains(&7)).0, [7]);
        assert_eq!(blamed(9, |_| false), (Vec::new(), 1));
        // Removing 1 does harm unless 0 goes too.
        assert_eq!(blamed(3, |it| it.contains(&2) && (it.contains(&0) || !it.contains(&1))).0, [2]);
        let (found, trials) = blamed(200, |it| it.contains(&123));
        assert!(found == [123] && trials < 20, "{found:?} {trials}");
    }
}
