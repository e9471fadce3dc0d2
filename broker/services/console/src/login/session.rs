//! Sessions, as signed cookies. Any node checks one alone, so the console also works while the cluster is broken.
//!
//! A password's session is signed with a key that follows from the user's credentials. It therefore ends when the user
//! is deleted or gets another password.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};

use crate::{Console, now_ms};

const ENDED_MAX: usize = 10_000;

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Method {
    Password,
    Oidc,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct Session {
    method: Method,
    pub(super) user: String,
    pub(super) id: String,
    expires_ms: i64,
}

/// The sessions that were logged out on this node, by their expiry.
#[derive(Default)]
pub(super) struct Ended(RefCell<BTreeSet<(i64, String)>>);

impl Ended {
    pub(super) fn add(&self, session: &Session) {
        let mut ended = self.0.borrow_mut();
        while ended.len() >= ENDED_MAX || ended.first().is_some_and(|(expires_ms, _)| *expires_ms < now_ms()) {
            ended.pop_first();
        }
        ended.insert((session.expires_ms, session.id.clone()));
    }

    fn has(&self, session: &Session) -> bool {
        self.0.borrow().contains(&(session.expires_ms, session.id.clone()))
    }
}

impl Session {
    pub(super) fn new(method: Method, user: &str, lifetime: Duration) -> Self {
        let expires_ms = now_ms().saturating_add(lifetime.as_millis().try_into().unwrap_or(i64::MAX));
        Self { method, user: user.to_owned(), id: super::random(), expires_ms }
    }

    /// The cookie. `None` for an unknown user.
    pub(super) fn seal(&self, console: &Console) -> Option<String> {
        let content = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).ok()?);
        let signature = hmac::sign(self.keys(console).first()?, content.as_bytes());
        Some(format!("{content}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// The error has the method that the cookie claims.
    pub(super) fn open(console: &Console, cookie: &str) -> Result<Self, Option<Method>> {
        let (content, signature) = cookie.split_once('.').ok_or(None)?;
        let decode = |text| URL_SAFE_NO_PAD.decode(text).map_err(|_| None);
        let (session, signature) =
            (serde_json::from_slice::<Self>(&decode(content)?).map_err(|_| None)?, decode(signature)?);
        let is_signed =
            session.keys(console).iter().any(|key| hmac::verify(key, content.as_bytes(), &signature).is_ok());
        let holds = is_signed && now_ms() < session.expires_ms && !console.logins.ended.has(&session);
        if holds { Ok(session) } else { Err(Some(session.method)) }
    }

    fn keys(&self, console: &Console) -> Vec<hmac::Key> {
        let host = console.broker.host();
        let secrets = match (self.method, &console.settings.oidc) {
            (Method::Password, _) => host.session_keys(console.settings.security_listener, &self.user),
            (Method::Oidc, Some(oidc)) => {
                vec![format!("session {} {}", host.cluster_id(), oidc.client_secret.reveal()).into_bytes()]
            }
            (Method::Oidc, None) => Vec::new(),
        };
        secrets.iter().map(|secret| hmac::Key::new(hmac::HMAC_SHA256, secret)).collect()
    }
}
