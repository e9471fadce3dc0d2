//! The features that are on in one run.

use std::fmt;

use thalweg_storage::io::sim::SimRandom;

/// A run with two clusters costs several others, so only each so many seeds has them.
const TWO_SITES_EVERY: u64 = 5;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Feature {
    Caching,
    Compaction,
    Transactions,
    ShareGroups,
    Tiering,
    Backups,
    Link,
}

const LOCAL: [Feature; 4] = [Feature::Caching, Feature::Compaction, Feature::Transactions, Feature::ShareGroups];
const REMOTE: [Feature; 3] = [Feature::Tiering, Feature::Backups, Feature::Link];

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) struct Features(u8);

/// All that need neither a store nor a second cluster.
impl Default for Features {
    fn default() -> Self {
        Self::of(&LOCAL)
    }
}

impl Features {
    pub(crate) fn of(features: &[Feature]) -> Self {
        features.iter().fold(Self(0), |all, feature| all.with(*feature, true))
    }

    /// The combinations of the remote features take turns, so any 35 seeds in a row have all seven.
    pub(super) fn draw(seed: u64, random: &mut SimRandom) -> Self {
        let mut features = Self(0);
        for feature in LOCAL {
            features = features.with(feature, !random.one_in(4));
        }

        if seed.is_multiple_of(TWO_SITES_EVERY) {
            let combinations = (1 << REMOTE.len()) - 1;
            let combination = 1 + seed / TWO_SITES_EVERY % combinations;
            for (bit, feature) in REMOTE.into_iter().enumerate() {
                features = features.with(feature, combination >> bit & 1 == 1);
            }
        }
        features
    }

    /// `Link,-Caching` turns one on and one off, and leaves the others as they are.
    pub(super) fn forced(mut self, text: &str) -> Self {
        for word in text.split_terminator(',') {
            let name = word.trim_start_matches('-');
            let Some(feature) = all().find(|feature| format!("{feature:?}").eq_ignore_ascii_case(name)) else {
                panic!("SIMULATION_FEATURES has `{word}`; it is a list such as {}", Self::default());
            };
            self = self.with(feature, name == word);
        }
        self
    }

    pub(crate) const fn with(self, feature: Feature, is_on: bool) -> Self {
        let bit = 1 << feature as u8;
        Self(if is_on { self.0 | bit } else { self.0 & !bit })
    }

    pub(crate) const fn has(self, feature: Feature) -> bool {
        self.0 >> feature as u8 & 1 == 1
    }

    pub(crate) const fn has_store(self) -> bool {
        self.has(Feature::Tiering) || self.has(Feature::Backups)
    }

    pub(super) const fn has_two_sites(self) -> bool {
        self.has_store() || self.has(Feature::Link)
    }
}

fn all() -> impl Iterator<Item = Feature> {
    LOCAL.into_iter().chain(REMOTE)
}

impl fmt::Display for Features {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let word = |feature| format!("{}{feature:?}", if self.has(feature) { "" } else { "-" });
        out.write_str(&all().map(word).collect::<Vec<_>>().join(","))
    }
}

#[test]
fn every_combination_is_drawn_and_can_be_forced() {
    let drawn: std::collections::BTreeSet<_> =
        (0..100_000).map(|seed| Features::draw(seed, &mut SimRandom::new(seed))).collect();
    assert_eq!(drawn.len(), 1 << all().count());
    for features in drawn {
        assert_eq!(Features::default().forced(&features.to_string()), features);
    }
}
