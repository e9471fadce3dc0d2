//! The admin listener: readiness and metrics over HTTP. It has its own thread, so it responds even if the cores are
//! busy.

mod in_sync;
mod listener;

use std::net::TcpListener;
use std::sync::Arc;

use axum::Router;
use axum::extract::{RawQuery, State};
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;

use self::listener::Limited;
use crate::cores::Shared;
use crate::metrics::{Query, scrape};

/// Serves until the process ends. The listener is bound already.
pub fn start(shared: Arc<Shared>, listener: TcpListener) -> std::io::Result<()> {
    listener.set_nonblocking(true)?;
    thalweg_service::spawn("admin", async move {
        let places = Arc::clone(&shared.services.sockets.admin);
        let routes = Router::new()
            .route("/ready", get(ready))
            .route("/in-sync", get(in_sync))
            .route("/metrics", get(metrics))
            .with_state(shared);
        let served = match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => axum::serve(Limited::new(listener, places), routes).await,
            Err(error) => Err(error),
        };
        if let Err(error) = served {
            tracing::error!(%error, "the admin listener ended");
        }
    })
}

/// 200 once the node serves clients, 503 before and while it stops.
async fn ready(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    if shared.is_ready() { (StatusCode::OK, "ready\n") } else { (StatusCode::SERVICE_UNAVAILABLE, "not ready\n") }
}

/// 200 while the node is ready and has caught up.
async fn in_sync(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    if !shared.is_ready() {
        return (StatusCode::SERVICE_UNAVAILABLE, "not ready\n".to_owned());
    }
    match in_sync::lack(&shared.services.image.load(), shared.config.node_id.0) {
        Some(lack) => (StatusCode::SERVICE_UNAVAILABLE, format!("{lack}\n")),
        None => (StatusCode::OK, "in sync\n".to_owned()),
    }
}

/// Prometheus text: this broker's figures, and those that its clients pushed.
async fn metrics(State(shared): State<Arc<Shared>>, RawQuery(parameters): RawQuery) -> impl IntoResponse {
    match parse_query(&parameters.unwrap_or_default()) {
        Ok(query) => Ok(([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], scrape(shared, query).await)),
        Err(why) => Err((StatusCode::BAD_REQUEST, format!("{why}\n"))),
    }
}

/// Ignores unknown parameters.
fn parse_query(parameters: &str) -> Result<Query, &'static str> {
    let mut query = Query::default();
    for (name, value) in parameters.split('&').filter_map(|parameter| parameter.split_once('=')) {
        match name {
            "detail" => query.detail = Some(value.parse()?),
            "deprecated" => {
                query.omits_deprecated = !value.parse::<bool>().or(Err("deprecated must be true or false"))?
            }
            _ => {}
        }
    }
    Ok(query)
}
