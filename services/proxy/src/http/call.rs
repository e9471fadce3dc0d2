//! An authenticated request, as its route sees it.

use std::borrow::Cow;
use std::cell::Cell;
use std::rc::Rc;
use std::str::FromStr;

use bytes::Bytes;
use hyper::body::Incoming;
use hyper::http::request::Parts;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, PercentEncode, utf8_percent_encode};
use serde::Deserialize;
use thalweg_client::driver::Client;
use thalweg_model::security::acl::{Operation, ResourceType};
use thalweg_protocol::{Quoted, unicode};
use thalweg_service::{Caller, Denial};

use super::{Reservation, Wire};
use crate::error::{Code, Result};
use crate::limits::NAME_BYTES_MAX;
use crate::routes::Parameters;
use crate::{NAME, Proxy};

pub(crate) struct Call {
    pub(crate) proxy: Rc<Proxy>,
    pub(crate) caller: Caller,
    pub(crate) head: Parts,
    pub(crate) parameters: Parameters,
    pub(crate) body: Bytes,
    /// In the place of `body`: records that are handled as they arrive.
    pub(crate) stream: Cell<Option<Incoming>>,
    /// `None` if another node has relayed the request.
    pub(crate) wire: Option<Wire>,
}

impl Call {
    /// A parameter of the path, if this route has it.
    pub(crate) fn given(&self, name: &str) -> Option<&str> {
        self.parameters.iter().find(|(other, _)| *other == name).map(|(_, value)| value.as_str())
    }

    pub(crate) fn named(&self, name: &str) -> &str {
        self.given(name).unwrap_or_default()
    }

    /// Whether the path has this value for a parameter, or lacks the parameter.
    pub(crate) fn selects(&self, name: &str, value: impl ToString) -> bool {
        self.given(name).is_none_or(|given| given == value.to_string())
    }

    /// A partition or a broker in the path, if this route has it.
    pub(crate) fn number(&self, name: &str) -> Result<Option<i32>> {
        let parse =
            |text: &str| text.parse().map_err(|_| Code::NotFound.because(format_args!("There is no {name} {text}.")));
        self.given(name).map(parse).transpose()
    }

    pub(crate) fn query_values(&self, name: &str) -> impl Iterator<Item = Cow<'_, str>> {
        let pairs = form_urlencoded::parse(self.head.uri.query().unwrap_or_default().as_bytes());
        pairs.filter(move |(key, _)| key == name).map(|(_, value)| value)
    }

    pub(crate) fn query<T: FromStr>(&self, name: &str) -> Result<Option<T>> {
        let Some(text) = self.query_values(name).next() else { return Ok(None) };
        text.parse().map(Some).map_err(|_| {
            Code::BadRequest.because(format_args!("{name}={} is not valid: see /openapi.json.", Quoted(&text)))
        })
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.head.headers.get(name)?.to_str().ok()
    }

    /// In v2, an empty body counts as an empty object.
    pub(crate) fn json<'a, T: Deserialize<'a>>(&'a self) -> Result<T> {
        match self.text()?.trim() {
            "" | "null" if self.given("cluster").is_some() => {
                Err(Code::InvalidPayload.because("The request has no body."))
            }
            "" | "null" => Ok(serde_json::from_str("{}")?),
            text => Ok(serde_json::from_str(text)?),
        }
    }

    pub(crate) fn text(&self) -> Result<&str> {
        match unicode::decode(&self.body) {
            Ok(Cow::Borrowed(text)) => Ok(text),
            _ => Err(Code::BadRequest.because("The body is not UTF-8.")),
        }
    }

    pub(crate) fn wire(&self) -> &Wire {
        self.wire.as_ref().expect("only the routes of an instance are relayed, and they need no connection")
    }

    /// Room for the response, or for its beginning.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<Reservation> {
        let mut room = Reservation::new(&self.proxy.responses);
        room.grow_to(bytes).await?;
        Ok(room)
    }

    /// A client with the caller's rights and quotas.
    pub(crate) fn client(&self) -> Client {
        self.proxy.broker.client(NAME, self.caller.clone())
    }

    /// A refusal enters the audit log.
    pub(crate) fn require(&self, operation: Operation, resource: ResourceType, name: &str) -> Result<()> {
        let broker = &self.proxy.broker;
        if broker.rights(&self.caller).allow(operation, resource, name) {
            return Ok(());
        }
        broker.host().note_denial(NAME, &self.caller, &Denial { operation, resource, name: name.to_owned() });
        Err(Code::Denied
            .because(format_args!("{} needs the right {operation:?} on {resource:?} {name}.", self.caller.principal)))
    }

    /// A stream or a waiting poll must end with its password or its token. The result is cached until the metadata changes.
    pub(crate) async fn check_login(&self) -> Result<()> {
        self.proxy.logins.authenticate(&self.head.headers, &self.caller).await?;
        Ok(())
    }

    /// The start of this proxy's URLs, as the client has reached it.
    pub(crate) fn base_url(&self) -> String {
        let forwarded = |name| self.header(name)?.split(',').next().filter(|text| text.len() <= NAME_BYTES_MAX);
        let scheme = forwarded("x-forwarded-proto").unwrap_or_else(|| crate::scheme(&self.proxy.broker));
        let host = forwarded("x-forwarded-host").or_else(|| forwarded("host")).unwrap_or("localhost");
        let prefix = forwarded("x-forwarded-prefix").unwrap_or_default().trim_end_matches('/');
        format!("{scheme}://{host}{prefix}")
    }
}

/// For a part of a path or of a query.
pub(crate) fn escaped(text: &str) -> PercentEncode<'_> {
    const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'*');
    utf8_percent_encode(text, RESERVED)
}
