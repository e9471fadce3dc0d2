//! Responses, and the headers that all of them have.

use std::cell::Cell;
use std::io;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::LocalBoxStream;
use futures::{Stream, StreamExt as _};
use http_body_util::{Either, Full, StreamBody};
use hyper::body::Frame;
use hyper::header::{self, HeaderMap, HeaderName, HeaderValue};
use hyper::{Response, StatusCode};
use thalweg_service::Occupant;
use thalweg_service::http::BodyMemory;

use crate::ui::Html;

/// Nothing inline, nothing from another host, no framing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; \
                      base-uri 'self'; form-action 'self'; frame-ancestors 'none'";

const ALWAYS: [(HeaderName, &str); 6] = [
    (header::CONTENT_SECURITY_POLICY, POLICY),
    (header::X_FRAME_OPTIONS, "DENY"),
    (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
    (header::REFERRER_POLICY, "same-origin"),
    (HeaderName::from_static("cross-origin-resource-policy"), "same-origin"),
    (HeaderName::from_static("cross-origin-opener-policy"), "same-origin"),
];

type Chunks = LocalBoxStream<'static, io::Result<Bytes>>;
pub(super) type Body = Either<Full<Bytes>, StreamBody<LocalBoxStream<'static, io::Result<Frame<Bytes>>>>>;

pub(crate) struct Reply {
    pub(crate) status: StatusCode,
    headers: HeaderMap,
    content: Either<Bytes, Chunks>,
}

impl Reply {
    pub(crate) fn whole(media_type: &str, body: impl Into<Bytes>) -> Self {
        let reply = Self { status: StatusCode::OK, headers: HeaderMap::new(), content: Either::Left(body.into()) };
        reply.header(header::CONTENT_TYPE, media_type)
    }

    pub(crate) fn html(html: Html) -> Self {
        Self::whole("text/html; charset=utf-8", String::from(html))
    }

    pub(crate) fn text(status: StatusCode, text: impl Into<String>) -> Self {
        Self::whole("text/plain; charset=utf-8", text.into() + "\n").status(status)
    }

    pub(crate) fn redirect(location: &str) -> Self {
        Self::text(StatusCode::SEE_OTHER, "See other").header(header::LOCATION, location)
    }

    /// An error breaks the connection, so that no browser takes a part for the whole. The name needs no escapes.
    pub(crate) fn download(
        name: &str,
        media_type: &str,
        chunks: impl Stream<Item = io::Result<Bytes>> + 'static,
    ) -> Self {
        let reply = Self { content: Either::Right(chunks.boxed_local()), ..Self::whole(media_type, "") };
        reply.header(header::CONTENT_DISPOSITION, &format!("attachment; filename=\"{name}\""))
    }

    #[must_use]
    pub(crate) fn status(self, status: StatusCode) -> Self {
        Self { status, ..self }
    }

    /// A value with control characters is dropped.
    #[must_use]
    pub(crate) fn header(mut self, name: HeaderName, value: &str) -> Self {
        if let Ok(value) = HeaderValue::from_str(value) {
            self.headers.append(name, value);
        }
        self
    }

    pub(super) fn is_html(&self) -> bool {
        self.headers.get(header::CONTENT_TYPE).is_some_and(|it| it.as_bytes().starts_with(b"text/html"))
    }

    /// Counts a large page against the budget until it is sent.
    pub(super) async fn counted(self, budget: &Arc<BodyMemory>, connection: &Arc<Occupant>) -> Self {
        let Either::Left(page) = self.content else { return self };
        match budget.hold_response(page, connection).await {
            Some(page) => Self { content: Either::Left(page), ..self },
            None => Self::text(StatusCode::SERVICE_UNAVAILABLE, "This node holds too many large pages. Try again."),
        }
    }

    pub(super) fn into_response(self, has_progressed: Rc<Cell<bool>>) -> Response<Body> {
        let mut response = Response::new(match self.content {
            Either::Left(bytes) => Either::Left(Full::new(bytes)),
            Either::Right(chunks) => {
                let frames = chunks.inspect(move |_| has_progressed.set(true)).map(|chunk| chunk.map(Frame::data));
                Either::Right(StreamBody::new(frames.boxed_local()))
            }
        });
        (*response.status_mut(), *response.headers_mut()) = (self.status, self.headers);
        let headers = response.headers_mut();
        headers.extend(ALWAYS.map(|(name, value)| (name, HeaderValue::from_static(value))));
        headers.entry(header::CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
        response
    }
}
