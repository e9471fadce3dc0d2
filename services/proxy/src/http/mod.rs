//! A request's way from the listener to its route, and its response's way back.

mod call;
mod gzip;
mod reply;
mod sending;

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use hyper::body::{Body as _, Incoming};
use hyper::header::{self, HeaderMap, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use thalweg_service::http::body::receive;
use thalweg_service::http::json::check_values;
use thalweg_service::http::{Connection, Limits, Site, is_from_browser, media_types};

pub(crate) use self::call::{Call, escaped};
pub(crate) use self::gzip::Gzip;
pub(crate) use self::reply::{Body, Offered, Outlet, Reply, Reservation, Wire};
use self::sending::Sending;
use crate::Proxy;
use crate::consume::events::EventSource;
use crate::consume::relay;
use crate::error::{Code, Result};
use crate::limits::{BODY_BYTES_MAX, BODY_VALUES_MAX, RECORDS_BODY_BYTES_MAX};
use crate::routes::{self, Kind};

pub(crate) const V2: &str = "application/vnd.kafka.v2+json";
pub(crate) const JSON: &str = "application/json";
/// The number of a poll's answer.
const PAGE_HEADER: &str = "thalweg-page";

impl Site for Proxy {
    const NAME: &'static str = crate::NAME;
    const LIMITS: Limits = Limits::PROXY;
    type Body = Sending;

    async fn answer(self: &Rc<Self>, request: Request<Incoming>, connection: &Connection) -> Response<Sending> {
        let (head, body) = request.into_parts();
        let media_type = if head.uri.path().starts_with("/v3") { JSON } else { V2 };
        let event_source = EventSource::of(&head);
        let mut unread = Some(body);

        let outcome = self.handle(head, &mut unread, connection).await;
        if let Some(body) = unread {
            connection.discard(body).await;
        }

        let reply = outcome.unwrap_or_else(|error| {
            let deferral = event_source.and_then(|source| source.deferral(&error));
            deferral.unwrap_or_else(|| error.into())
        });
        self.respond(reply, media_type, Rc::clone(&connection.has_progressed))
    }

    fn forbid(&self, why: &'static str) -> Response<Sending> {
        self.respond(Code::Forbidden.because(why).into(), JSON, Rc::default())
    }
}

impl Proxy {
    async fn handle(
        self: &Rc<Self>,
        head: Parts,
        unread: &mut Option<Incoming>,
        connection: &Connection,
    ) -> Result<Reply> {
        refuse_other_sites(&head)?;
        let caller = self.logins.authenticate(&head.headers, &connection.peer).await?;
        let (route, parameters) = routes::find(head.method.as_str(), head.uri.path())?;
        let wire = Wire { memory: Arc::clone(&self.responses), occupant: Arc::clone(&connection.occupant) };
        let mut call = Call {
            proxy: Rc::clone(self),
            caller,
            head,
            parameters,
            body: Bytes::new(),
            stream: Cell::new(None),
            wire: Some(wire),
        };
        if call.given("cluster").is_some_and(|id| id != self.broker.host().cluster_id()) {
            return Err(Code::NotFound.because("There is no such cluster: /v3/clusters has the id."));
        }

        let has_body = unread.as_ref().is_some_and(|body| !body.is_end_stream());
        if has_body && route.kind != Kind::AnyBody {
            require_json(&call.head.headers)?;
        }
        let bytes_max = if route.kind.has_records() { RECORDS_BODY_BYTES_MAX } else { BODY_BYTES_MAX };
        let is_unbounded = |body: &mut Incoming| body.size_hint().upper().is_none_or(|bytes| bytes > bytes_max as u64);
        call.stream.set(unread.take_if(|body| route.kind == Kind::RecordStream && is_unbounded(body)));
        let mut _memory = None;
        if let Some(body) = unread {
            let received = receive(body, bytes_max, self.requests.transfer(&connection.occupant)).await?;
            call.body = received.bytes.into();
            _memory = received.memory;
            // A body can take a minute.
            if has_body {
                call.check_login().await?;
            }
        }
        // Keys and values stay text, and the routes with records pay for their lists.
        if !route.kind.has_records() {
            check_values(&call.body, BODY_VALUES_MAX).map_err(|error| Code::TooLarge.because(error))?;
        }

        let call = Rc::new(call);
        let reply = match route.kind {
            Kind::Instance => relay::answer(&call, route).await?,
            Kind::Cluster => {
                // A change can wait long for the controller, and must not hold up the reads.
                let turns = if call.head.method == Method::GET { &self.cluster_reads } else { &self.cluster_changes };
                let _turn = turns.acquire().await;
                call.check_login().await?;
                (route.handler)(&call).await?
            }
            _ => (route.handler)(&call).await?,
        };
        reply.counted(call.wire()).await
    }

    fn respond(&self, reply: Reply, usual_type: &'static str, has_progressed: Rc<Cell<bool>>) -> Response<Sending> {
        self.figures.requests.count(reply.status);
        let is_stream = matches!(reply.body, Body::Parts(_));
        let body = Sending::new(reply.body, has_progressed);
        let has_content = !body.is_end_stream();

        let mut response = Response::new(body);
        *response.status_mut() = StatusCode::from_u16(reply.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
        let headers = response.headers_mut();
        if has_content {
            headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(reply.media_type.unwrap_or(usual_type)));
            headers.insert(header::X_CONTENT_TYPE_OPTIONS, HeaderValue::from_static("nosniff"));
            headers.insert(header::CACHE_CONTROL, HeaderValue::from_static("no-store"));
        }
        if reply.is_gzipped {
            headers.insert(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"));
        }
        if is_stream {
            // nginx would hold the parts back.
            headers.insert("x-accel-buffering", HeaderValue::from_static("no"));
        }
        if let Some(page) = reply.page {
            headers.insert(PAGE_HEADER, page.into());
        }
        if let Some(url) = reply.location.and_then(|url| url.try_into().ok()) {
            headers.insert(header::LOCATION, url);
        }
        match reply.status {
            401 => {
                drop(headers.insert(header::WWW_AUTHENTICATE, HeaderValue::from_static("Basic realm=\"HTTP proxy\"")))
            }
            429 | 503 => drop(headers.insert(header::RETRY_AFTER, HeaderValue::from_static("1"))),
            _ => {}
        }
        response
    }
}

/// A page can make a browser post to any address, with the login that the browser remembers for it.
///
/// An `Origin` that equals `Host` proves nothing, because a site can point its own name at this node. Browsers send
/// `Sec-Fetch-Site` only over TLS and to localhost, where it cannot.
fn refuse_other_sites(Parts { headers, uri, .. }: &Parts) -> Result<()> {
    let is_foreign = match headers.get("sec-fetch-site") {
        Some(site) => site != "same-origin" && site != "none",
        // A poll moves a position, and an image's request has no `Origin`.
        None if uri.path().trim_start_matches('/').starts_with("consumers") => is_from_browser(headers),
        None => headers.contains_key(header::ORIGIN),
    };
    if is_foreign {
        return Err(
            Code::Forbidden.because("A page may use this proxy only from the same origin, over https or on localhost.")
        );
    }
    Ok(())
}

fn require_json(headers: &HeaderMap) -> Result<()> {
    let is_json = |name: &str| name.rsplit(['/', '+']).next().is_some_and(|suffix| suffix.eq_ignore_ascii_case("json"));
    if !media_types(headers, header::CONTENT_TYPE).all(is_json) {
        return Err(
            Code::WrongMediaType.because("The Content-Type must be one of JSON. /topics/TOPIC/raw takes any body.")
        );
    }
    if headers.get(header::CONTENT_ENCODING).is_some_and(|encoding| encoding != "identity") {
        return Err(
            Code::WrongMediaType.because("A compressed body is not supported: send it without Content-Encoding.")
        );
    }
    Ok(())
}
