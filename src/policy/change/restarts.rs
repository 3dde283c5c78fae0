//! In which order are the servers restarted?
//!
//! Five settings must never be lower on a standby than on its primary ([`crate::policy::lifecycle::raised`]).
//!
//! | of those five, the primary | order |
//! |---|---|
//! | lowers none | the standbys, then the primary |
//! | lowers some | the standbys that raise some, the primary in place, the standbys that are left or lower some |
//!
//! A switchover lowers nothing: each server would start as a standby, with the value in its control file. The order
//! follows from what the nodes tell now, so a run that was interrupted goes on where it stopped.

use crate::types::{About, NodeName, Pending};

/// A node whose server runs.
#[derive(Clone, Copy, Debug)]
pub struct Running<'a> {
    /// Its name.
    pub node: &'a NodeName,
    /// What it tells.
    pub about: &'a About,
    /// Whether the user means it.
    pub is_chosen: bool,
}

/// The user's options.
#[derive(Clone, Copy, Debug)]
pub struct Wish {
    /// Only servers for which a restart changes a setting.
    pub only_pending: bool,
    /// No switchover.
    pub in_place: bool,
}

/// How one server is restarted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Manner {
    /// As the standby that it is.
    Standby,
    /// Like `Standby`, once it has replayed the primary's lower values.
    StandbyAfterPrimary,
    /// By its demotion.
    Switchover,
    /// As the primary that it is.
    InPlace,
}

/// The restarts in their order.
pub fn plan(
    primary: Option<Running<'_>>,
    standbys: &[Running<'_>],
    wish: Wish,
) -> Result<Vec<(NodeName, Manner)>, String> {
    let restarted = primary.filter(|it| it.is_chosen && !(wish.only_pending && it.about.pending.is_empty()));
    let floor = |name: &str| primary.and_then(|it| size(it.about, name, restarted.is_some()));
    let takes_effect = |it: &Pending| it.values.is_none_or(|(now, next)| floor(&it.name).max(Some(next)) != Some(now));
    let is_due = |it: &Running<'_>| it.is_chosen && (!wish.only_pending || it.about.pending.iter().any(takes_effect));
    let lowers = restarted.is_some_and(|it| changes(it.about, u32::gt));
    let is_early = |it: &Running<'_>| is_due(it) && (!lowers || changes(it.about, u32::lt));
    let is_late = |it: &Running<'_>| is_due(it) && lowers && (!is_early(it) || changes(it.about, u32::gt));

    let mut steps: Vec<_> =
        standbys.iter().filter(|it| is_early(it)).map(|it| (it.node.clone(), Manner::Standby)).collect();
    if let Some(primary) = restarted {
        standbys.iter().try_for_each(|standby| can_follow(standby, is_early(standby), &primary))?;
        steps.push((primary.node.clone(), if lowers || wish.in_place { Manner::InPlace } else { Manner::Switchover }));
    }
    steps.extend(standbys.iter().filter(|it| is_late(it)).map(|it| (it.node.clone(), Manner::StandbyAfterPrimary)));
    Ok(steps)
}

/// Whether one of the five has a running and a configured value that compare so.
fn changes(about: &About, compare: fn(&u32, &u32) -> bool) -> bool {
    about.pending.iter().filter_map(|it| it.values).any(|(now, next)| compare(&now, &next))
}

/// The value of one of the five: as it runs, or as it would after a restart.
pub(super) fn size(about: &About, name: &str, is_restarted: bool) -> Option<u32> {
    let next = about.pending.iter().find(|it| is_restarted && it.name == name).and_then(|it| it.values);
    next.map(|(_, next)| next).or_else(|| about.sizes.get(name)?.parse().ok())
}

fn can_follow(standby: &Running<'_>, is_restarted: bool, primary: &Running<'_>) -> Result<(), String> {
    for Pending { name, values } in &primary.about.pending {
        let Some(((now, next), has)) = values.zip(size(standby.about, name, is_restarted)) else { continue };
        if now < next && has < next {
            let (primary, standby) = (primary.node, standby.node);
            return Err(format!(
                "{name} would be {next} on {primary} and {has} on {standby}, which then could not follow it; raise it \
                 on {standby} and restart that first"
            ));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each node is two pairs of digits: the running and the configured value of two sizes. `p` is the primary.
    fn order(nodes: [&str; 3], chosen: &str, only_pending: bool) -> String {
        let names = ["p", "a", "b"].map(|name| name.parse::<NodeName>().unwrap());
        let abouts = nodes.map(|text| {
            let mut about = About::default();
            for (name, pair) in ["x", "y"].map(str::to_owned).into_iter().zip(text.split(' ')) {
                let pair: u32 = pair.parse().unwrap();
                about.sizes.insert(name.clone(), (pair / 10).to_string());
                about.pending.extend(
                    (!pair.is_multiple_of(11)).then_some(Pending { name, values: Some((pair / 10, pair % 10)) }),
                );
            }
            about
        });
        let [p, a, b] = [0, 1, 2].map(|n| Running {
            node: &names[n],
            about: &abouts[n],
            is_chosen: chosen.contains(names[n].as_str()),
        });
        let word = |(node, manner): &(NodeName, Manner)| {
            format!("{node}{}", if *manner == Manner::InPlace { "!" } else { "" })
        };
        plan(Some(p), &[a, b], Wish { only_pending, in_place: false })
            .map_or("refused".to_owned(), |steps| steps.iter().map(word).collect())
    }

    #[test]
    fn no_standby_is_ever_below_its_primary() {
        for (nodes, expected) in [
            (["11 11"; 3], ""),
            (["12 11"; 3], "abp"),
            (["21 11"; 3], "p!ab"),
            (["12 21"; 3], "abp!ab"),
            // The same, interrupted after the first and after the fourth restart.
            (["12 21", "22 21", "12 21"], "bp!ab"),
            (["22 11", "22 11", "22 21"], "b"),
            // The guard would only raise it again.
            (["22 11", "21 11", "22 11"], ""),
            (["12 11", "12 11", "11 11"], "refused"),
        ] {
            assert_eq!(order(nodes, "pab", true), expected, "{nodes:?}");
        }
    }

    #[test]
    fn only_the_chosen_are_restarted() {
        assert_eq!(order(["11 11"; 3], "pb", false), "bp");
        assert_eq!(order(["12 11"; 3], "b", true), "b");
        assert_eq!(order(["12 11"; 3], "pb", false), "refused");
    }
}
