//! The limits on schemas and payloads.

use crate::{Error, Result};

/// The nesting of JSON in a schema's text. An Avro record takes three levels.
pub const JSON_DEPTH_MAX: usize = 400;
/// The nesting of messages, and of an option's value. `protoc` stops at 32.
pub const PROTOBUF_DEPTH_MAX: usize = 48;
/// The depth of a walk through a schema that follows names and `$ref`.
pub const SCHEMA_DEPTH_MAX: usize = 500;
/// The steps of one comparison or printing.
pub const SCHEMA_STEPS_MAX: usize = 10_000_000;
/// The nesting of a payload.
pub const PAYLOAD_DEPTH_MAX: usize = 200;
/// The length of a name, with its namespace or package. Printing repeats names, so this bounds its output.
pub const NAME_BYTES_MAX: usize = 512;
/// The digits of a number in JSON, and of a decimal.
pub const DIGITS_MAX: usize = 1000;
/// The parts of one schema's type as columns, and their nesting. Named types can make it exponentially large.
pub const COLUMNS_MAX: usize = 4_000;
pub const COLUMN_DEPTH_MAX: usize = 24;
/// The reasons that one comparison gives.
pub const REASONS_MAX: usize = 100;
/// One pattern of a JSON schema. A class such as `\p{L}` takes 50 kB for each repetition.
pub const PATTERN_COMPILED_BYTES_MAX: usize = 64 << 20;

/// The steps that the Avro and Protobuf payloads of one request have left.
///
/// Each payload adds steps by its size and its schema. The initial ones are for items that take no bytes.
pub struct Steps(usize);

impl Default for Steps {
    fn default() -> Self {
        Self(1 << 20)
    }
}

impl Steps {
    const PER_BYTE: usize = 64;

    /// `width` is the number of the schema's fields that one byte can stand for.
    pub(crate) fn grant(&mut self, bytes: usize, width: usize) -> Walk {
        self.0 = self.0.saturating_add((bytes + 1).saturating_mul(Self::PER_BYTE + width));
        Walk { depth: 0, depth_max: PAYLOAD_DEPTH_MAX, steps: 0, steps_max: self.0 }
    }

    pub(crate) const fn charge(&mut self, walk: &Walk) {
        self.0 = self.0.saturating_sub(walk.steps);
    }
}

/// The budget of a recursion.
pub(crate) struct Walk {
    depth: usize,
    depth_max: usize,
    steps: usize,
    steps_max: usize,
}

impl Walk {
    pub(crate) const fn of_schema() -> Self {
        Self { depth: 0, depth_max: SCHEMA_DEPTH_MAX, steps: 0, steps_max: SCHEMA_STEPS_MAX }
    }

    pub(crate) const fn spend(&mut self, steps: usize) -> Result<()> {
        self.steps += steps;
        if self.steps > self.steps_max { Err(Error::TooComplex(self.steps_max)) } else { Ok(()) }
    }

    pub(crate) const fn enter(&mut self) -> Result<()> {
        self.depth += 1;
        if self.depth > self.depth_max { Err(Error::TooDeep(self.depth_max)) } else { self.spend(1) }
    }

    pub(crate) const fn leave(&mut self) {
        self.depth -= 1;
    }
}

/// The memory that a decoded payload may take, by estimate. Names and defaults can make it a million times larger.
#[derive(Clone, Copy, Debug)]
pub struct DecodeBudget(pub usize);

impl DecodeBudget {
    pub const UNLIMITED: Self = Self(usize::MAX);
    /// For one value in a tree of JSON, for each byte of JSON's text, and for each byte of a Protobuf message.
    pub(crate) const VALUE_BYTES: usize = 128;
    pub(crate) const TEXT_FACTOR: usize = 32;
    pub(crate) const MESSAGE_FACTOR: usize = 128;

    pub(crate) fn take(&mut self, bytes: usize) -> Result<()> {
        self.0 = self.0.checked_sub(bytes).ok_or(Error::TooLarge)?;
        Ok(())
    }
}
