//! The registry's schemas, with the caller's rights, and the decoders that use them.

use std::cell::RefCell;
use std::collections::HashMap;
use std::net::IpAddr;
use std::rc::Rc;
use std::time::{Duration, Instant};

use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::json;
use thalweg_decoder::{Job, SchemaSource, Serial};
use thalweg_model::security::Principal;
use thalweg_schema::Format;
use thalweg_schema::wire::SchemaKey;
use thalweg_service::schemas::{self, Refusal};
use thalweg_service::workers::Workers;
use thalweg_service::{Broker, Caller};

use super::jobs::{Encode, NameRecord, Payload};
use crate::error::{Code, Error, Result};
use crate::http::escaped;

/// Clients send a schema's text with each request. A deleted schema stays in use for this long.
const REMEMBERED_FOR: Duration = Duration::from_secs(2);
const REMEMBERED_MAX: usize = 128;
const REMEMBERED_TEXT_BYTES_MAX: usize = 64 << 10;
const NULL_REFUSAL: &str =
    "It is null or missing, which its schema does not allow. To store null, give no schema for it.";

/// A request's way to name a schema.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Choice {
    /// It is registered, unless the subject has it.
    Text(Format, String),
    Id(i32),
    Version(i32),
    Latest,
}

pub(crate) struct Chosen {
    pub(crate) subject: String,
    pub(crate) id: i32,
    /// `None` for the id of another subject.
    pub(crate) version: Option<i32>,
    pub(crate) source: SchemaSource,
    at: Instant,
}

#[derive(PartialEq, Eq, Hash)]
struct SchemaQuery {
    user: Principal,
    address: IpAddr,
    subject: String,
    choice: Choice,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Registered {
    subject: String,
    id: i32,
    version: Option<i32>,
}

pub(crate) struct Schemas {
    broker: Broker,
    /// Each waits for one decoder.
    workers: Workers,
    recent: RefCell<HashMap<SchemaQuery, Rc<Chosen>>>,
}

impl Schemas {
    pub(crate) fn new(broker: Broker) -> Self {
        Self { workers: Workers::new(broker.host().decoders().proxy.size()), broker, recent: RefCell::default() }
    }

    pub(crate) async fn choose(&self, caller: &Caller, subject: String, choice: Choice) -> Result<Rc<Chosen>> {
        let question = SchemaQuery { user: caller.principal.clone(), address: caller.address.ip(), subject, choice };
        if let Some(known) = self.recent.borrow().get(&question).filter(|known| known.at.elapsed() < REMEMBERED_FOR) {
            return Ok(Rc::clone(known));
        }

        let Registered { id, version, .. } = self.look_up(caller, &question).await?;
        let source = self.source(caller, SchemaKey::Id(id), &question.subject).await?;
        let chosen = Rc::new(Chosen { subject: question.subject.clone(), id, version, source, at: Instant::now() });
        self.remember(question, &chosen);
        Ok(chosen)
    }

    fn remember(&self, question: SchemaQuery, chosen: &Rc<Chosen>) {
        let is_suitable = match &question.choice {
            Choice::Text(_, text) => text.len() <= REMEMBERED_TEXT_BYTES_MAX,
            Choice::Id(_) | Choice::Version(_) => true,
            Choice::Latest => false,
        };
        let mut recent = self.recent.borrow_mut();
        recent.retain(|_, known| known.at.elapsed() < REMEMBERED_FOR);
        if is_suitable && recent.len() < REMEMBERED_MAX {
            recent.insert(question, Rc::clone(chosen));
        }
    }

    async fn look_up(&self, caller: &Caller, SchemaQuery { subject, choice, .. }: &SchemaQuery) -> Result<Registered> {
        let versions = format!("subjects/{}/versions", escaped(subject));
        match choice {
            Choice::Text(format, text) => {
                let body = json!({"schemaType": format.name(), "schema": text});
                self.ask(caller, "POST", &versions, body.to_string()).await
            }
            Choice::Version(number) => self.ask(caller, "GET", &format!("{versions}/{number}"), String::new()).await,
            Choice::Latest => self.ask(caller, "GET", &format!("{versions}/latest"), String::new()).await,
            Choice::Id(id) => {
                let uses: Vec<Registered> =
                    self.ask(caller, "GET", &format!("schemas/ids/{id}/versions"), String::new()).await?;
                Ok(Registered {
                    id: *id,
                    ..uses.into_iter().find(|found| found.subject == *subject).unwrap_or_default()
                })
            }
        }
    }

    async fn ask<T: DeserializeOwned>(&self, caller: &Caller, method: &str, target: &str, body: String) -> Result<T> {
        let answer = self.registry()?.request(caller.clone(), method, target, body.into_bytes()).await?;
        serde_json::from_slice(&answer).map_err(|error| Code::Failed.because(error))
    }

    /// `subject` picks the context. The schema need not be registered under it.
    pub(crate) async fn source(&self, caller: &Caller, key: SchemaKey, subject: &str) -> Result<SchemaSource> {
        let registry = self.registry()?;
        match registry.schema(caller.clone(), key, subject).await {
            Err(Refusal { status: 404, .. }) => Ok(registry.schema(caller.clone(), key, "").await?),
            found => Ok(found?),
        }
    }

    fn registry(&self) -> Result<&dyn schemas::Schemas> {
        self.broker.host().schemas().ok_or_else(|| Code::Unavailable.because("This node is starting."))
    }

    pub(crate) async fn record_name(&self, caller: &Caller, choice: &Choice) -> Result<String> {
        let source = match choice {
            Choice::Text(format, text) => SchemaSource {
                serial: Serial::next(),
                format: *format,
                text: text.as_str().into(),
                imports: Vec::new(),
            },
            Choice::Id(id) => self.source(caller, SchemaKey::Id(*id), "").await?,
            Choice::Version(_) | Choice::Latest => {
                return Err(Code::BadRequest.because("This strategy needs `schema` or `schema_id`."));
            }
        };
        self.run(NameRecord(source), Vec::new(), Vec::new()).await?.map_err(|why| Code::InvalidSchema.because(why))
    }

    /// Replaces each JSON text with its stored bytes, and returns the outcomes in order. A missing text stays missing,
    /// but fails if its schema forbids null: as a value, it would delete its key from a compacted topic.
    pub(crate) async fn encode(&self, texts: Vec<(&Chosen, &mut Option<Vec<u8>>)>) -> Result<Vec<Result<()>>> {
        if texts.is_empty() {
            return Ok(Vec::new());
        }
        let mut sources = HashMap::new();
        let mut payloads = Vec::new();
        let mut bytes = Vec::new();
        for (chosen, text) in &texts {
            let text = text.as_deref().unwrap_or(b"null");
            sources.entry(chosen.source.serial).or_insert_with(|| chosen.source.clone());
            payloads.push(Payload { schema: chosen.source.serial, key: SchemaKey::Id(chosen.id), length: text.len() });
            bytes.extend_from_slice(text);
        }

        let encoded = self.run(Encode(payloads), bytes, sources.into_values().collect()).await?;
        assert_eq!(encoded.len(), texts.len(), "no text may be stored as it is");
        let outcomes = texts.into_iter().zip(encoded).map(|((_, text), stored)| {
            match (text, stored) {
                (Some(text), Ok(stored)) => *text = stored,
                (Some(_), Err(why)) => return Err(Code::BadRequest.because(why)),
                (None, Ok(_)) => {}
                (None, Err(_)) => return Err(Code::BadRequest.because(NULL_REFUSAL)),
            }
            Ok(())
        });
        Ok(outcomes.collect())
    }

    pub(crate) async fn run<J: Job<Output: Send> + Send + 'static>(
        &self,
        job: J,
        bytes: Vec<u8>,
        sources: Vec<SchemaSource>,
    ) -> Result<J::Output> {
        let pool = self.broker.host().decoders().proxy.clone();
        self.workers.run(move || pool.run(&job, &bytes, &sources)).await.map_err(|failure| {
            let code = if failure.is_passing() { Code::Unavailable } else { Code::BadRequest };
            code.because(format_args!("The data was not converted: {failure}"))
        })
    }
}

impl From<Refusal> for Error {
    fn from(Refusal { status, message }: Refusal) -> Self {
        let code = match status {
            403 => Code::Denied,
            422 => Code::InvalidSchema,
            500.. => Code::Unavailable,
            _ => Code::SchemaRefused,
        };
        code.because(message)
    }
}
