//! The byte streams of clients and peers: plain TCP, or TLS with its certificates.

mod session;
mod stream;
pub mod tls;

pub use self::session::Session as TlsSession;
pub use self::stream::{SPARE_MIN_BYTES, Secured, Transport, idle_room};
