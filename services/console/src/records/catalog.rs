//! The schemas that one request has looked up, with its visitor's rights. A decoder sees no others.

use std::collections::HashMap;

use serde::{Deserialize, Serialize};
use thalweg_decoder::{SchemaSource, Serial};
use thalweg_schema::wire::{SchemaKey, Side, is_key_subject};
use thalweg_service::Caller;
use thalweg_service::schemas::{Refusal, Schemas};

/// Binary keys can look like any number of ids, and each unknown one is a request.
const MISSES_MAX: usize = 64;
/// For the records of one fetch.
pub(super) const SCHEMAS_MAX: usize = 1024;

/// The part of a record in which an id was found.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(super) struct IdOrigin {
    pub(super) side: Side,
    /// It counts only if its schema is one for this topic's keys.
    pub(super) may_be_integer: bool,
}

pub(super) type Wanted = (IdOrigin, SchemaKey);

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum Found {
    Schema(Serial),
    /// Also if the visitor may not see it.
    Unknown,
    Failed(String),
}

#[derive(Clone, Default, Serialize, Deserialize)]
pub(super) struct Catalog {
    found: HashMap<Wanted, Found>,
    /// The answer for all further ids of one origin.
    closed: HashMap<IdOrigin, Found>,
    #[serde(skip)]
    pub(super) sources: Vec<SchemaSource>,
}

impl Catalog {
    pub(super) fn get(&self, wanted: &Wanted) -> Option<&Found> {
        self.found.get(wanted).or_else(|| self.closed.get(&wanted.0))
    }

    /// Makes room for the schemas of another fetch.
    pub(super) fn thin_out(&mut self) {
        if self.sources.len() > SCHEMAS_MAX / 4 {
            *self = Self::default();
        }
    }

    /// Afterwards [`Self::get`] has an answer.
    pub(super) async fn look_up(&mut self, registry: &dyn Schemas, caller: &Caller, topic: &str, wanted: Wanted) {
        if self.get(&wanted).is_some() {
            return;
        }
        let (origin, _) = wanted;
        match find(registry, caller, topic, wanted).await {
            Ok(Some(source)) => self.add(wanted, source),
            // A registry that fails takes seconds to say so.
            Err(Refusal { status: 500.., message }) => drop(self.closed.insert(origin, Found::Failed(message))),
            Err(Refusal { status: 422, message }) => self.add_miss(wanted, Found::Failed(message)),
            Ok(None) | Err(_) => self.add_miss(wanted, Found::Unknown),
        }
    }

    pub(super) fn add(&mut self, wanted: Wanted, source: SchemaSource) {
        self.found.insert(wanted, Found::Schema(source.serial));
        self.sources.push(source);
        if self.sources.len() >= SCHEMAS_MAX {
            self.closed.insert(wanted.0, Found::Failed("The records around it have too many schemas.".to_owned()));
        }
    }

    fn add_miss(&mut self, wanted: Wanted, miss: Found) {
        let (origin, _) = wanted;
        self.found.insert(wanted, miss);
        let misses =
            self.found.iter().filter(|((other, _), found)| *other == origin && !matches!(found, Found::Schema(_)));
        if misses.count() >= MISSES_MAX {
            self.closed.insert(origin, Found::Unknown);
        }
    }
}

async fn find(
    registry: &dyn Schemas,
    caller: &Caller,
    topic: &str,
    wanted: Wanted,
) -> Result<Option<SchemaSource>, Refusal> {
    let (origin, key) = wanted;
    let subject = format!("{topic}-{}", origin.side);
    let source = registry.schema(caller.clone(), key, &subject).await?;
    let (true, SchemaKey::Id(id)) = (origin.may_be_integer, key) else { return Ok(Some(source)) };

    let target = format!("schemas/ids/{id}/subjects?deleted=true&subject={subject}");
    let listed = registry.request(caller.clone(), "GET", &target, Vec::new()).await?;
    let subjects: Vec<String> = serde_json::from_slice(&listed).unwrap_or_default();
    Ok(subjects.iter().any(|subject| is_key_subject(subject, topic)).then_some(source))
}
