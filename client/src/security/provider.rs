//! Tokens from an OAuth provider, by the client credentials grant (RFC 6749, 4.4; KIP-768).

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;
use thalweg_protocol::jaas::Entry;

use super::{Properties, bearer};
use crate::{Error, Result, http};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const RESPONSE_BYTES_MAX: u64 = 256 << 10;
/// For a response without `expires_in`.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(60);

pub(super) struct Provider {
    url: String,
    pub(super) client_id: String,
    secret: String,
    scope: Option<String>,
    /// In the format of the first message (KIP-342).
    extensions: String,
    /// Locked during a request, so that connections which open together share one token.
    token: Mutex<Option<Token>>,
}

struct Token {
    text: String,
    received_at: Instant,
    lifetime: Duration,
}

impl PartialEq for Provider {
    fn eq(&self, other: &Self) -> bool {
        (&self.url, &self.client_id, &self.secret) == (&other.url, &other.client_id, &other.secret)
            && (&self.scope, &self.extensions) == (&other.scope, &other.extensions)
    }
}

impl Eq for Provider {}

impl Provider {
    /// An unsigned token wins, if it is asked for.
    pub(super) fn is_named(properties: &Properties) -> bool {
        properties.get(&[URL]).is_some() && properties.get(&["enable.sasl.oauthbearer.unsecure.jwt"]) != Some("true")
    }

    pub(super) fn read(properties: &Properties) -> Result<Self> {
        let url = properties.get(&[URL]).unwrap_or_default().to_owned();
        if !url.starts_with("https://") && !url.starts_with("http://") {
            return Err(properties.invalid(&format!("{URL} must begin with https:// or http://")));
        }

        // Kafka has properties from 4.1 on, and the module's options before.
        let find = |kafka: &str, option: &str, librdkafka: &str| {
            properties.get(&[kafka]).map(str::to_owned).or_else(|| properties.login_option(option, librdkafka))
        };
        let client_id = find("sasl.oauthbearer.client.credentials.client.id", "clientId", "sasl.oauthbearer.client.id");
        let secret =
            find("sasl.oauthbearer.client.credentials.client.secret", "clientSecret", "sasl.oauthbearer.client.secret");
        let Some((client_id, secret)) = client_id.zip(secret) else {
            return Err(properties.invalid_with_hint(
                "sasl.jaas.config must have a clientId and a clientSecret",
                "or set sasl.oauthbearer.client.id and sasl.oauthbearer.client.secret",
            ));
        };

        let scope = properties.login_option("scope", "sasl.oauthbearer.scope");
        Ok(Self { url, client_id, secret, scope, extensions: extensions(properties), token: Mutex::default() })
    }

    /// Asks the provider, unless the last token has half of its life left. It blocks.
    pub(super) fn first_message(&self) -> Result<Vec<u8>> {
        let mut known = self.token();
        let token = match known.take() {
            Some(token) if token.received_at.elapsed() < token.lifetime / 2 => token,
            _ => self.request()?,
        };

        let message = bearer::first_message(&token.text, &self.extensions);
        *known = Some(token);
        Ok(message)
    }

    pub(super) fn forget(&self) {
        // A request that is under way replaces the token anyway.
        if let Ok(mut token) = self.token.try_lock() {
            *token = None;
        }
    }

    fn token(&self) -> MutexGuard<'_, Option<Token>> {
        self.token.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn request(&self) -> Result<Token> {
        let failure =
            |problem: String, is_retriable| Error::Provider { user: self.client_id.clone(), problem, is_retriable };
        let login = BASE64_STANDARD.encode(format!("{}:{}", self.client_id, self.secret));
        let scope = self.scope.as_deref().map(|scope| ("scope", scope));
        let form = [("grant_type", "client_credentials")].into_iter().chain(scope);

        let received_at = Instant::now();
        let request = http::agent(&self.url).post(&self.url).header("Authorization", format!("Basic {login}"));
        let sent = request.header("Accept", "application/json").send_form(form);
        let body =
            sent.and_then(|response| response.into_body().into_with_config().limit(RESPONSE_BYTES_MAX).read_to_vec());
        let body = body.map_err(|error| match error {
            ureq::Error::StatusCode(status @ 400..500) => failure(format!("it responds with {status}"), status == 429),
            other => failure(other.to_string(), true),
        })?;

        let response: Value = serde_json::from_slice(&body).unwrap_or_default();
        let text = response.get("access_token").and_then(Value::as_str);
        let text = text.ok_or_else(|| failure("its response has no access_token".to_owned(), false))?;
        let lifetime = response.get("expires_in").and_then(Value::as_u64).map_or(LIFETIME_DEFAULT, Duration::from_secs);
        Ok(Token { text: text.to_owned(), received_at, lifetime })
    }
}

fn extensions(properties: &Properties) -> String {
    let mut extensions = String::new();
    let (entry, _) = Entry::salvage(properties.get(&["sasl.jaas.config"]).unwrap_or_default());
    for (option, value) in &entry.options {
        if let Some(name) = option.strip_prefix("extension_") {
            extensions.extend([name, "=", value, "\x01"]);
        }
    }

    for pair in properties.get(&["sasl.oauthbearer.extensions"]).unwrap_or_default().split_terminator(',') {
        extensions.extend([pair.trim(), "\x01"]);
    }
    extensions
}
