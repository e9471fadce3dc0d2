//! Tokens from an OAuth provider, by the client credentials grant (RFC 6749, 4.4; KIP-768).

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::Value;

use super::{Properties, bearer, tls};
use crate::{Error, Result, http};

const URL: &str = "sasl.oauthbearer.token.endpoint.url";
const RESPONSE_BYTES_MAX: u64 = 256 << 10;
/// For a response without `expires_in`.
const LIFETIME_DEFAULT: Duration = Duration::from_secs(60);

/// The properties that choose a way to get tokens, with the values for the way of this client.
const CLIENT_CREDENTIALS: [(&str, &[&str]); 4] = [
    ("sasl.oauthbearer.method", &["oidc"]),
    ("sasl.oauthbearer.grant.type", &["client_credentials"]),
    (
        "sasl.login.callback.handler.class",
        &[
            "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginCallbackHandler",
            "org.apache.kafka.common.security.oauthbearer.secured.OAuthBearerLoginCallbackHandler",
        ],
    ),
    (
        "sasl.oauthbearer.jwt.retriever.class",
        &[
            "org.apache.kafka.common.security.oauthbearer.ClientCredentialsJwtRetriever",
            "org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever",
        ],
    ),
];

pub(super) struct Provider {
    url: String,
    tls: http::Tls,
    /// Whether the header has the id and the secret as in a form (RFC 6749, 2.3.1; KIP-1025).
    escapes_header: bool,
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
            && (&self.tls.authorities, self.escapes_header) == (&other.tls.authorities, other.escapes_header)
            && (&self.scope, &self.extensions) == (&other.scope, &other.extensions)
    }
}

impl Eq for Provider {}

impl Provider {
    /// An unsigned token wins, if it is asked for.
    pub(super) fn is_named(properties: &Properties) -> bool {
        properties.peek(&[URL]).is_some() && properties.get(&["enable.sasl.oauthbearer.unsecure.jwt"]) != Some("true")
    }

    pub(super) fn read(properties: &Properties) -> Result<Self> {
        let url = properties.get(&[URL]).unwrap_or_default().to_owned();
        if !url.starts_with("https://") && !url.starts_with("http://") {
            return Err(properties.invalid(&format!("{URL} must begin with https:// or http://")));
        }

        // Kafka has properties from 4.1 on, and the module's options before.
        let find = |kafka: &str, option: &str, librdkafka: &str| match properties.peek(&[kafka]) {
            Some(_) => {
                let value = properties.get(&[kafka, librdkafka])?;
                properties.accept_option(option, &[value]);
                Some(value.to_owned())
            }
            None => properties.login_option(option, librdkafka),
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

        for (key, values) in CLIENT_CREDENTIALS {
            properties.accept(key, values);
        }
        Ok(Self {
            tls: if url.starts_with("https://") { tls::https::read(properties)? } else { http::Tls::default() },
            url,
            escapes_header: properties.flag("sasl.oauthbearer.header.urlencode")?,
            client_id,
            secret,
            scope: properties.login_option("scope", "sasl.oauthbearer.scope"),
            extensions: extensions(properties),
            token: Mutex::default(),
        })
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

    fn authorization(&self) -> String {
        let escape = |text: &str| match self.escapes_header {
            true => form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>(),
            false => text.to_owned(),
        };
        format!("Basic {}", BASE64_STANDARD.encode(format!("{}:{}", escape(&self.client_id), escape(&self.secret))))
    }

    fn request(&self) -> Result<Token> {
        let failure =
            |problem: String, is_retriable| Error::Provider { user: self.client_id.clone(), problem, is_retriable };
        let scope = self.scope.as_deref().map(|scope| ("scope", scope));
        let form = [("grant_type", "client_credentials")].into_iter().chain(scope);

        let received_at = Instant::now();
        let request = http::agent_with(&self.url, &self.tls).post(&self.url);
        let request = request.header("Authorization", self.authorization());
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
    for option in properties.module().options.keys() {
        if let Some(name) = option.strip_prefix("extension_")
            && let Some(value) = properties.module_option(option)
        {
            extensions.extend([name, "=", &value, "\x01"]);
        }
    }

    for pair in properties.get(&["sasl.oauthbearer.extensions"]).unwrap_or_default().split_terminator(',') {
        extensions.extend([pair.trim(), "\x01"]);
    }
    extensions
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use super::*;

    #[test]
    fn the_secret_is_escaped_on_request() {
        let read = |value: &str| {
            let text = format!(
                "{URL}=http://127.0.0.1:1\nsasl.oauthbearer.client.id=a:b\nsasl.oauthbearer.client.secret=a+b%2F/c =\n\
                 sasl.oauthbearer.header.urlencode={value}"
            );
            Provider::read(&Properties::parse("file".to_owned(), &text).unwrap())
        };
        for (value, login) in [("", "a:b:a+b%2F/c ="), ("True", "a%3Ab:a%2Bb%252F%2Fc+%3D")] {
            assert_eq!(read(value).unwrap().authorization(), format!("Basic {}", BASE64_STANDARD.encode(login)));
        }
        assert!(read("yes").is_err());
    }
}
