//! The combinations of features that are known to fail. Their runs take place, and only these failures are excused.
//! The mend of a defect removes its entry.

use super::{Draw, Feature, Features};
use crate::links::{Plot, Twist};

pub(crate) struct KnownFailure {
    pub(crate) defect: &'static str,
    /// All of them are on.
    features: &'static [Feature],
    /// The twist that brings it about most often.
    twist: Twist,
    /// The failure's first line has all of them.
    signs: &'static [&'static str],
}

const KNOWN: &[KnownFailure] = &[
    KnownFailure {
        defect: "A link does not copy share groups' positions, so they skip their backlog after a failover.",
        features: &[Feature::Link, Feature::ShareGroups],
        twist: Twist::None,
        signs: &["the share group has no position in the promoted topic"],
    },
    KnownFailure {
        defect: "A failback does not find the fork by epochs, so it misses cached records that only the mirror has.",
        features: &[Feature::Link, Feature::Caching],
        twist: Twist::LostCache,
        // `Sites::is_sign_of_fork` decides which failures get these words.
        signs: &["in a failback, a mirror has a cached batch that its source has lost"],
    },
    KnownFailure {
        defect: "One stopped partition holds back the cuts of its whole link.",
        features: &[Feature::Link, Feature::Caching],
        twist: Twist::ForkedMirror,
        signs: &["a mirror has stopped at a cached batch that its source has lost, and no cut arrives"],
    },
    KnownFailure {
        defect: "A filler has the epoch before its gap, so a mirror's epoch can end later than its source's.",
        features: &[Feature::Link, Feature::Caching, Feature::Compaction],
        twist: Twist::EarlyLostCache,
        signs: &["hides the loss of the batch", "under a filler"],
    },
];

impl KnownFailure {
    pub(crate) fn find(draw: &Draw, failure: &str) -> Option<&'static Self> {
        KNOWN.iter().find(|known| known.explains(draw, failure))
    }

    fn explains(&self, draw: &Draw, failure: &str) -> bool {
        let first_line = failure.lines().next().unwrap_or_default();
        self.features.iter().all(|feature| draw.features.has(*feature))
            && self.signs.iter().all(|sign| first_line.contains(sign))
    }

    fn occurs_with(&self, seed: u64) -> bool {
        let plot = Plot { twist: self.twist, ..Plot::default() };
        let draw = Draw { plot, ..Draw::plain(seed, Features::of(self.features)) };
        draw.run().verdict.is_err_and(|failure| self.explains(&draw, &failure))
    }
}

#[test]
#[ignore = "long form: .ci/full seeds"]
fn every_known_failure_still_occurs() {
    const SEEDS_MAX: u64 = 100;
    for known in KNOWN {
        let Some(seed) = (0..SEEDS_MAX).find(|seed| known.occurs_with(*seed)) else {
            panic!("{SEEDS_MAX} seeds do not show this defect; if it is mended, remove its entry: {}", known.defect);
        };
        println!("seed {seed}: {}", known.defect);
    }
}

#[test]
fn a_failure_is_excused_only_with_its_features_and_its_signs() {
    let known = KnownFailure { defect: "", features: &[Feature::Link], twist: Twist::None, signs: &["one", "two"] };
    let linked = Draw::plain(0, Features::of(&[Feature::Link, Feature::Caching]));

    assert!(known.explains(&linked, "one and two"));
    assert!(!known.explains(&linked, "one\ntwo"));
    assert!(!known.explains(&Draw::plain(0, Features::default()), "one and two"));
}
