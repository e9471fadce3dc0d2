//! The changes of type in a copy. A type may get another name, but two kinds of event must not become one.

use std::collections::HashMap;

use crate::error::misfit;
use crate::origin::unqualified;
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
            Parsed::Json(schema) => Some(schema.type_name().to_owned()),
        };
        let Some((before, after)) = origin.kind().zip(after) else { return Ok(None) };

        match self.0.get(&after) {
            Some(earlier) if earlier == before => Ok(None),
            Some(earlier) => {
                Err(misfit!("both {} and {} would become {}", in_words(earlier), in_words(before), in_words(&after)))
            }
            None => {
                let have_names = !before.is_empty() && !after.is_empty();
                let is_renamed = have_names && ![after.as_str(), unqualified(&after)].contains(&before);
                let remark = is_renamed.then(|| format!("the type {before} becomes {after}"));
                self.0.insert(after, before.to_owned());
                Ok(remark)
            }
        }
    }
}

/// JSON Schemas without a name count as one type, because nothing tells them from the versions of one schema.
const fn in_words(name: &str) -> &str {
    if name.is_empty() { "a document without a title" } else { name }
}
