//! What the settings say of SASL and of delegation tokens. `config/sasl.rs` reads them.

use std::sync::Arc;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use subtle::ConstantTimeEq as _;
use thalweg_protocol::scram;

use super::{BearerRules, KeySource, LoginModule, Mechanism, Secret, Users, oauthbearer, plain};

/// What holds for all listeners, and each listener's own.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct SaslSettings {
    /// `sasl.server.max.receive.size`: the largest request of a client that has not said who it is.
    pub receive_size_max_bytes: usize,
    /// `connection.failed.authentication.delay.ms`: slows down those who guess.
    pub failure_delay: Duration,
    /// In the order of `listeners`; `None` where a listener has no SASL.
    pub listeners: Vec<Option<Arc<ListenerSasl>>>,
    /// Nothing without `delegation.token.secret.key`.
    pub tokens: Option<TokenSettings>,
}

/// What clients of one listener may authenticate with.
#[derive(Clone, Default, PartialEq, Eq, Debug)]
pub struct ListenerSasl {
    /// With how long a session lasts (`connections.max.reauth.ms`), where it ends at all; in the order in which clients are told.
    pub mechanisms: Vec<(Mechanism, Option<Duration>)>,
    pub users: Users,
    pub bearer: BearerRules,
}

/// `delegation.token.*`
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TokenSettings {
    pub secret: Secret,
    pub lifetime_max_ms: i64,
    pub expiry_time_ms: i64,
    pub expiry_check_interval: Duration,
}

impl SaslSettings {
    pub fn of(&self, listener: usize) -> Option<&Arc<ListenerSasl>> {
        self.listeners.get(listener)?.as_ref()
    }

    /// Where the keys are that tokens must be signed with.
    pub fn key_sources(&self) -> impl Iterator<Item = &KeySource> {
        self.listeners.iter().flatten().filter_map(|sasl| Some(&sasl.bearer.provider.as_ref()?.keys))
    }
}

impl ListenerSasl {
    /// How long a session by this mechanism lasts; `None` if the mechanism is not offered.
    pub fn session_of(&self, mechanism: Mechanism) -> Option<Option<Duration>> {
        self.mechanisms.iter().find(|(offered, _)| *offered == mechanism).map(|(_, session)| *session)
    }

    /// Takes over what the login module of a mechanism says. The error says what would be right.
    pub fn configure(&mut self, mechanism: Mechanism, module: &LoginModule) -> Result<(), String> {
        let expected = match mechanism {
            // Its users are in the cluster's metadata; the module is for Kafka's brokers as clients of each other.
            Mechanism::Scram(_) => return Ok(()),
            Mechanism::Plain => plain::LOGIN_MODULE,
            Mechanism::OAuthBearer => oauthbearer::LOGIN_MODULE,
        };
        if module.class != expected {
            return Err(format!("the login module of {} must be {expected}", mechanism.name()));
        }
        match mechanism {
            Mechanism::OAuthBearer => self.bearer = BearerRules::of_module(module)?,
            _ => self.users = Users::of_module(module),
        }
        Ok(())
    }
}

impl TokenSettings {
    /// A token's secret, which only this key and its id make.
    pub fn hmac(&self, token_id: &str) -> Vec<u8> {
        scram::Mechanism::Sha512.hmac(self.secret.reveal().as_bytes(), token_id.as_bytes())
    }

    /// Whether this is the token's secret; how long it takes does not say how much of it is right.
    pub fn is_secret_of(&self, token_id: &str, hmac: &[u8]) -> bool {
        self.hmac(token_id).ct_eq(hmac).into()
    }

    /// What a client gives as its password.
    pub fn password(&self, token_id: &str) -> String {
        STANDARD.encode(self.hmac(token_id))
    }
}
