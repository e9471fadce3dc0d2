//! SASL mechanisms and their settings. The exchange with a client is in `broker/server/src/security/sasl/`.

mod gssapi;
mod jaas;
mod oauthbearer;
mod plain;
mod settings;

use std::fmt;

use thalweg_protocol::scram;

pub use self::gssapi::{KerberosService, KerberosSettings, LocalRule};
pub use self::jaas::LoginModule;
pub use self::oauthbearer::{BearerRules, KeySource, Provider};
pub use self::plain::Users;
pub use self::settings::{ListenerSasl, SaslSettings, TokenSettings};

/// A supported SASL mechanism.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Mechanism {
    Plain,
    Scram(scram::Mechanism),
    OAuthBearer,
    Gssapi,
}

impl Mechanism {
    pub const ALL: [Self; 5] = [
        Self::Plain,
        Self::Scram(scram::Mechanism::Sha256),
        Self::Scram(scram::Mechanism::Sha512),
        Self::OAuthBearer,
        Self::Gssapi,
    ];

    pub const fn name(self) -> &'static str {
        match self {
            Self::Plain => "PLAIN",
            Self::Scram(mechanism) => mechanism.name(),
            Self::OAuthBearer => "OAUTHBEARER",
            Self::Gssapi => "GSSAPI",
        }
    }

    pub const fn takes_passwords(self) -> bool {
        matches!(self, Self::Plain | Self::Scram(_))
    }

    pub fn parse(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// The reason for a failed authentication.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// A message that is safe to send to the client.
    Told(String),
    /// Reported only as invalid credentials. Details could reveal, for example, which users exist.
    Credentials,
    /// Like `Credentials` for the client. The log and the audit event have this cause.
    Logged(String),
    /// The credentials cannot be verified now. The connection closes without a response, so that the client retries.
    NotNow(&'static str),
}

/// Text that is hidden from logs and responses.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[hidden]")
    }
}
