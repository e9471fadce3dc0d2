//! A value with a schema's fields, for a person to edit.

use crate::json::Json;
use crate::{Parsed, Schema};

pub(crate) const TEXT: &str = "text";
const VALUES_MAX: usize = 2000;
const DEPTH_MAX: usize = 32;

impl Schema {
    /// `None` if the schema has no finite value, or only very large ones.
    pub fn sample(&self, message: Option<&str>) -> Option<Json> {
        match &self.parsed {
            Parsed::Avro(avro) => avro.sample(),
            Parsed::Protobuf(protobuf) => protobuf.sample(message),
            Parsed::Json(schema) => schema.sample(),
        }
    }
}

/// Keeps a sample finite and small.
pub(crate) struct Sampler<T> {
    /// The types around the present value.
    open: Vec<T>,
    values: usize,
}

impl<T> Default for Sampler<T> {
    fn default() -> Self {
        Self { open: Vec::new(), values: 0 }
    }
}

impl<T: PartialEq> Sampler<T> {
    /// `None` for a type within itself.
    pub(crate) fn within(&mut self, kind: T, make: impl FnOnce(&mut Self) -> Option<Json>) -> Option<Json> {
        self.values += 1;
        if self.values > VALUES_MAX || self.open.len() == DEPTH_MAX || self.open.contains(&kind) {
            return None;
        }

        self.open.push(kind);
        let sample = make(self);
        self.open.pop();
        sample
    }
}
