//! The cores take turns at a listener. Only one holds it at a time, so connections are admitted in the order of their
//! arrival, and the port needs one socket.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{Either, select};
use thalweg_reactor::{Listener, sleep, spawn};
use thalweg_replica::errors::fatal;

use crate::PeerHost;

const CONNECTIONS_PER_TURN: usize = 16;
/// The pause after a failed accept. The likely cause is a lack of file descriptors, so a retry at once would spin.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// Passes each connection to `admit`, on the core that has accepted it, and accepts the next one after that. Closes
/// the listener when `admit` breaks.
pub async fn accept_in_turns<H: PeerHost>(
    host: H,
    mut listener: TcpListener,
    admit: impl AsyncFn(&H, TcpStream) -> ControlFlow<()> + Copy + Send + 'static,
) {
    loop {
        for core in host.cores() {
            let (mut give_back, given_back) = oneshot::channel();
            host.tell(core, move |host| {
                let turn = async move {
                    // The caller's task ends with its core, and the turn with it.
                    let turn = Box::pin(take_turn(&host, listener, admit));
                    let Either::Left((outcome, _)) = select(turn, give_back.cancellation()).await else {
                        return;
                    };
                    drop(give_back.send(outcome));
                };
                spawn(turn).detach();
            });

            listener = match given_back.await {
                Ok(Ok(Some(listener))) => listener,
                Ok(Err(error)) => fatal(&format!("cannot accept connections on a listener: {error}")),
                Ok(Ok(None)) | Err(oneshot::Canceled) => return,
            };
        }
    }
}

async fn take_turn<H: PeerHost>(
    host: &H,
    listener: TcpListener,
    admit: impl AsyncFn(&H, TcpStream) -> ControlFlow<()>,
) -> io::Result<Option<TcpListener>> {
    let listener = Listener::new(listener)?;
    for _ in 0..CONNECTIONS_PER_TURN {
        match listener.accept().await {
            Ok(accepted) => {
                if admit(host, accepted).await.is_break() {
                    return Ok(None);
                }
            }
            Err(error) => {
                tracing::warn!(%error, "accepting a connection failed");
                sleep(FAILURE_PAUSE).await;
            }
        }
    }
    listener.into_inner().map(Some)
}
