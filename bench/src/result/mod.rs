//! The JSON result of a run. It holds all the data for reports, plots and merging.
//!
//! `load` fills it in. Text, `.hgrm` files, plots and the HTML page need nothing else, so a report can be rebuilt from
//! saved files, including those of several processes.

mod latency;

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) use self::latency::{Latency, Percentiles, micros};

/// The format's name and version, first in every file.
pub(crate) const FORMAT: &str = "thalweg-bench run 1";

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct RunResult {
    pub(crate) format: String,
    /// Version of this program.
    pub(crate) version: String,
    /// The run's name in tables and plots.
    pub(crate) name: String,
    /// The start, in Unix milliseconds.
    pub(crate) began_ms: i64,
    /// One host per process. Only a merged result has several.
    pub(crate) hosts: Vec<Host>,
    /// The scenario, with its defaults filled in.
    pub(crate) scenario: serde_json::Value,
    /// One step per offered rate, in order. A run without `steps` has one.
    pub(crate) steps: Vec<Step>,
    /// The reason for an early end. The last step then has partial figures.
    pub(crate) failure: Option<String>,
}

/// The machine that the load came from.
#[derive(Clone, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Host {
    pub(crate) kernel: String,
    pub(crate) cpu: String,
    pub(crate) cores: usize,
    pub(crate) memory_mib: u64,
}

/// The measurements at one offered rate.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Step {
    /// Offered records per second, over all producers. `None` in a closed loop, or without producers.
    pub(crate) offered_records_s: Option<f64>,
    /// The measured time after the warm-up, in seconds.
    pub(crate) measured_s: f64,
    /// Seconds that catch-up consumers took to read every partition once, if they finished in this step.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) caught_up_s: Option<f64>,
    pub(crate) flows: Vec<Flow>,
}

/// The kind of client in a flow.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// Producers. Latencies: `latency` (a record's due time to its acknowledgement), `service` (the sending of its
    /// request to the acknowledgement) and `commit` (a transaction's end request to its response).
    Produce,
    /// Consumers at the log end. Latencies: `end_to_end` (a record's due time to its arrival) and `fetch` (a Fetch
    /// request that returned records).
    Tail,
    /// Consumers that read from the beginning. Latencies: `fetch`.
    CatchUp,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Flow {
    pub(crate) role: Role,
    pub(crate) records: u64,
    /// Value bytes, without keys and framing.
    pub(crate) bytes: u64,
    /// The latencies by name; see [`Role`].
    pub(crate) latencies: BTreeMap<String, Latency>,
    /// Refused records by error; for consumers, refused requests. The last step's tail flow also counts the whole run's
    /// acknowledged records that never arrived.
    pub(crate) refused: BTreeMap<String, u64>,
    pub(crate) seconds: Vec<Second>,
}

/// One second of a step.
#[derive(Clone, Copy, PartialEq, Debug, Serialize, Deserialize)]
pub(crate) struct Second {
    /// Its start, relative to the start of the measurement; negative in the warm-up.
    pub(crate) at_s: i64,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
    /// The flow's first latency (`latency`, `end_to_end` or `fetch`), in microseconds.
    pub(crate) p50_us: f64,
    pub(crate) p99_us: f64,
    pub(crate) max_us: f64,
}
