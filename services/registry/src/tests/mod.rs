//! Tests of the parts without I/O, on a log in memory.

#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

mod associations;
mod damage;
mod growth;
mod records;
mod rules;
mod simulation;

use std::collections::BTreeMap;

use serde_json::{Value, json};
use thalweg_model::security::acl::Rights;

use crate::api::{self, Outcome, Request, Response, Setting};
use crate::model::{Encoded, State};

const NOW_MS: i64 = 1_000;

fn decide(state: &State, line: &str, body: &Value, state_bytes_max: usize) -> Outcome {
    let (method, target) = line.split_once(' ').unwrap();
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let (decoders, rights) = (thalweg_decoder::Pool::in_this_process(), Rights::default());
    let setting = Setting {
        decoders: &decoders,
        rights: &rights,
        spaces: &thalweg_model::metadata::Spaces::default(),
        cluster_id: "c",
        commit: "unknown",
        now_ms: NOW_MS,
        state_bytes_max,
        id_gap: None,
        visits: api::Visits::at_most(usize::MAX),
    };
    let outcome = Request::new(method, path, query).and_then(|mut request| {
        request.body = body.to_string().into();
        api::answer(&request, state, &setting)
    });
    outcome.unwrap_or_else(|error| Outcome {
        response: Response::from(&error),
        change: api::Change::default(),
        is_lasting: false,
    })
}

fn json_of(response: &Response) -> Value {
    serde_json::from_slice(&response.body).unwrap_or_default()
}

fn replay<'a>(records: impl IntoIterator<Item = &'a Encoded>) -> State {
    let mut state = State::default();
    records.into_iter().for_each(|it| state.read(&it.key, it.value.as_deref(), NOW_MS, 0).unwrap());
    state
}

/// The last record of each key, without the tombstones.
fn compacted(log: &[Encoded]) -> impl Iterator<Item = &Encoded> {
    let last: BTreeMap<_, _> = log.iter().enumerate().map(|(offset, record)| (&record.key, offset)).collect();
    log.iter().enumerate().filter(move |(offset, it)| last[&it.key] == *offset && it.value.is_some()).map(|(_, it)| it)
}

/// One node with its log.
#[derive(Default)]
struct Registry {
    log: Vec<Encoded>,
    state: State,
    bytes_max: Option<usize>,
}

impl Registry {
    fn append(&mut self, record: Encoded) {
        self.state.read(&record.key, record.value.as_deref(), NOW_MS, 0).unwrap();
        self.log.push(record);
    }

    fn mirror(&mut self, key: &str, value: Value) {
        self.append(Encoded { key: key.into(), value: Some(value.to_string().into()) });
    }

    fn ask(&mut self, line: &str, body: Value) -> Value {
        let outcome = decide(&self.state, line, &body, self.bytes_max.unwrap_or(usize::MAX));
        outcome.change.records.into_iter().for_each(|record| self.append(record));
        json_of(&outcome.response)
    }

    #[track_caller]
    fn ok(&mut self, line: &str, body: Value) -> Value {
        let answer = self.ask(line, body);
        assert!(answer.get("error_code").is_none(), "{line}: {answer}");
        answer
    }

    #[track_caller]
    fn get(&mut self, target: &str) -> Value {
        self.ok(&format!("GET {target}"), Value::Null)
    }

    #[track_caller]
    fn delete(&mut self, target: &str) -> Value {
        self.ok(&format!("DELETE {target}"), Value::Null)
    }

    #[track_caller]
    fn refuses(&mut self, code: u16, line: &str, body: Value) {
        let (before, answer) = (self.log.len(), self.ask(line, body));
        assert_eq!((&answer["error_code"], self.log.len()), (&json!(code), before), "{line}: {answer}");
    }

    #[track_caller]
    fn register(&mut self, subject: &str, body: Value) -> Value {
        self.ok(&format!("POST /subjects/{subject}/versions"), body)
    }

    fn compact_and_restart(&mut self) {
        self.state = replay(compacted(&self.log));
    }
}

/// A request with an Avro record. All sizes are compatible with each other.
fn sized(size: usize) -> Value {
    let fields: Vec<_> = (0..size).map(|n| json!({ "name": format!("f{n}"), "type": "int", "default": 0 })).collect();
    json!({ "schema": json!({ "type": "record", "name": "R", "fields": fields }).to_string() })
}

/// A request with a schema that holds the record of [`sized`].
fn referring(subject: &str, version: i32) -> Value {
    let schema = json!({ "type": "record", "name": "Outer", "fields": [{ "name": "r", "type": "R" }] });
    json!({ "schema": schema.to_string(), "references": [{ "name": "R", "subject": subject, "version": version }] })
}

fn with(mut body: Value, more: Value) -> Value {
    body.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    body
}
