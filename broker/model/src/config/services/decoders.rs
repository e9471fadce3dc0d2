//! The typed settings of the decoders.

use std::time::Duration;

use crate::config::Machine;
use crate::config::reader::{Built, Reader};

/// `thalweg.decoder.*`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct DecoderSettings {
    /// Of all decoders together.
    pub memory_bytes: usize,
    /// Of one job.
    pub cpu_time: Duration,
}

impl Reader<'_> {
    pub(in crate::config) fn decoders(&self, machine: &Machine) -> Built<DecoderSettings> {
        let memory_bytes = self.optional_size("thalweg.decoder.memory.bytes")?;
        Ok(DecoderSettings {
            memory_bytes: memory_bytes.unwrap_or(machine.default_decoder_memory_bytes()),
            cpu_time: self.millis("thalweg.decoder.time.ms")?,
        })
    }
}
