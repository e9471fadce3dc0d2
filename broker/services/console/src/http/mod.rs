//! The listener and its connections.

pub(crate) mod assets;
pub(crate) mod cookies;
mod exchange;
pub(crate) mod guards;
mod reply;

use std::cell::Cell;
use std::convert::Infallible;
use std::rc::Rc;

use thalweg_service::http::{HttpServer, idleness};
use thalweg_service::tasks::spawn_local;
use thalweg_service::{Accepted, Connected, Listener};

pub(crate) use self::reply::Reply;
use crate::Console;
use crate::limits::{CONNECTION_IDLE, HEAD_BYTES_MAX};

const HTTP: HttpServer = HttpServer { head_bytes_max: HEAD_BYTES_MAX, capitalizes_headers: true };

pub(crate) async fn serve(console: Rc<Console>, listener: Listener) {
    loop {
        let (console, accepted) = (Rc::clone(&console), listener.accept().await);
        spawn_local(async move {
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
    let exchange = |request| async {
        is_working.set(true);
        let reply = exchange::answer(console, request, &peer, &occupant).await;
        is_working.set(false);
        has_progressed.set(true);
        Ok::<_, Infallible>(reply.into_response(Rc::clone(&has_progressed)))
    };

    let idle = idleness(CONNECTION_IDLE, || has_progressed.take() || is_working.get());
    HTTP.serve(stream, exchange, idle).await.map_err(|error| error.to_string())
}
