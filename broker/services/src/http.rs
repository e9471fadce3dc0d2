//! The HTTP server of all listeners: the console's, the registry's and the admin listener.

use std::convert::Infallible;
use std::error::Error;
use std::time::Duration;

use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::sleep;

use crate::tasks::unless;

/// The rules of one listener's connections.
#[derive(Clone, Copy)]
pub struct HttpServer {
    /// The limit on a request's line and headers.
    pub head_bytes_max: usize,
    /// Responses have `Content-Type` instead of `content-type`.
    pub capitalizes_headers: bool,
}

impl HttpServer {
    /// Answers a connection's requests until it closes, or until `end` resolves.
    pub async fn serve<F, B>(
        self,
        stream: impl AsyncRead + AsyncWrite + Unpin,
        answer: impl Fn(Request<Incoming>) -> F,
        end: impl Future<Output = ()>,
    ) -> hyper::Result<()>
    where
        F: Future<Output = Result<Response<B>, Infallible>>,
        B: Body<Error: Into<Box<dyn Error + Send + Sync>>> + 'static,
    {
        let mut builder = http1::Builder::new();
        builder.max_buf_size(self.head_bytes_max).title_case_headers(self.capitalizes_headers);

        let connection = builder.serve_connection(TokioIo::new(stream), service_fn(answer));
        unless(end, connection).await.unwrap_or(Ok(()))
    }
}

/// Resolves after the first interval without activity. `was_active` is asked once at the end of each.
pub async fn idleness(interval: Duration, was_active: impl Fn() -> bool) {
    sleep(interval).await;
    while was_active() {
        sleep(interval).await;
    }
}
