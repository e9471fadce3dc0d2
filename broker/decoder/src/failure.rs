//! The ways in which a job can end without an output.

use std::time::Duration;

#[derive(thiserror::Error, Clone, PartialEq, Eq, Debug)]
pub enum Failure {
    #[error("it needs more than a decoder's {} MiB of memory (thalweg.decoder.memory.bytes)", .bytes_max >> 20)]
    Memory { bytes_max: usize },
    #[error("it needs more than a decoder's {} ms of CPU time (thalweg.decoder.time.ms)", .0.as_millis())]
    Time(Duration),
    /// A panic or an overflow of the stack.
    #[error("the decoder crashed on it ({0})")]
    Crash(String),
    /// Another process has killed or stopped the decoder.
    #[error("the decoder was interrupted ({0}); try again")]
    Interruption(String),
    #[error("no decoder can be started: {0}")]
    Start(String),
}

impl Failure {
    /// The labels of the metric.
    pub(crate) const CAUSES: [&str; 5] = ["memory", "time", "crash", "interruption", "start"];

    pub(crate) const fn cause(&self) -> &'static str {
        match self {
            Self::Memory { .. } => "memory",
            Self::Time(_) => "time",
            Self::Crash(_) => "crash",
            Self::Interruption(_) => "interruption",
            Self::Start(_) => "start",
        }
    }

    /// Whether the job may succeed later. Otherwise its input is the cause.
    pub const fn is_passing(&self) -> bool {
        matches!(self, Self::Interruption(_) | Self::Start(_))
    }
}
