//! SASL authentication. The session is sans-IO; the SaslHandshake and SaslAuthenticate handlers drive it.

mod gssapi;
mod oauthbearer;
mod session;

pub use gssapi::{Checked, Kerberos};
pub(crate) use oauthbearer::check_token;
pub use oauthbearer::{Claims, ProviderKeys};
pub use session::{HandshakeAnswer, Identity, Now, Session, Step};

#[cfg(test)]
mod tests;
