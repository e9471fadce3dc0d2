//! Tells systemd when the node is ready (`Type=notify`, sd_notify(3)).

use std::os::linux::net::SocketAddrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::sync::Arc;
use std::time::Duration;
use std::{env, io, thread};

use crate::cores::Shared;

const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Does nothing unless a service manager has set `NOTIFY_SOCKET`.
pub fn report_readiness(shared: Arc<Shared>) -> io::Result<()> {
    let Ok(name) = env::var("NOTIFY_SOCKET") else { return Ok(()) };
    let report = move || {
        while !shared.is_ready() {
            thread::sleep(POLL_INTERVAL);
        }
        let address =
            name.strip_prefix('@').map_or_else(|| SocketAddr::from_pathname(&name), SocketAddr::from_abstract_name);
        if let Err(error) = address.and_then(|address| UnixDatagram::unbound()?.send_to_addr(b"READY=1", &address)) {
            tracing::warn!(%error, "cannot tell the service manager that the node is ready");
        }
    };
    thread::Builder::new().name("notify".to_owned()).spawn(report).map(drop)
}
