//! Sessions, as signed cookies. Any node checks one alone, so the console also works while the cluster is broken.
//!
//! A password's session is signed with a key that follows from the user's credentials. It therefore ends when the user
//! is deleted or gets another password.

use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::hmac;
use serde::{Deserialize, Serialize};
use thalweg_model::metadata::Logout;

use crate::http::Reply;
use crate::http::cookies::Cookie;
use crate::{Console, now_ms};

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Method {
    Password,
    Oidc,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Session {
    pub(super) method: Method,
    pub(super) user: String,
    /// `None` if the login did not ask for groups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) groups: Option<Vec<String>>,
    pub(super) id: String,
    /// After this the provider must vouch for the user again.
    pub(super) expires_ms: i64,
    /// The end of a session that can be renewed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ends_ms: Option<i64>,
}

/// The cookies of a login.
#[derive(Clone)]
pub(crate) struct Cookies {
    pub(super) session: String,
    pub(super) renewal: Option<String>,
}

impl Cookies {
    pub(crate) fn set(&self, console: &Console, reply: Reply) -> Reply {
        // The cookie outlives a session of the provider, which then begins again without a form.
        let lifetime = Some(console.settings.session + Duration::from_secs(1));
        let reply = Cookie::Session.set(console, reply, &self.session, lifetime);
        match &self.renewal {
            Some(renewal) => Cookie::Renewal.set(console, reply, renewal, lifetime),
            None => reply,
        }
    }
}

impl Session {
    pub(super) fn new(method: Method, user: &str, lifetime: Duration) -> Self {
        let expires_ms = now_ms().saturating_add(lifetime.as_millis().try_into().unwrap_or(i64::MAX));
        Self { method, user: user.to_owned(), groups: None, id: super::random(), expires_ms, ends_ms: None }
    }

    pub(super) fn vouched_until(self, expires_ms: i64) -> Self {
        let ends_ms = self.ends_ms();
        Self { expires_ms: expires_ms.min(ends_ms), ends_ms: Some(ends_ms), ..self }
    }

    pub(super) fn has_lapsed(&self) -> bool {
        self.expires_ms <= now_ms()
    }

    /// The metadata gets only a digest of the id, which is a part of the forms' token.
    pub(super) fn logout(&self) -> Logout {
        Logout { ends_ms: self.ends_ms(), session: super::hashed(&self.id), user: self.user.clone() }
    }

    fn ends_ms(&self) -> i64 {
        self.ends_ms.unwrap_or(self.expires_ms)
    }

    /// The cookie. `None` for an unknown user.
    pub(super) fn seal(&self, console: &Console) -> Option<String> {
        let content = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self).ok()?);
        let signature = hmac::sign(self.keys(console).first()?, content.as_bytes());
        Some(format!("{content}.{}", URL_SAFE_NO_PAD.encode(signature)))
    }

    /// It may have lapsed. The error has the method that the cookie claims.
    pub(super) fn open(console: &Console, cookie: &str) -> Result<Self, Option<Method>> {
        let (content, signature) = cookie.split_once('.').ok_or(None)?;
        let decode = |text| URL_SAFE_NO_PAD.decode(text).map_err(|_| None);
        let (session, signature) =
            (serde_json::from_slice::<Self>(&decode(content)?).map_err(|_| None)?, decode(signature)?);
        let is_signed =
            session.keys(console).iter().any(|key| hmac::verify(key, content.as_bytes(), &signature).is_ok());
        let holds = is_signed && now_ms() < session.ends_ms() && !super::logout::has_happened(console, &session);
        if holds && session.fits_settings(console) { Ok(session) } else { Err(Some(session.method)) }
    }

    /// A session from before `thalweg.oauth.groups.claim` was set or removed has the wrong rights.
    fn fits_settings(&self, console: &Console) -> bool {
        let has_claim = console.settings.oidc.as_ref().is_some_and(|oidc| oidc.groups_claim.is_some());
        self.groups.is_some() == (self.method == Method::Oidc && has_claim)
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
