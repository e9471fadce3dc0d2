//! Messages that are newer than the message crate's. `kafka/version.txt` names their Kafka release.
//!
//! A message with an added version replaces the crate's type, and has the same field names. `schema/generate.py` writes
//! the tables, `macros` expands them, and `codec` encodes their values.

mod api_key;
mod codec;
mod generated;
mod macros;
#[cfg(feature = "recode")]
mod recode;
#[cfg(test)]
mod tests;

pub use generated::messages;
