//! Admits clients' connections, and hands each to the core with the fewest.

use std::net::{TcpListener, TcpStream};
use std::ops::ControlFlow;
use std::os::fd::AsRawFd as _;
use std::time::Duration;

use thalweg_model::CoreId;
use thalweg_model::quota::connections::Verdict;
use thalweg_reactor::Class;
use thalweg_reactor::{sleep, spawn};

use super::connection::{Arrival, serve};
use crate::cores::Core;

/// Accepts connections until the process stops.
pub async fn run_accept(core: Core, listener: TcpListener, index: usize) {
    let take = async move |core: &Core, accepted| {
        if core.shared.is_stopping() {
            return ControlFlow::Break(());
        }
        admit(core, accepted, index).await;
        ControlFlow::Continue(())
    };
    thalweg_cluster::accept_in_turns(core, Class::Records, listener, take).await;
}

/// Enforces the connection rate limits. Above the broker's limit, accepting pauses. Above the limit of one address, its
/// new connections are held and then closed.
async fn admit(core: &Core, accepted: TcpStream, listener: usize) {
    let Ok(address) = accepted.peer_addr() else {
        return; // the client has already disconnected
    };
    let (now, per_second) = (core.shared.quotas.now(), core.config().max_connection_creation_rate);
    let quotas = &core.image().security.quotas;
    let verdict = core.shared.connection_rates().judge(now, address.ip(), per_second, quotas);
    match verdict {
        Verdict::After(wait) => {
            if !wait.is_zero() {
                sleep(wait).await;
            }
            place(core, accepted, listener);
        }
        Verdict::CloseAfter(wait) => {
            core.shared.metrics.connections_throttled.add(1);
            close_after(core, accepted, wait);
        }
    }
}

/// Delays the close, because a client that is rejected immediately would reconnect immediately.
fn close_after(core: &Core, accepted: TcpStream, wait: Duration) {
    let mut rates = core.shared.connection_rates();
    if rates.held >= core.shared.config.file_shares().throttled {
        return;
    }
    rates.held += 1;
    drop(rates);

    let core = core.clone();
    let held = async move {
        sleep(wait).await;
        drop(accepted);
        core.shared.connection_rates().held -= 1;
    };
    spawn(held).detach();
}

/// Hands a connection to the least loaded core, or closes it if a connection limit is reached.
fn place(core: &Core, accepted: TcpStream, listener: usize) {
    let Ok(address) = accepted.peer_addr() else {
        return; // the client has already disconnected
    };
    let config = core.config();
    if config.file_shares().is_reserved(accepted.as_raw_fd().unsigned_abs() as usize) {
        core.shared.metrics.connections_refused.add(1);
        tracing::warn!(client = %address, "connection refused: the last file descriptors are kept for storage; raise `ulimit -n` or LimitNOFILE=");
        return;
    }
    match core.shared.admission.admit(address.ip(), config.connections_max(), config.max_connections_from(address.ip()))
    {
        Err(refusal) => {
            drop(accepted);
            core.shared.metrics.connections_refused.add(1);
            tracing::warn!(client = %address, "connection refused: {refusal}");
        }
        Ok(target) => {
            let arrival = Arrival::new(accepted, address, listener);
            core.tell(CoreId(target), move |core| spawn(serve(core, arrival)).detach());
        }
    }
}
