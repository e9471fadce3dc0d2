//! Continues a session after its ID token, with the provider's refresh token. A cookie holds that token, encrypted, so
//! any node can do it.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::SystemRandom;
use tokio::sync::Mutex;

use super::provider::Vouched;
use super::session::{Cookies, Session};
use crate::Console;

/// A browser keeps 4 KiB, with the cookie's name.
const COOKIE_BYTES_MAX: usize = 4000;
/// For the renewals ahead, which a hanging provider holds up one after another.
const WAITING_TIME_MAX: Duration = Duration::from_secs(5);
const REMEMBERED_FOR: Duration = Duration::from_secs(10);
const REMEMBERED_MAX: usize = 256;

/// The recent ones, oldest first. A browser sends several requests with one cookie, and a provider may take the second
/// use of a refresh token for a theft.
#[derive(Default)]
pub(super) struct Renewals(Mutex<VecDeque<Renewal>>);

struct Renewal {
    cookie: String,
    at: Instant,
    outcome: Option<(Session, Cookies)>,
}

impl Renewals {
    /// `None` if the provider refuses or fails. The browser then tries there itself.
    pub(super) async fn renew(&self, console: &Console, lapsed: &Session, cookie: &str) -> Option<(Session, Cookies)> {
        let refresh_token = open(console, lapsed, cookie)?;
        let _place = console.logins.take_place().ok()?;
        let mut recent = tokio::time::timeout(WAITING_TIME_MAX, self.0.lock()).await.ok()?;
        recent.retain(|renewal| renewal.at.elapsed() < REMEMBERED_FOR);
        if let Some(renewal) = recent.iter().find(|renewal| renewal.cookie == cookie) {
            return renewal.outcome.clone();
        }

        let vouched =
            console.logins.provider.refresh(console.settings.oidc.as_ref()?, lapsed.user.clone(), refresh_token).await;
        let vouched = vouched.inspect_err(|why| tracing::debug!(why, "the provider has not renewed a session"));
        let outcome = vouched.ok().map(|vouched| extend(console, lapsed.clone(), &vouched));
        if recent.len() == REMEMBERED_MAX {
            recent.pop_front();
        }
        recent.push_back(Renewal { cookie: cookie.to_owned(), at: Instant::now(), outcome: outcome.clone() });
        outcome
    }
}

pub(super) fn extend(console: &Console, session: Session, vouched: &Vouched) -> (Session, Cookies) {
    assert_eq!(session.user, vouched.user, "the provider has vouched for another user");
    let mut session = session.vouched_until(vouched.expires_ms);
    session.groups.clone_from(&vouched.groups);
    let renewal = vouched.refresh_token.as_ref().and_then(|token| seal(console, &session, token));
    let cookies = Cookies { session: session.seal(console).unwrap_or_default(), renewal };
    (session, cookies)
}

/// Each session has its own, so a token renews no other.
fn key(console: &Console, session: &Session) -> Option<LessSafeKey> {
    let secret = hmac::Key::new(hmac::HMAC_SHA256, console.settings.oidc.as_ref()?.client_secret.reveal().as_bytes());
    let derived = hmac::sign(&secret, format!("renewal {}", session.id).as_bytes());
    UnboundKey::new(&AES_256_GCM, derived.as_ref()).ok().map(LessSafeKey::new)
}

fn seal(console: &Console, session: &Session, token: &str) -> Option<String> {
    let nonce: [u8; NONCE_LEN] = ring::rand::generate(&SystemRandom::new()).ok()?.expose();
    let mut sealed = token.as_bytes().to_vec();
    key(console, session)?
        .seal_in_place_append_tag(Nonce::assume_unique_for_key(nonce), Aad::empty(), &mut sealed)
        .ok()?;
    let cookie = URL_SAFE_NO_PAD.encode([&nonce, sealed.as_slice()].concat());
    (cookie.len() <= COOKIE_BYTES_MAX).then_some(cookie)
}

fn open(console: &Console, session: &Session, cookie: &str) -> Option<String> {
    let mut bytes = URL_SAFE_NO_PAD.decode(cookie).ok()?;
    let (nonce, sealed) = bytes.split_first_chunk_mut()?;
    let token =
        key(console, session)?.open_in_place(Nonce::assume_unique_for_key(*nonce), Aad::empty(), sealed).ok()?;
    String::from_utf8(token.to_vec()).ok()
}
