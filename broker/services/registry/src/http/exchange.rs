//! One request and its response: media types, and the memory of their bodies.

use std::convert::Infallible;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::{BodyExt as _, Full};
use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, StatusCode};
use thalweg_service::{Caller, Occupant, Transfer};

use super::Server;
use crate::api::{Request, Response};
use crate::error::{Code, Result, refuse};
use crate::limits::{BODY_BYTES_MAX, SMALL_BYTES};
use crate::service::Asked;

/// The preferred one comes first.
const MEDIA_TYPES: [&str; 3] =
    ["application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"];
const ANY_BYTES: &str = "application/octet-stream";
/// This much of a refused request's body is read, because many clients see no response until they have sent it all.
const DISCARDED_BYTES_MAX: usize = 64 << 20;

/// A response's body, which counts against the budget until it is sent.
struct Counted {
    body: Vec<u8>,
    _memory: Transfer,
}

impl AsRef<[u8]> for Counted {
    fn as_ref(&self) -> &[u8] {
        &self.body
    }
}

impl Server {
    pub(super) async fn exchange(
        &self,
        request: hyper::Request<Incoming>,
        peer: &Caller,
        connection: &Arc<Occupant>,
    ) -> Result<hyper::Response<Full<Bytes>>, Infallible> {
        let (head, mut body) = request.into_parts();
        let media_type = accepted(&head.headers);
        let answered = async {
            let caller = self.authenticate(&head.headers, peer).await?;
            let mut request =
                Request::new(head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default())?;
            if media_type.is_none() {
                refuse!(NotAcceptable, "Responses have the type {} or application/json.", MEDIA_TYPES[0]);
            }
            let mut memory = None;
            if matches!(head.method, Method::POST | Method::PUT) {
                check_body_type(&head.headers)?;
                let mut transfer = self.bodies.transfer(connection);
                request.body = self.receive(&mut body, &mut transfer).await?;
                memory = transfer.finish();
            }
            let response = self.service.answer(Asked { request, caller, _memory: memory }).await?;
            Ok((response.status, self.counted(response.body, connection).await?))
        };
        let answered: Result<_> = answered.await;
        let (status, content) = match answered {
            Ok(answer) => answer,
            Err(error) => {
                let Response { status, body } = Response::from(&error);
                (status, self.counted(body, connection).await.unwrap_or_else(|busy| Response::from(&busy).body.into()))
            }
        };
        discard(body).await;
        let [fine, refused, failed] = &self.service.requests;
        match status {
            ..400 => fine,
            400..500 => refused,
            500.. => failed,
        }
        .add_one();
        let mut response = hyper::Response::new(Full::new(content));
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type.unwrap_or(MEDIA_TYPES[0])));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"schema registry\""));
        }
        Ok(response)
    }

    /// Only bytes that have arrived are counted, so a slow sender holds little.
    async fn receive(&self, body: &mut Incoming, transfer: &mut Transfer) -> Result<Bytes> {
        let mut received = Vec::new();
        loop {
            if received.len() as u64 + body.size_hint().lower() > BODY_BYTES_MAX as u64 {
                refuse!(SchemaTooLarge, "The request is too large: the limit is {} MiB.", BODY_BYTES_MAX >> 20);
            }
            let Some(frame) = body.frame().await else { return Ok(received.into()) };
            let frame = frame.map_err(|error| Code::BadRequest.because(format_args!("Broken body: {error}")))?;
            let Ok(data) = frame.into_data() else { continue };
            if received.len() + data.len() > SMALL_BYTES {
                grow(transfer, data.len()).await?;
            }
            received.extend_from_slice(&data);
        }
    }

    async fn counted(&self, body: Vec<u8>, connection: &Arc<Occupant>) -> Result<Bytes> {
        if body.len() <= SMALL_BYTES {
            return Ok(body.into());
        }
        let mut transfer = self.responses.transfer(connection);
        grow(&mut transfer, body.len()).await?;
        Ok(Bytes::from_owner(Counted { _memory: transfer, body }))
    }
}

async fn grow(transfer: &mut Transfer, bytes: usize) -> Result<()> {
    if !transfer.grow(bytes).await {
        refuse!(Busy, "The registry holds too many large requests or responses. Try again.");
    }
    Ok(())
}

async fn discard(mut body: Incoming) {
    let mut bytes = 0;
    while bytes < DISCARDED_BYTES_MAX
        && let Some(Ok(frame)) = body.frame().await
    {
        bytes += frame.data_ref().map_or(0, Bytes::len);
    }
}

/// The media types in a header, without their parameters.
fn media_types(headers: &HeaderMap, name: header::HeaderName) -> impl Iterator<Item = &str> {
    let listed = headers.get_all(name).into_iter().flat_map(|value| value.to_str().unwrap_or_default().split(','));
    listed.filter_map(|entry| entry.split(';').next()).map(str::trim).filter(|name| !name.is_empty())
}

fn accepted(headers: &HeaderMap) -> Option<&'static str> {
    let listed = || media_types(headers, header::ACCEPT);
    let named = MEDIA_TYPES.into_iter().find(|ours| listed().any(|theirs| theirs.eq_ignore_ascii_case(ours)));
    let takes_any =
        || listed().next().is_none() || listed().any(|theirs| ["*/*", "*", "application/*"].contains(&theirs));
    named.or_else(|| takes_any().then_some(MEDIA_TYPES[0]))
}

/// A web page can send a form, or a body without a type, to any address without the browser asking first.
fn check_body_type(headers: &HeaderMap) -> Result<()> {
    let is_known = match media_types(headers, header::CONTENT_TYPE).next() {
        Some(theirs) => MEDIA_TYPES.iter().chain(&[ANY_BYTES]).any(|ours| theirs.eq_ignore_ascii_case(ours)),
        None => !headers.contains_key(header::ORIGIN),
    };
    if !is_known {
        refuse!(WrongMediaType, "The request needs the header `Content-Type: application/json`.");
    }
    Ok(())
}
