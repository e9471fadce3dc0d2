//! One request and its response: media types, and the memory of their bodies.

use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use http_body_util::Full;
use hyper::body::Incoming;
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::{Method, StatusCode};
use thalweg_service::Occupant;
use thalweg_service::http::body::{BodyError, check_announced, receive};
use thalweg_service::http::{Connection, Limits, Site, media_types};

use super::Server;
use crate::api::{Request, Response};
use crate::error::{Code, Error, Result, refuse};
use crate::limits::BODY_BYTES_MAX;
use crate::service::Asked;

/// The preferred one comes first.
const MEDIA_TYPES: [&str; 3] =
    ["application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json", "application/json"];
const ANY_BYTES: &str = "application/octet-stream";

impl Site for Server {
    const NAME: &'static str = crate::NAME;
    const LIMITS: Limits = Limits::REGISTRY;
    type Body = Full<Bytes>;

    async fn answer(
        self: &Rc<Self>,
        request: hyper::Request<Incoming>,
        connection: &Connection,
    ) -> hyper::Response<Self::Body> {
        let Connection { peer, occupant, .. } = connection;
        let (head, mut body) = request.into_parts();
        let media_type = accepted(&head.headers);
        let mut is_too_large = false;
        let mut refusal = |error: BodyError| {
            is_too_large = matches!(error, BodyError::TooLarge);
            Error::from(error)
        };
        let answered = async {
            check_announced(&body, BODY_BYTES_MAX).map_err(&mut refusal)?;
            let caller = self.logins.authenticate(&head.headers, peer).await?;
            let mut request =
                Request::new(head.method.as_str(), head.uri.path(), head.uri.query().unwrap_or_default())?;
            if media_type.is_none() {
                refuse!(NotAcceptable, "Responses have the type {} or application/json.", MEDIA_TYPES[0]);
            }
            let mut memory = None;
            if matches!(head.method, Method::POST | Method::PUT) {
                check_body_type(&head.headers)?;
                let received =
                    receive(&mut body, BODY_BYTES_MAX, self.bodies.transfer(occupant)).await.map_err(&mut refusal)?;
                request.body = received.bytes.into();
                memory = received.memory;
                // A body can take a minute.
                self.logins.authenticate(&head.headers, peer).await?;
            }
            let response = self.service.answer(Asked { request, caller, _memory: memory }).await?;
            Ok((response.status, self.counted(response.body, occupant).await?))
        };
        let answered: Result<_> = answered.await;
        let (status, content) = match answered {
            Ok(answer) => answer,
            Err(error) => {
                let Response { status, body } = Response::from(&error);
                (status, self.counted(body, occupant).await.unwrap_or_else(|busy| Response::from(&busy).body.into()))
            }
        };
        connection.discard(body).await;
        // Its error code is that of a large schema, and would give 422.
        let status = if is_too_large { StatusCode::PAYLOAD_TOO_LARGE.as_u16() } else { status };
        self.respond(status, content, media_type)
    }

    fn forbid(&self, why: &'static str) -> hyper::Response<Self::Body> {
        let Response { status, body } = Response::from(&Code::Forbidden.because(why));
        self.respond(status, body.into(), None)
    }
}

impl Server {
    fn respond(&self, status: u16, content: Bytes, media_type: Option<&'static str>) -> hyper::Response<Full<Bytes>> {
        self.service.requests.count(status);
        let mut response = hyper::Response::new(Full::new(content));
        *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(media_type.unwrap_or(MEDIA_TYPES[0])));
        headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
        if status == StatusCode::UNAUTHORIZED {
            headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"schema registry\""));
        }
        response
    }

    async fn counted(&self, body: Vec<u8>, connection: &Arc<Occupant>) -> Result<Bytes> {
        let held = self.responses.hold_response(body.into(), connection).await;
        held.ok_or_else(|| Code::Busy.because("The registry holds too many large responses. Try again."))
    }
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
