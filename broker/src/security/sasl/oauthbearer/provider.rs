//! The keys of those who give out tokens (`sasl.oauthbearer.jwks.endpoint.…`): fetched before clients are served, again from time to time,
//! and soon when a token names one that is not there.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_model::security::sasl::{KeySource, SaslSettings};
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::keys::{Key, parse_set};
use super::token::Token;
use crate::security::tls::{cryptography, read_file};

const ANSWER_MAX_BYTES: u64 = 1 << 20;
const ANSWER_TIME_MAX: Duration = Duration::from_secs(10);
/// Names of keys that are made up have keys fetched no more often than this.
const UNKNOWN_KEY_PAUSE: Duration = Duration::from_secs(10);

/// What is known of all sources; shared by the cores.
#[derive(Default)]
pub struct ProviderKeys(Mutex<BTreeMap<KeySource, Known>>);

#[derive(Default)]
struct Known {
    /// Nothing before they were had for the first time.
    keys: Option<Arc<Vec<Key>>>,
    /// When they were fetched last, or should have been; nothing before the first time.
    tried: Option<Instant>,
    failures: u32,
    /// Why the last time failed: it is said once.
    failure: Option<String>,
    /// A token named a key that is not there.
    lacks_one: bool,
}

impl ProviderKeys {
    /// Whether a key of this source has signed the token; `None` as long as its keys were never had.
    pub(super) fn vouch(&self, source: &KeySource, token: &Token<'_>) -> Option<bool> {
        let keys = self.lock().get(source)?.keys.clone()?;
        let name = token.header("kid");
        let mut named = keys.iter().filter(|key| key.is_called(name)).peekable();
        if named.peek().is_none()
            && let Some(known) = self.lock().get_mut(source)
        {
            known.lacks_one = true;
        }
        Some(named.any(|key| key.has_signed(token)))
    }

    /// Whether [`ProviderKeys::renew`] has something to do.
    pub fn is_due(&self, settings: &SaslSettings, now: Instant) -> bool {
        let known = self.lock();
        settings.key_sources().any(|source| known.get(source).is_none_or(|known| known.is_due(source, now)))
    }

    /// Fetches what is due; blocks. Where that fails, the keys of before go on.
    pub fn renew(&self, settings: &SaslSettings, now: Instant) {
        for source in settings.key_sources() {
            if self.lock().entry(source.clone()).or_default().is_due(source, now) {
                let fetched = fetch(&source.url);
                self.lock().entry(source.clone()).or_default().take(fetched, source, now);
            }
        }
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<KeySource, Known>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Known {
    fn is_due(&self, source: &KeySource, now: Instant) -> bool {
        let Some(tried) = self.tried else { return true };
        let pause = match self.failures {
            0 if self.lacks_one => UNKNOWN_KEY_PAUSE.min(source.refresh_interval),
            0 => source.refresh_interval,
            failures => source.retry_pause.saturating_mul(1 << (failures - 1).min(16)).min(source.retry_pause_max),
        };
        now.saturating_duration_since(tried) >= pause
    }

    fn take(&mut self, fetched: Result<Vec<Key>, String>, source: &KeySource, now: Instant) {
        self.tried = Some(now);
        match fetched {
            Ok(keys) => {
                if self.keys.as_deref() != Some(&keys) {
                    match keys.len() {
                        0 => tracing::error!(
                            url = source.url,
                            "no key there signs tokens that are taken: nobody gets in with one"
                        ),
                        keys => tracing::info!(url = source.url, keys, "tokens are checked with new keys"),
                    }
                    self.keys = Some(Arc::new(keys));
                }
                (self.failures, self.failure, self.lacks_one) = (0, None, false);
            }
            Err(why) => {
                self.failures = self.failures.saturating_add(1);
                if self.failure.as_ref() != Some(&why) {
                    let goes_on =
                        if self.keys.is_some() { "those of before go on" } else { "nobody gets in with a token" };
                    tracing::error!(
                        url = source.url,
                        "cannot get the keys that tokens are checked with, {goes_on}: {why}"
                    );
                    self.failure = Some(why);
                }
            }
        }
    }
}

fn fetch(url: &str) -> Result<Vec<Key>, String> {
    let text = match url.strip_prefix("file:") {
        Some(path) => read_file(Path::new(path.strip_prefix("//").unwrap_or(path)), ANSWER_MAX_BYTES)?,
        None => get(url).map_err(|error| error.to_string())?,
    };
    parse_set(&text)
}

/// Over TLS the provider needs a certificate that this host trusts.
fn get(url: &str) -> Result<Vec<u8>, ureq::Error> {
    let trusted = rustls_native_certs::load_native_certs().certs;
    let trusted: Vec<_> = trusted.iter().map(|certificate| Certificate::from_der(certificate).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::new_with_certs(&trusted))
        .unversioned_rustls_crypto_provider(Arc::new(cryptography()));
    // For any URL, as the provider may send us on to another; but not from TLS to what anybody could answer.
    let config = ureq::Agent::config_builder()
        .timeout_global(Some(ANSWER_TIME_MAX))
        .https_only(url.starts_with("https:"))
        .tls_config(tls.build());
    let mut answer = config.build().new_agent().get(url).call()?;
    answer.body_mut().with_config().limit(ANSWER_MAX_BYTES).read_to_vec()
}
