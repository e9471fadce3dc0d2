//! The listener and its connections.

pub(crate) mod assets;
pub(crate) mod cookies;
mod exchange;
pub(crate) mod guards;
mod reply;

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;

use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use thalweg_service::{Accepted, Connected, Listener};

pub(crate) use self::reply::Reply;
use crate::Console;
use crate::limits::{CONNECTION_IDLE, HEAD_BYTES_MAX};

pub(crate) async fn serve(console: Rc<Console>, listener: Listener) {
    loop {
        let (console, accepted) = (Rc::clone(&console), listener.accept().await);
        tokio::task::spawn_local(async move {
            let address = accepted.address;
            if let Err(why) = converse(&console, accepted).await {
                tracing::debug!(client = %address, why, "a connection to the console failed");
            }
        });
    }
}

/// One timer ends connections that are idle, and those that send or read too slowly.
async fn converse(console: &Rc<Console>, accepted: Accepted) -> Result<(), String> {
    let connected = accepted.connect(&console.broker, console.settings.security_listener).await?;
    let Connected { stream, peer, occupant } = connected;
    let (is_working, has_progressed) = (Cell::new(false), Rc::new(Cell::new(false)));
    let exchange = service_fn(|request| async {
        is_working.set(true);
        let reply = exchange::answer(console, request, &peer, &occupant).await;
        is_working.set(false);
        has_progressed.set(true);
        Ok::<_, Infallible>(reply.into_response(Rc::clone(&has_progressed)))
    });
    let idle = async {
        tokio::time::sleep(CONNECTION_IDLE).await;
        while has_progressed.take() || is_working.get() {
            tokio::time::sleep(CONNECTION_IDLE).await;
        }
    };
    let mut builder = http1::Builder::new();
    builder.max_buf_size(HEAD_BYTES_MAX).title_case_headers(true);
    tokio::select! {
        biased;
        served = builder.serve_connection(TokioIo::new(stream), exchange) => served.map_err(|error| error.to_string()),
        () = idle => Ok(()),
    }
}
