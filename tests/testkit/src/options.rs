//! The settings and surroundings of a broker under test.

use std::path::PathBuf;
use std::time::Duration;

/// The default is this checkout's `thalwegd` with two cores and a plain listener.
#[derive(Debug, Clone)]
pub struct Options {
    /// Another `thalwegd`, such as a released one.
    pub program: Option<PathBuf>,
    /// A command that gets the broker's command line as further arguments, and becomes the broker.
    pub wrapper: Vec<String>,
    /// The broker's IP address in a network namespace, where it uses the standard ports.
    pub address: Option<String>,
    /// The security protocol of its listener.
    pub protocol: &'static str,
    /// `thalweg.cores`; `None` leaves the choice to the broker.
    pub cores: Option<usize>,
    /// More `--override key=value`, in this order. They come last, so they win.
    pub properties: Vec<(String, String)>,
    /// More environment.
    pub env: Vec<(String, String)>,
    /// How long the broker may take until `GET /ready` answers 200.
    pub ready_within: Duration,
    /// How long it may take to exit after SIGTERM.
    pub stop_within: Duration,
    /// How many data directories `log.dirs` names.
    pub log_dirs: usize,
    /// Whether it serves the schema registry.
    pub has_registry: bool,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            program: None,
            wrapper: Vec::new(),
            address: None,
            protocol: "PLAINTEXT",
            cores: Some(2),
            properties: Vec::new(),
            env: Vec::new(),
            ready_within: Duration::from_secs(60),
            stop_within: Duration::from_secs(30),
            log_dirs: 1,
            has_registry: false,
        }
    }
}

impl Options {
    pub fn property(mut self, key: &str, value: impl ToString) -> Self {
        self.properties.push((key.to_owned(), value.to_string()));
        self
    }

    /// Properties, each as `key=value`.
    pub fn settings(self, settings: &[impl AsRef<str>]) -> Self {
        let pairs = settings.iter().map(|setting| setting.as_ref().split_once('=').unwrap());
        pairs.fold(self, |options, (key, value)| options.property(key, value))
    }

    pub fn protocol(self, protocol: &'static str) -> Self {
        Self { protocol, ..self }
    }

    pub fn with_registry(self) -> Self {
        Self { has_registry: true, ..self }
    }

    pub fn cores(self, cores: usize) -> Self {
        Self { cores: Some(cores), ..self }
    }

    pub fn env(mut self, key: &str, value: impl ToString) -> Self {
        self.env.push((key.to_owned(), value.to_string()));
        self
    }

    /// Runs a line of shell first, in the process that becomes the broker.
    pub fn after_shell(self, line: &str) -> Self {
        let wrapper = ["bash", "-c", &format!("{line} && exec \"$@\""), "wrapper"].map(str::to_owned).into();
        Self { wrapper, ..self }
    }
}
