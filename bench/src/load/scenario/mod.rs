//! The scenario file. The flags of `run` override its keys.

#![expect(missing_docs, reason = "the fields are the keys of a scenario file, which `run --help` explains")]

mod check;
mod produce;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use thalweg_protocol::unicode;
use toml_parser::lexer::TokenKind;

pub use self::produce::{Acks, Keys, Produce, Size, Spread};
use crate::client::Access;

/// The most steps of a run. Each has its own histograms.
pub(crate) const STEPS_MAX: usize = 100;

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Scenario {
    pub name: String,
    /// `host:port` of a broker.
    pub bootstrap: String,
    /// Set by a flag only. Results include the scenario, and must not include credentials.
    #[serde(skip)]
    pub access: Access,
    pub warmup_s: u64,
    /// The unmeasured time of each step after the first.
    pub settle_s: u64,
    /// The measured time of each step.
    pub duration_s: u64,
    pub ramp_s: u64,
    /// The start time in Unix milliseconds; 0 starts at once.
    pub start_at_ms: u64,
    /// The run id in each record's header; 0 picks a random one. Processes with the same id count each other's records.
    pub run: u32,
    pub topics: Topics,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub produce: Option<Produce>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<Consume>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub catch_up: Option<Consume>,
}

impl Default for Scenario {
    fn default() -> Self {
        Self {
            name: "run".to_owned(),
            bootstrap: "127.0.0.1:9092".to_owned(),
            warmup_s: 5,
            settle_s: 2,
            duration_s: 30,
            ramp_s: 0,
            start_at_ms: 0,
            run: 0,
            access: Access::default(),
            topics: Topics::default(),
            produce: None,
            tail: None,
            catch_up: None,
        }
    }
}

#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Topics {
    /// The topic's name, or the prefix of several.
    pub(crate) name: String,
    pub(crate) count: u32,
    /// Partitions per topic.
    pub(crate) partitions: i32,
    pub(crate) replication: i16,
    /// Creates missing topics. Existing topics are used unchanged.
    pub(crate) create: bool,
    pub(crate) config: BTreeMap<String, String>,
}

impl Default for Topics {
    fn default() -> Self {
        Self {
            name: "bench".to_owned(),
            count: 1,
            partitions: 6,
            replication: 1,
            create: true,
            config: BTreeMap::new(),
        }
    }
}

impl Topics {
    /// The topics' names. Several are numbered.
    pub(crate) fn names(&self) -> Vec<String> {
        match self.count {
            1 => vec![self.name.clone()],
            count => (0..count).map(|index| format!("{}-{index}", self.name)).collect(),
        }
    }
}

/// Consumer settings. A group's consumers split the partitions of all topics, without a coordinator.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct Consume {
    /// Each group reads every record.
    pub groups: u32,
    /// Consumers per group.
    pub consumers: u32,
    pub fetch_min_bytes: i32,
    pub fetch_wait_ms: i32,
    pub fetch_max_bytes: i32,
    pub partition_max_bytes: i32,
    pub read_committed: bool,
    /// Whether each consumer commits its offsets after each response with records.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub commit: bool,
    /// Whether catch-up consumers restart at the end. Validation fills in the default.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub repeat: Option<bool>,
}

impl Default for Consume {
    fn default() -> Self {
        Self {
            groups: 1,
            consumers: 1,
            fetch_min_bytes: 1,
            fetch_wait_ms: 500,
            fetch_max_bytes: 50 << 20,
            partition_max_bytes: 1 << 20,
            read_committed: false,
            commit: false,
            repeat: None,
        }
    }
}

impl Scenario {
    /// Reads a file. Validation follows after the flags are applied.
    pub(crate) fn read(path: &Path) -> Result<Self> {
        let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
        let invalid = || format!("{} is not a valid scenario", path.display());
        let text = unicode::decode_commented(&bytes, undecodable_line).with_context(invalid)?;
        let mut scenario = Self::parse(&text).with_context(invalid)?;
        if scenario.name.is_empty() {
            scenario.name = path.file_stem().map_or_else(String::new, |stem| stem.to_string_lossy().into_owned());
        }
        Ok(scenario)
    }

    pub(crate) fn parse(text: &str) -> Result<Self> {
        /// Detects whether the file has a name.
        #[derive(Deserialize)]
        struct Named {
            name: Option<String>,
        }
        let mut scenario: Self = toml::from_str(text)?;
        scenario.name = toml::from_str::<Named>(text)?.name.unwrap_or_default();
        Ok(scenario)
    }

    /// The rate of each step in records per second; a single `None` without a rate.
    pub(crate) fn rates(&self) -> Vec<Option<u64>> {
        let Some(produce) = &self.produce else { return vec![None] };
        if produce.steps.is_empty() { vec![produce.rate] } else { produce.steps.iter().copied().map(Some).collect() }
    }
}

/// The line of the first key or value with an undecodable byte.
fn undecodable_line(text: &str) -> Option<usize> {
    let tokens = toml_parser::Source::new(text).lex().filter(|token| token.kind() != TokenKind::Comment);
    let mut ranges = tokens.map(|token| token.span().start()..token.span().end());
    let undecodable = ranges.find(|range| text.get(range.clone()).is_some_and(unicode::has_undecodable))?;
    Some(unicode::line_at(text, undecodable.start))
}
