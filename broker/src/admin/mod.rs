//! The admin listener: readiness and metrics over HTTP. It has its own thread, so it responds even if the cores are
//! busy.

mod listener;

use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{SystemTime, UNIX_EPOCH};

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use thalweg_protocol::TimestampMs;

use self::listener::Limited;
use crate::cores::Shared;

/// Serves until the process ends. The listener is bound already.
pub fn start(shared: Arc<Shared>, listener: TcpListener) -> std::io::Result<()> {
    listener.set_nonblocking(true)?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    std::thread::Builder::new().name("admin".to_owned()).spawn(move || {
        runtime.block_on(async move {
            let routes = Router::new().route("/ready", get(ready)).route("/metrics", get(metrics)).with_state(shared);
            let served = match tokio::net::TcpListener::from_std(listener) {
                Ok(listener) => axum::serve(Limited::new(listener), routes).await,
                Err(error) => Err(error),
            };
            if let Err(error) = served {
                tracing::error!(%error, "the admin listener ended");
            }
        });
    })?;
    Ok(())
}

/// 200 once the node serves clients, 503 before and while it stops.
async fn ready(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    if shared.ready.load(Ordering::Acquire) && !shared.is_leaving() {
        (StatusCode::OK, "ready\n")
    } else {
        (StatusCode::SERVICE_UNAVAILABLE, "not ready\n")
    }
}

/// Prometheus text: this broker's figures, and those that its clients pushed.
async fn metrics(State(shared): State<Arc<Shared>>) -> impl IntoResponse {
    let page = shared.metrics.render() + &shared.state_memory.render() + &shared.telemetry.render(now());
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], page)
}

fn now() -> TimestampMs {
    let since_epoch = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    TimestampMs(i64::try_from(since_epoch.as_millis()).unwrap_or(i64::MAX))
}
