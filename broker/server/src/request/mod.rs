//! One request as its handler sees it: its client, rights, quota and memory, and its answer.

pub mod acl;
mod allowance;
mod answer;
mod apart;
mod audit;
mod memory;
mod meter;
mod payment;
mod records;

use std::any::type_name;
use std::rc::Rc;

use bytes::Bytes;
use thalweg_protocol::header::TAGGED_FIELDS_MAX;
use thalweg_protocol::request::{CheckedBody, GuardError};
use thalweg_protocol::{DecodeError, Encodable, ErrorCode, ErrorCodes, HeaderVersion, StrBytes};
use thalweg_raft_types::GroupId;

pub use self::allowance::{Allowance, OverBudget};
pub use self::answer::{Answer, Pending, Starting, encode, encode_small};
pub use self::apart::View;
pub use self::memory::RequestMemory;
pub(crate) use self::memory::{LargeShares, ResponseMemory};
pub use self::meter::Meter;
pub(crate) use self::records::{PartitionShare, ResponseRecords};
use crate::clients::Client;
use crate::cores::Core;
use crate::timeline::Timeline;

/// The client, header fields and resources of one request.
#[derive(Clone)]
pub struct Context {
    pub core: Core,
    pub client: Rc<Client>,
    pub version: i16,
    pub correlation_id: i32,
    pub client_id: Option<StrBytes>,
    /// Present if a quota applies to the client.
    pub meter: Option<Rc<Meter>>,
    /// The memory that the request holds until its response.
    pub memory: Rc<RequestMemory>,
    pub timeline: Rc<Timeline>,
}

impl Context {
    /// Counts a response's error codes, and encodes it.
    pub fn respond<Response: Encodable + HeaderVersion + ErrorCodes>(&self, response: &Response) -> Answer {
        self.note_errors(response);
        encode(self.correlation_id, self.version, response)
    }

    pub fn note_errors(&self, response: &dyn ErrorCodes) {
        response.for_each_error(&mut |code| {
            self.note_error(ErrorCode::from_code(code).unwrap_or(ErrorCode::UnknownServerError));
        });
    }

    /// Counts records of a partition in the client's account.
    pub(crate) fn account_read(&self, group: GroupId, size_bytes: usize) {
        if let Some(client) = self.client.accounted_name() {
            self.core.clients.tallies.note_read(client, group, size_bytes);
        }
    }

    /// Counts an error in metrics. Ignores [`ErrorCode::None`].
    pub fn note_error(&self, error: ErrorCode) {
        self.timeline.note_errors(&self.core.recorder, error, 1);
    }
}

/// Decodes a request without arrays. It needs no budget, so a client that has not logged in gets none.
pub fn decode_flat<Request: thalweg_protocol::Request>(context: &Context, body: Bytes) -> Result<Request, Answer> {
    let unreadable = |error| refuse_unreadable(context, type_name::<Request>(), error);
    let body = CheckedBody::<Request>::new(body, context.version).map_err(unreadable)?;
    if body.elements() > TAGGED_FIELDS_MAX {
        let source = GuardError::TooManyElements { limit: TAGGED_FIELDS_MAX };
        return Err(unreadable(DecodeError::Shape { api_key: Request::KEY, version: context.version, source }));
    }
    body.decode().map_err(unreadable)
}

#[cold]
#[inline(never)]
fn refuse_unreadable(context: &Context, type_path: &str, error: DecodeError) -> Answer {
    let name = type_path.rsplit("::").next().unwrap_or_default();
    context.note_error(ErrorCode::InvalidRequest);
    Answer::Close(format!("unreadable {name} of version {}: {error}", context.version))
}
