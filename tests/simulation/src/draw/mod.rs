//! The entry point of every run: a seed draws the features and the limits, and the features decide the scenario.

pub(super) mod choices;
mod coverage;
pub(super) mod crowd;
mod delayed_batches;
mod features;
mod limits;
mod needs;
mod openings;

use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

use thalweg_storage::io::PlantedBug;
use thalweg_storage::io::sim::SimRandom;

pub(super) use self::features::{Feature, Features};
use self::limits::Limits;
use crate::faults::Fault;
use crate::links::{self, Mishap, Plot, Twist};
use crate::model::Verdict;
use crate::run::{Run, run};
use crate::seeds::text_of;
use crate::seen::Seen;

/// Sets the draw's random numbers apart from the run's.
const STREAM: u64 = 0xD4A3_0000_0000_0000;

#[derive(Clone)]
pub(super) struct Draw {
    pub(super) seed: u64,
    pub(super) fault: Fault,
    pub(super) features: Features,
    /// Counts only with two sites.
    pub(super) plot: Plot,
    limits: Limits,
}

#[derive(PartialEq, Eq, Debug)]
pub(super) struct Outcome {
    pub(super) verdict: Verdict,
    pub(super) seen: Seen,
}

impl Draw {
    /// A planted bug gets the features that it needs, and the usual limits.
    pub(super) fn new(seed: u64, fault: Fault) -> Self {
        if fault != Fault::None {
            return Self { fault, ..Self::plain(seed, fault.needs().features) };
        }

        let mut random = SimRandom::new(seed ^ STREAM);
        let features = Features::draw(seed, &mut random);
        let plot = Plot::draw(&mut random);
        let draw = Self { seed, fault, features, plot, limits: Limits::draw(&mut random) };
        match Mishap::of_seed(seed) {
            Some(mishap) => draw.with_mishap(mishap),
            None => draw,
        }
    }

    /// The mishap replaces the plot, and gets the features that it needs.
    pub(super) fn with_mishap(self, mishap: Mishap) -> Self {
        let mut random = SimRandom::new(self.seed ^ !STREAM);
        let features = mishap.features(self.features, &mut random);
        Self { features, plot: Plot { mishap: Some(mishap), ..Plot::default() }, ..self }
    }

    /// These features, with the usual limits.
    pub(super) fn plain(seed: u64, features: Features) -> Self {
        Self { seed, fault: Fault::None, features, plot: Plot::default(), limits: Limits::default() }
    }

    /// Applies `SIMULATION_MISHAP`, `SIMULATION_OPERATOR`, `SIMULATION_FEATURES` and `SIMULATION_LIMITS`.
    pub(super) fn forced(mut self) -> Self {
        if let Ok(name) = std::env::var("SIMULATION_MISHAP") {
            let mishap = Mishap::named(&name, self.seed);
            self = self.with_mishap(mishap);
        }
        if std::env::var_os("SIMULATION_OPERATOR").is_some() {
            self.features = self.features.with(Feature::Link, true);
            self.plot = Plot { twist: Twist::Operator, ..Plot::default() };
        }
        if let Ok(text) = std::env::var("SIMULATION_FEATURES") {
            self.features = self.features.forced(&text);
            // Only a mishap that was asked for may get other features than its own.
            self.plot.mishap.take_if(|_| std::env::var_os("SIMULATION_MISHAP").is_none());
        }
        if let Ok(text) = std::env::var("SIMULATION_LIMITS") {
            self.limits = Limits::parse(&text);
        }
        self
    }

    /// The assignments of those variables, for a shell.
    pub(super) fn forcing() -> String {
        let assignment = |name| Some(format!("{name}={} ", std::env::var(name).ok()?));
        ["SIMULATION_MISHAP", "SIMULATION_OPERATOR", "SIMULATION_FEATURES", "SIMULATION_LIMITS"]
            .into_iter()
            .filter_map(assignment)
            .collect()
    }

    /// A cluster with the drawn features.
    pub(super) fn cluster(&self, seed: u64) -> Run {
        let mut run = Run::new(seed, self.fault);
        run.operator.features = self.features;
        run
    }

    /// A panic counts as a failure.
    pub(super) fn run(&self) -> Outcome {
        let mut seen = Seen::default();
        let scenario = || {
            if self.features.has_two_sites() {
                return links::run(self, &mut seen);
            }
            if let Some(opening) = self.fault.needs().opening {
                return openings::run(self, opening);
            }
            seen = run(self)?;
            Ok(())
        };

        self.limits.lower();
        PlantedBug::plant(self.plot.remote_bug.or(self.fault.in_storage()));
        let verdict = catch_unwind(AssertUnwindSafe(scenario)).unwrap_or_else(|panic| Err(text_of(panic)));
        PlantedBug::plant(None);
        self.limits.restore(&mut seen);
        Outcome { verdict, seen }
    }
}

impl fmt::Display for Draw {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, " features: {}\n limits: {}", self.features, self.limits)?;
        if self.features.has_two_sites() {
            write!(out, "\n {:?}", self.plot)?;
        }
        Ok(())
    }
}

impl Run {
    pub(crate) const fn has(&self, feature: Feature) -> bool {
        self.operator.features.has(feature)
    }
}
