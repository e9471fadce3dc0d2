//! A value with a schema's fields.

use base64::prelude::{BASE64_STANDARD, Engine as _};

use super::{Avro, Kind, Logical, TypeId};
use crate::json::{Json, Members};
use crate::sample::{Sampler, TEXT};

const FIXED_BYTES_MAX: usize = 256;
const NIL_UUID: &str = "00000000-0000-0000-0000-000000000000";

impl Avro {
    pub(crate) fn sample(&self) -> Option<Json> {
        self.sample_of(self.root, &mut Sampler::default())
    }

    fn sample_of(&self, id: TypeId, sampler: &mut Sampler<TypeId>) -> Option<Json> {
        let logical = self[id].logical;
        sampler.within(id, |sampler| match &self[id].kind {
            _ if matches!(logical, Some(Logical::Decimal { .. })) => Some(0.into()),
            Kind::Null | Kind::Pending => Some(Json::Null),
            Kind::Boolean => Some(false.into()),
            Kind::Int | Kind::Long => {
                Some(logical.and_then(|time| time.show(0)).map_or_else(|| 0.into(), Json::String))
            }
            Kind::Float | Kind::Double => Some(Json::from_double(0.0)),
            Kind::String => Some(if logical.is_some() { NIL_UUID } else { TEXT }.into()),
            Kind::Bytes => Some("".into()),
            Kind::Fixed(size) => (*size <= FIXED_BYTES_MAX).then(|| BASE64_STANDARD.encode(vec![0; *size]).into()),
            Kind::Enum { symbols, .. } => symbols.first().cloned().map(Json::String),
            Kind::Array(item) => Some(self.sample_of(*item, sampler).into_iter().collect()),
            Kind::Map(value) => Some(Json::object(self.sample_of(*value, sampler).map(|value| ("key", value)))),
            Kind::Union(branches) => {
                let filled = self.filled(branches).find_map(|branch| self.sample_of(branch, sampler));
                filled.or_else(|| (self.filled(branches).count() < branches.len()).then_some(Json::Null))
            }
            Kind::Record { fields, .. } => {
                let members =
                    fields.iter().map(|(name, field)| Some((name.clone(), self.sample_of(field.kind, sampler)?)));
                members.collect::<Option<Members>>().map(Json::Object)
            }
        })
    }
}
