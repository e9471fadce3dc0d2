//! Confluent's REST API, without I/O: a request and a state give a response and records.
//!
//! **Invariant:** the records of one request are appended as one batch, directly after the state that they were derived
//! from, or not at all.

mod access;
mod associations;
mod compatibility;
mod delete;
mod lookup;
mod read;
mod register;
mod request;
mod routes;
mod settings;
mod view;

use std::borrow::Cow;
use std::cell::RefCell;
use std::collections::HashMap;

use thalweg_decoder::{Pool, SchemaSource};
use thalweg_model::metadata::Spaces;
use thalweg_model::security::acl::Rights;

pub(crate) use self::access::Visits;
pub(crate) use self::request::Request;
pub(crate) use self::routes::Class;
#[cfg(test)]
pub(crate) use self::routes::ROUTES;
pub(crate) use self::view::Response;
use crate::error::{Result, refuse};
use crate::limits::CHANGE_BYTES_MAX;
use crate::model::{Encoded, IdGap, Record, State, Version, VersionKey};
use crate::sources;

/// All that a request depends on besides the state.
pub(crate) struct Setting<'a> {
    pub(crate) decoders: &'a Pool,
    pub(crate) rights: &'a Rights,
    pub(crate) spaces: &'a Spaces,
    pub(crate) cluster_id: &'a str,
    pub(crate) commit: &'a str,
    pub(crate) now_ms: i64,
    pub(crate) state_bytes_max: usize,
    /// Present if the state ends at a fork.
    pub(crate) id_gap: Option<IdGap>,
    pub(crate) visits: Visits,
}

pub(crate) struct Outcome {
    pub(crate) response: Response,
    pub(crate) change: Change,
    /// Only a delete can change the response.
    pub(crate) is_lasting: bool,
}

#[derive(Default)]
pub(crate) struct Change {
    pub(crate) records: Vec<Encoded>,
    /// The size of the records.
    pub(crate) size_bytes: usize,
    /// A version is deleted, softly or for good.
    pub(crate) deletes: bool,
    /// For the audit log.
    pub(crate) details: Vec<(&'static str, String)>,
}

/// A request in progress. Its state includes its own writes.
struct Call<'a> {
    request: &'a Request,
    setting: &'a Setting<'a>,
    state: Cow<'a, State>,
    /// The sum of the state's growths. Deletes do not lower it, because the response may hold what they remove.
    grown_bytes: usize,
    /// Whether the user may read these versions of hidden subjects. The request's own writes give it no further rights.
    readable: RefCell<HashMap<VersionKey, bool>>,
    change: Change,
    is_lasting: bool,
}

pub(crate) fn answer(request: &Request, state: &State, setting: &Setting<'_>) -> Result<Outcome> {
    let mut call = Call::new(request, state, setting);
    let mut response = (request.route.handler)(&mut call)?;
    if let Some(gap) = setting.id_gap
        && !call.change.records.is_empty()
    {
        // The first change also stores the gap, and is decided again after it.
        call = Call::new(request, state, setting);
        call.write(Record::HighestIds(state.highest_ids_after(gap)));
        response = (request.route.handler)(&mut call)?;
    }
    if call.change.deletes {
        let ids = call.state.unused_highest_ids();
        if !ids.is_empty() {
            call.write(Record::HighestIds(ids));
        }
    }
    if call.state.size_bytes() > state.size_bytes().max(setting.state_bytes_max) {
        refuse!(
            NotPermitted,
            "The registry is full: delete subjects permanently, or raise thalweg.registry.memory.bytes."
        );
    }
    Ok(Outcome { response, change: call.change, is_lasting: call.is_lasting })
}

/// The schema of a request by id or GUID.
pub(crate) fn source(request: &Request, state: &State, setting: &Setting<'_>) -> Result<SchemaSource> {
    let call = Call::new(request, state, setting);
    let (subject, version) = call.find_by_key()?;
    sources::stored(state, subject, &version.definition)
}

impl<'a> Call<'a> {
    fn new(request: &'a Request, state: &'a State, setting: &'a Setting<'a>) -> Self {
        Self {
            request,
            setting,
            state: Cow::Borrowed(state),
            grown_bytes: 0,
            readable: RefCell::default(),
            change: Change::default(),
            is_lasting: false,
        }
    }

    fn write(&mut self, record: Record) {
        self.change.deletes |= matches!(
            record,
            Record::HardDelete(_) | Record::DeleteSubject(_) | Record::Version(_, Version { is_deleted: true, .. })
        );
        for encoded in self.state.encode(&record) {
            self.change.size_bytes += encoded.key.len() + encoded.value.as_ref().map_or(0, Vec::len);
            self.change.records.push(encoded);
        }
        let before_bytes = self.state.size_bytes();
        self.state.to_mut().apply(record);
        self.grown_bytes += self.state.size_bytes().saturating_sub(before_bytes);
    }

    /// Writes records whose number the state decides, and not the request.
    fn write_all(&mut self, records: impl IntoIterator<Item = Record>) -> Result<()> {
        for record in records {
            if self.change.size_bytes > CHANGE_BYTES_MAX {
                let limit_mib = CHANGE_BYTES_MAX >> 20;
                refuse!(SchemaTooLarge, "The request's records exceed {limit_mib} MiB: delete fewer items at a time.");
            }
            self.write(record);
        }
        Ok(())
    }

    fn note(&mut self, name: &'static str, value: impl ToString) {
        self.change.details.push((name, value.to_string()));
    }

    /// Runs a part of a request. If it fails, or `keeps` is false, its writes are undone.
    fn attempt<T>(&mut self, keeps: bool, part: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let (state, records, details) = (self.state.clone(), self.change.records.len(), self.change.details.len());
        let deletes = self.change.deletes;
        let size_bytes = self.change.size_bytes;
        let result = part(self);
        if !keeps || result.is_err() {
            (self.state, self.change.deletes) = (state, deletes);
            self.change.size_bytes = size_bytes;
            self.change.records.truncate(records);
            self.change.details.truncate(details);
        }
        result
    }
}
