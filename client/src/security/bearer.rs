//! OAUTHBEARER (RFC 7628) with librdkafka's unsigned tokens, which brokers accept in trials only. Sans-IO.

use std::time::SystemTime;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::{Map, Value};

use super::Properties;
use crate::Result;

const CONFIG: &str = "sasl.oauthbearer.config";

#[derive(Clone, PartialEq, Eq)]
pub(super) struct UnsignedToken {
    pub(super) principal: String,
    claims: Map<String, Value>,
    lifetime_seconds: u32,
    /// In the format of the first message (KIP-342).
    extensions: String,
}

impl UnsignedToken {
    pub(super) fn read(properties: &Properties) -> Result<Self> {
        if properties.get(&["enable.sasl.oauthbearer.unsecure.jwt"]) != Some("true") {
            return Err(properties.invalid_with_hint(
                "OAUTHBEARER needs sasl.oauthbearer.token.endpoint.url",
                "or enable.sasl.oauthbearer.unsecure.jwt=true for an unsigned token",
            ));
        }
        properties.accept("sasl.oauthbearer.method", &["default"]);
        Self::parse(properties.get(&[CONFIG]).unwrap_or_default()).ok_or_else(|| {
            properties.invalid_with_hint(
                &format!("{CONFIG} is invalid"),
                "it has principal=NAME, and may have principalClaimName, scope, scopeClaimName, lifeSeconds and extension_NAME",
            )
        })
    }

    fn parse(config: &str) -> Option<Self> {
        let (mut principal, mut principal_claim, mut scope, mut scope_claim) = (None, "sub", None, "scope");
        let (mut lifetime_seconds, mut extensions) = (3600, String::new());
        for option in config.split_whitespace() {
            match option.split_once('=')? {
                ("principal", value) => principal = Some(value),
                ("principalClaimName", value) => principal_claim = value,
                ("scope", value) => scope = Some(value.split(',').filter(|scope| !scope.is_empty()).collect::<Value>()),
                ("scopeClaimName", value) => scope_claim = value,
                ("lifeSeconds", value) => lifetime_seconds = value.parse().ok()?,
                _ => extensions.extend([option.strip_prefix("extension_")?, "\x01"]),
            }
        }
        let mut claims = Map::from_iter([(principal_claim.to_owned(), principal?.into())]);
        claims.extend(scope.map(|scope| (scope_claim.to_owned(), scope)));
        Some(Self { principal: principal?.to_owned(), claims, lifetime_seconds, extensions })
    }

    /// The client's first message, with a token issued at `now`.
    pub(super) fn first_message(&self, now: SystemTime) -> Vec<u8> {
        let issued = now.duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default().as_secs();
        let mut claims = self.claims.clone();
        claims.insert("iat".to_owned(), issued.into());
        claims.insert("exp".to_owned(), (issued + u64::from(self.lifetime_seconds)).into());
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"none"}"#);
        let claims = URL_SAFE_NO_PAD.encode(Value::Object(claims).to_string());
        first_message(&format!("{header}.{claims}."), &self.extensions)
    }
}

/// Each of the extensions ends in `\x01`.
pub(super) fn first_message(token: &str, extensions: &str) -> Vec<u8> {
    format!("n,,\x01auth=Bearer {token}\x01{extensions}\x01").into_bytes()
}
