//! The admin listener: readiness and metrics over HTTP. It has its own thread, so it responds even if the cores are
//! busy.

mod in_sync;

use std::net::TcpListener;
use std::rc::Rc;
use std::sync::Arc;

use hyper::body::Incoming;
use hyper::header::{ALLOW, CONTENT_TYPE, HeaderValue};
use hyper::http::request::Parts;
use hyper::{Method, Request, Response, StatusCode};
use thalweg_service::http::body::check_announced;
use thalweg_service::http::{BodyMemory, Connection, HttpServer, Limits, OpenTo, SMALL_BODY_BYTES, Site, WholeBody};
use tokio::task::LocalSet;

use crate::cores::Shared;
use crate::scrape::{Query, scrape};

/// The pages of metrics that their scrapers have yet to read.
const RESPONSES_BYTES_MAX: usize = 128 << 20;

struct Admin {
    shared: Arc<Shared>,
    responses: Arc<BodyMemory>,
}

/// Serves until the process ends. The listener is bound already.
pub fn start(shared: Arc<Shared>, listener: TcpListener) -> std::io::Result<()> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    let socket = runtime.block_on(async { tokio::net::TcpListener::from_std(listener) })?;
    let server = HttpServer::new(socket, &shared.services.sockets.admin, &shared.config, OpenTo::Programs);
    let admin = Admin { shared, responses: BodyMemory::new(RESPONSES_BYTES_MAX) };
    let serve = move || LocalSet::new().block_on(&runtime, server.serve(Rc::new(admin)));
    std::thread::Builder::new().name("admin".to_owned()).spawn(serve).map(drop)
}

impl Site for Admin {
    const NAME: &'static str = "admin listener";
    const LIMITS: Limits = Limits::ADMIN;
    const CAPITALIZES_HEADERS: bool = false;
    type Body = WholeBody;

    async fn answer(self: &Rc<Self>, request: Request<Incoming>, connection: &Connection) -> Response<WholeBody> {
        let (head, body) = request.into_parts();
        let announced = check_announced(&body, SMALL_BODY_BYTES);
        connection.discard(body).await;
        let response = match announced {
            Ok(()) => answer(Arc::clone(&self.shared), &head).await,
            Err(error) => text(StatusCode::PAYLOAD_TOO_LARGE, format!("{error}\n")),
        };

        let (head, page) = response.into_parts();
        match self.responses.hold_response(page.into(), &connection.occupant).await {
            Some(page) => Response::from_parts(head, page.into()),
            None => text(StatusCode::SERVICE_UNAVAILABLE, "too many scrapes at once\n").map(WholeBody::from),
        }
    }

    fn forbid(&self, why: &'static str) -> Response<WholeBody> {
        text(StatusCode::FORBIDDEN, format!("{why}\n")).map(WholeBody::from)
    }
}

async fn answer(shared: Arc<Shared>, request: &Parts) -> Response<String> {
    let is_read = matches!(request.method, Method::GET | Method::HEAD);
    match request.uri.path() {
        "/ready" if is_read => ready(&shared),
        "/in-sync" if is_read => in_sync(&shared),
        "/metrics" if is_read => metrics(shared, request.uri.query().unwrap_or_default()).await,
        "/ready" | "/in-sync" | "/metrics" => {
            let mut response = empty(StatusCode::METHOD_NOT_ALLOWED);
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET,HEAD"));
            response
        }
        _ => empty(StatusCode::NOT_FOUND),
    }
}

fn empty(status: StatusCode) -> Response<String> {
    let mut response = Response::new(String::new());
    *response.status_mut() = status;
    response
}

fn text(status: StatusCode, body: impl Into<String>) -> Response<String> {
    let mut response = Response::new(body.into());
    *response.status_mut() = status;
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}

/// 200 once the node serves clients, 503 before and while it stops.
fn ready(shared: &Shared) -> Response<String> {
    if shared.is_ready() {
        text(StatusCode::OK, "ready\n")
    } else {
        text(StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

/// 200 while the node is ready and has caught up.
fn in_sync(shared: &Shared) -> Response<String> {
    if !shared.is_ready() {
        return text(StatusCode::SERVICE_UNAVAILABLE, "not ready\n");
    }
    match in_sync::lack(&shared.services.image.load(), shared.config.node_id.0) {
        Some(lack) => text(StatusCode::SERVICE_UNAVAILABLE, format!("{lack}\n")),
        None => text(StatusCode::OK, "in sync\n"),
    }
}

/// Prometheus text: this broker's figures, and those that its clients pushed.
async fn metrics(shared: Arc<Shared>, parameters: &str) -> Response<String> {
    match parse_query(parameters) {
        Ok(query) => {
            let mut response = text(StatusCode::OK, scrape(shared, query).await);
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4"));
            response
        }
        Err(why) => text(StatusCode::BAD_REQUEST, format!("{why}\n")),
    }
}

/// Ignores unknown parameters.
fn parse_query(parameters: &str) -> Result<Query, &'static str> {
    let mut query = Query::default();
    for (name, value) in parameters.split('&').filter_map(|parameter| parameter.split_once('=')) {
        if name == "detail" {
            query.detail = Some(value.parse()?);
        }
    }
    Ok(query)
}
