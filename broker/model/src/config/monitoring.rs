//! The typed settings of `tables/monitoring.rs`.

use std::str::FromStr;
use std::time::Duration;

/// The finest labels that a scrape includes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Detail {
    Node,
    /// Topics and groups.
    Topic,
    Partition,
}

impl FromStr for Detail {
    type Err = &'static str;

    fn from_str(name: &str) -> Result<Self, Self::Err> {
        match name {
            "node" => Ok(Self::Node),
            "topic" => Ok(Self::Topic),
            "partition" => Ok(Self::Partition),
            _ => Err("the detail must be node, topic or partition"),
        }
    }
}

/// Each field is the key of the same name.
#[derive(Clone, PartialEq, Debug)]
pub struct MonitoringSettings {
    pub detail: Detail,
    pub series_max: usize,
    pub clients_max: usize,
    pub lag_interval: Duration,
    pub slow_request: Duration,
    pub traces_endpoint: Option<String>,
    pub traces_sample_ratio: f64,
    pub traces_headers_enable: bool,
}
