//! Kerberos 5 (RFC 4120), as far as Kafka's SASL mechanism `GSSAPI` needs it. It links no system library.
//!
//! | module | job |
//! |---|---|
//! | `sasl` | both sides of a login, sans-IO |
//! | `kdc` | a client's tickets, and its requests for them |
//! | `files` | keytabs, ticket caches and `krb5.conf`, in MIT's formats |
//! | `cipher`, `messages` | the four AES encryption types; the ASN.1 messages |

mod cipher;
mod error;
mod files;
#[cfg(feature = "fuzzing")]
pub mod fuzzing;
mod kdc;
mod messages;
mod name;
mod sasl;

use std::time::{Duration, SystemTime};

pub use error::{Error, Result};
pub use files::{Config, Keytab, TicketCache, read_file};
pub use kdc::{Contents, Credential, TicketSource, Tickets};
pub use name::Name;
pub use sasl::{Accepted, Acceptor, Client, Rejection, Replays, Server, Service};

/// The time after the Unix epoch. All times in this crate have that form.
pub fn wall_clock() -> Duration {
    SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default()
}
