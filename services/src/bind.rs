//! Binding the port of a listener.

use std::time::{Duration, Instant};

/// How long startup retries a port that is in use. After `kill -9`, the kernel closes the sockets of an `io_uring`
/// shortly after it reports the exit of the process.
const BIND_PATIENCE: Duration = Duration::from_millis(1500);

/// Binds a listener before any core starts. The error is one line with the cause and the setting to change (`key`).
pub fn bind(address: &str, key: &str) -> Result<std::net::TcpListener, String> {
    let deadline = Instant::now() + BIND_PATIENCE;
    loop {
        match std::net::TcpListener::bind(address) {
            Ok(listener) => return Ok(listener),
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse && Instant::now() < deadline => {
                std::thread::sleep(Duration::from_millis(10));
            }
            Err(error) if error.kind() == std::io::ErrorKind::AddrInUse => {
                return Err(format!(
                    "cannot listen on {address}: address already in use; stop the process that uses it, \
                     or set `{key}` to another address"
                ));
            }
            Err(error) => return Err(format!("cannot listen on {address}: {error}; check `{key}`")),
        }
    }
}
