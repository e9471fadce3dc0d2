//! The changes of type in a copy. A type may get another name, but two kinds of event must not become one.

use std::collections::HashMap;

use crate::error::misfit;
use crate::{Notation, Origin, Parsed, Result, Schema};

/// For each type of the target's schema, the type that its values had. Namespaces and packages do not count.
#[derive(Default)]
pub struct Conversions(HashMap<String, String>);

impl Conversions {
    /// Returns a remark for the first value of a type that gets another name.
    pub fn admit(&mut self, notation: Notation<'_>, target: &Schema, message: Option<&str>) -> Result<Option<String>> {
        let Notation::Decoded { origin } = notation else { return Ok(None) };
        let origin: Origin = origin.parse()?;
        let after = match &target.parsed {
            Parsed::Avro(avro) => avro.record_name().map(str::to_owned),
            Parsed::Protobuf(protobuf) => {
                let path = protobuf.path_of(message.or(origin.message_in(target))).ok();
                path.and_then(|path| protobuf.message_name(path.into_iter()).ok())
            }
            Parsed::Json(_) => None,
        };
        let Some((before, after)) = origin.type_name().map(unqualified).zip(after) else { return Ok(None) };

        match self.0.get(&after) {
            Some(earlier) if earlier == before => Ok(None),
            Some(earlier) => Err(misfit!("both {earlier} and {before} would become {after}")),
            None => {
                let remark = (before != unqualified(&after)).then(|| format!("the type {before} becomes {after}"));
                self.0.insert(after, before.to_owned());
                Ok(remark)
            }
        }
    }
}

fn unqualified(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}
