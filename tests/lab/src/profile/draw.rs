//! A profile drawn by a seed: each choice is plain half of the time. What cannot be had is drawn again. A choice that was added
//! later is drawn after all others have been settled, and plain where it clashes: so seeds keep the profiles that they had.

use clap::ValueEnum;

use super::{Archive, Cascade, Commits, Profile, Repository, Slots, SyncMode};
use crate::campaign::dice::{Dice, Purpose};

impl Profile {
    /// The same for the same seed, on every machine.
    pub(crate) fn draw(seed: u64) -> Self {
        let mut dice = Dice::with(seed, Purpose::Profile);
        let profile = loop {
            let profile = drawn(&mut dice);
            if profile.clash().is_none() {
                break profile;
            }
        };
        let later = Self { neighbour: choice(&mut dice), setup: choice(&mut dice), ..profile };
        let profile = if later.clash().is_none() { later } else { profile };
        profile.with_repository(&mut dice).with_sync(&mut dice)
    }

    /// `sync=on` for three seeds in four, unless the user has a setting of their own or something else is in the way.
    fn with_sync(self, dice: &mut Dice) -> Self {
        let on = Self { sync: SyncMode::On, ..self };
        if dice.below(4) > 0 && self.commits == Commits::Alone && on.clash().is_none() { on } else { self }
    }

    /// The plain one, with an archive for two seeds in three.
    pub(crate) fn draw_archive(seed: u64) -> Self {
        let (all, mut dice) = (Archive::value_variants(), Dice::with(seed, Purpose::Profile));
        Self { archive: all[dice.index(all.len())], ..Self::default() }.with_repository(&mut dice)
    }

    /// Every kind is as likely as the plain one.
    fn with_repository(self, dice: &mut Dice) -> Self {
        let all = Repository::value_variants();
        if self.archive == Archive::Primary { Self { repository: all[dice.index(all.len())], ..self } } else { self }
    }
}

fn drawn(dice: &mut Dice) -> Profile {
    let mut profile = Profile {
        nodes: choice(dice),
        wal: choice(dice),
        slots: choice(dice),
        guard: choice(dice),
        rejoin: choice(dice),
        follow: choice(dice),
        commits: choice(dice),
        role: choice(dice),
        layout: choice(dice),
        archive: choice(dice),
        delay: choice(dice),
        cascade: choice(dice),
        constraint: choice(dice),
        ..Profile::default().without_sync()
    };
    // These would hardly ever be drawn if they had to wait for a draw without slots.
    let excludes_slots = profile.has_role_of_its_own() || profile.cascade == Cascade::Last;
    if excludes_slots && profile.slots == Slots::Bounded {
        profile.slots = Slots::Off;
    }
    profile
}

/// The plain one comes first.
fn choice<T: ValueEnum>(dice: &mut Dice) -> T {
    let all = T::value_variants();
    let number = if dice.below(2) == 0 { 0 } else { dice.index(all.len()) };
    all[number].clone()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::choices::{Neighbour, Setup};
    use super::*;

    #[test]
    fn a_seed_means_one_profile_that_can_be_had() {
        for seed in 0..200 {
            let profile = Profile::draw(seed);
            assert_eq!(profile, Profile::draw(seed));
            assert_eq!(profile.clash(), None, "seed {seed}: {profile}");
        }
    }

    /// Whoever changes what a seed means sees it here: findings of old seeds can then no longer be repeated.
    #[test]
    fn seeds_keep_what_they_had_before_there_were_neighbours() {
        let told = |seed| {
            Profile { neighbour: Neighbour::No, setup: Setup::Prepared, sync: SyncMode::On, ..Profile::draw(seed) }
                .to_string()
        };
        let (two, six) =
            ("slots=yes,constraint=ban", "wal=much,guard=hints,commits=first,layout=debian,constraint=rule");
        // The first two of 14 were drawn in vain.
        let fourteen =
            "nodes=five,slots=yes,guard=hints,rejoin=clone,follow=promoted,commits=first,layout=debian-by-datadir";
        assert_eq!([2, 6, 14, 17].map(told), [two, six, fourteen, "plain"]);
    }

    #[test]
    fn many_seeds_have_the_settings_and_slots_of_create() {
        let is_usual = |profile: &Profile| profile.setup == Setup::Prepared && profile.slots == Slots::Bounded;
        let usual = (0..300).map(Profile::draw).filter(is_usual).count();
        assert!(usual >= 75, "{usual} of 300");
    }

    #[test]
    fn every_word_is_drawn() {
        let texts: String = (0..300).map(|seed| format!("{},", Profile::draw(seed))).collect();
        let words: BTreeSet<&str> = texts.split(',').collect();
        let wanted = [
            "nodes=two",
            "nodes=five",
            "setup=by-hand",
            "slots=off",
            "role=monitor",
            "cascade=last",
            "slots=yes",
            "layout=linked",
            "constraint=ban",
            "neighbour=yes",
            "archive=primary",
            "archive=always",
        ];
        assert!(wanted.iter().all(|word| words.contains(word)), "{words:?}");
    }

    #[test]
    fn the_usual_cluster_draws_its_archive_and_nothing_else() {
        let drawn: BTreeSet<_> = (0..200).map(|seed| Profile::draw_archive(seed).to_string()).collect();
        let kinds = ["compressing", "pgbackrest", "pgbackrest-async", "refusing", "slow", "two"];
        let mut expected = BTreeSet::from(kinds.map(|kind| format!("archive=primary,repository={kind}")));
        expected.extend(["archive=always", "archive=primary", "plain"].map(str::to_owned));
        assert_eq!(drawn, expected);
    }
}
