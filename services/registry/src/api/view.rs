//! Responses, and the JSON of a version.

use std::borrow::Cow;
use std::io;
use std::rc::Rc;

use serde::Serialize;
use uuid::Uuid;

use super::Call;
use crate::error::{Code, Error, Result};
use crate::jobs::Reformat;
use crate::limits::RESPONSE_BYTES_MAX;
use crate::model::{Association, Contract, Reference, Subject, Version};
use crate::sources;

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: Vec<u8>,
}

impl Response {
    pub(super) const NO_CONTENT: Self = Self { status: 204, body: Vec::new() };

    pub(super) fn json(value: &impl Serialize) -> Result<Self> {
        let mut body = Limited(Vec::with_capacity(2048));
        let too_large = |_| {
            let mib = RESPONSE_BYTES_MAX >> 20;
            Code::BadRequest.because(format_args!("The response exceeds {mib} MiB: page it with offset and limit."))
        };
        serde_json::to_writer(&mut body, value).map_err(too_large)?;
        Ok(Self { status: 200, body: body.0 })
    }

    /// A schema's text, which is not quoted.
    pub(super) fn text(text: &str) -> Self {
        Self { status: 200, body: text.into() }
    }
}

impl From<&Error> for Response {
    fn from(error: &Error) -> Self {
        Self { status: error.code.status(), body: serde_json::to_vec(error).unwrap_or_default() }
    }
}

struct Limited(Vec<u8>);

impl io::Write for Limited {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.0.len() + bytes.len() > RESPONSE_BYTES_MAX {
            return Err(io::ErrorKind::OutOfMemory.into());
        }
        self.0.extend_from_slice(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Each route leaves out some members.
#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct View<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) subject: Option<&'a Subject>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) version: Option<i32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) id: Option<i32>,
    guid: Uuid,
    schema_type: &'static str,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    references: Cow<'a, [Reference]>,
    #[serde(flatten)]
    contract: &'a Contract,
    pub(super) schema: Cow<'a, str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) max_id: Option<i32>,
    ts: i64,
    deleted: bool,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    pub(super) aliases: &'a [&'a Subject],
    /// All versions of a subject share the list.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) associations: Option<Rc<[&'a Association]>>,
}

impl<'a> View<'a> {
    pub(super) fn of(subject: &'a Subject, version: &'a Version) -> Self {
        let definition = &version.definition;
        Self {
            subject: Some(subject),
            version: Some(version.number),
            id: Some(version.id),
            guid: definition.guid,
            schema_type: definition.format.name(),
            references: Cow::Borrowed(&definition.references),
            contract: &definition.contract,
            schema: Cow::Borrowed(&definition.text),
            max_id: None,
            ts: version.written_ms,
            deleted: version.is_deleted,
            aliases: &[],
            associations: None,
        }
    }
}

impl Call<'_> {
    /// A version under the request's `format` and `referenceFormat`.
    pub(super) fn view<'v>(&self, subject: &'v Subject, version: &'v Version) -> Result<View<'v>> {
        let mut view = View::of(subject, version);
        if let Some(format) = self.request.format() {
            let source = sources::stored(&self.state, subject, &version.definition)?;
            let job = Reformat { schema: source.serial, format: format.to_owned() };
            view.schema = self.setting.decoders.run(&job, &[], &[source])??.into();
        }
        if self.request.value("referenceFormat") == Some("qualified") {
            for reference in view.references.to_mut() {
                reference.subject = subject.sibling(&reference.subject).to_string();
            }
        }
        Ok(view)
    }
}
