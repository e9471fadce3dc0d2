//! The options that all commands accept.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use crate::output::Output;

/// The origin of an option's value, in rising precedence.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum OptionSource {
    #[default]
    Default,
    Environment,
    Flag,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct OptionSources {
    pub bootstrap: OptionSource,
    pub command_config: OptionSource,
    pub profile: OptionSource,
}

/// Options that all commands accept.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Global options")]
pub struct Global {
    /// Bootstrap brokers: HOST:PORT, separated by commas
    #[arg(
        short,
        long,
        global = true,
        value_name = "HOST:PORT",
        env = "THALWEG_BOOTSTRAP",
        default_value = "127.0.0.1:9092"
    )]
    pub bootstrap: String,
    /// A client properties file with TLS and SASL settings, as for Kafka's tools
    #[arg(long, global = true, value_name = "FILE", env = "THALWEG_COMMAND_CONFIG")]
    pub command_config: Option<PathBuf>,
    /// A saved address and login, from `thalweg profile`
    #[arg(long, global = true, value_name = "NAME", env = "THALWEG_PROFILE", value_parser = crate::profiles::parse_name)]
    pub profile: Option<String>,
    #[arg(skip)]
    pub sources: OptionSources,
    /// Print JSON
    #[arg(long, global = true)]
    pub json: bool,
    /// Seconds to wait for a broker
    #[arg(long, global = true, value_name = "SECONDS", default_value_t = 10, value_parser = clap::value_parser!(u64).range(1..=3600))]
    pub timeout: u64,
}

impl Global {
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(self.timeout)
    }

    /// The timeout as Kafka's requests carry it.
    pub fn timeout_ms(&self) -> i32 {
        i32::try_from(self.timeout().as_millis()).unwrap_or(i32::MAX)
    }

    pub fn output(&self) -> Output {
        Output { json: self.json }
    }
}
