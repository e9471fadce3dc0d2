//! The cores take turns at a listener. Only one holds it at a time, so connections are admitted in the order of their
//! arrival, and the port needs one socket.

use std::io;
use std::net::{TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::time::Duration;

use futures::channel::oneshot;
use futures::future::{Either, select};
use thalweg_model::CoreId;
use thalweg_reactor::{Class, Listener, sleep, spawn_in};
use thalweg_replica::errors::fatal;

use crate::host::NodeHost;

const CONNECTIONS_PER_TURN: usize = 16;
/// The pause after a failed accept. The likely cause is a lack of file descriptors, so a retry at once would spin.
const FAILURE_PAUSE: Duration = Duration::from_millis(100);

/// Passes each connection to `admit`, on the core that has accepted it, and accepts the next one after that. Closes
/// the listener when `admit` breaks.
pub async fn accept_in_turns<H: NodeHost>(
    host: H,
    class: Class,
    mut listener: TcpListener,
    admit: impl AsyncFn(&H, TcpStream) -> ControlFlow<()> + Copy + Send + 'static,
) {
    let mut holder = host.core_id();
    for next in (0..host.node().cores).map(CoreId).cycle() {
        // A core that is still recovering reads no messages, so it would keep the listener in its queue.
        let (answer, mut answered) = oneshot::channel();
        host.tell(next, move |_| _ = answer.send(()));

        let (give_back, given_back) = oneshot::channel();
        host.tell(holder, move |host| spawn_in(class, hold(host, listener, admit, give_back)).detach());
        listener = match given_back.await {
            Ok(Ok(Some(listener))) => listener,
            Ok(Err(error)) => fatal(&format!("cannot accept connections on a listener: {error}")),
            Ok(Ok(None)) | Err(oneshot::Canceled) => return,
        };
        holder = if answered.try_recv() == Ok(Some(())) { next } else { host.core_id() };
    }
}

/// The lender's task ends with its core, and the turn with it.
async fn hold<H: NodeHost>(
    host: H,
    listener: TcpListener,
    admit: impl AsyncFn(&H, TcpStream) -> ControlFlow<()>,
    mut give_back: oneshot::Sender<io::Result<Option<TcpListener>>>,
) {
    let turn = Box::pin(take_turn(&host, listener, admit));
    let Either::Left((outcome, _)) = select(turn, give_back.cancellation()).await else { return };
    drop(give_back.send(outcome));
}

async fn take_turn<H: NodeHost>(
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
