//! The cache of token providers' keys (`sasl.oauthbearer.jwks.endpoint.…`). Keys are fetched at startup, periodically,
//! and soon after a token names an unknown key.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use thalweg_model::security::sasl::{KeySource, SaslSettings};
use thalweg_protocol::redact::redact_urls;
use thalweg_protocol::unicode;
use thalweg_service::http_client;
use thalweg_service::jwt::{Key, Token, parse_set};
use thalweg_transport::tls::read_file;

const ANSWER_MAX_BYTES: u64 = 1 << 20;
/// The minimum interval between fetches triggered by unknown key ids.
const UNKNOWN_KEY_PAUSE: Duration = Duration::from_secs(10);

/// The keys of all sources, shared by the cores.
#[derive(Default)]
pub struct ProviderKeys(Mutex<BTreeMap<KeySource, Known>>);

#[derive(Default)]
struct Known {
    /// `None` until the first successful fetch.
    keys: Option<Arc<Vec<Key>>>,
    /// The time of the last fetch attempt.
    tried: Option<Instant>,
    failures: u32,
    /// The last error, kept so that it is logged only once.
    failure: Option<String>,
    /// A token named an unknown key.
    lacks_one: bool,
}

impl ProviderKeys {
    /// Whether a key of this source signed the token; `None` until its keys have loaded.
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

    /// Fetches the sources that are due. Blocks. After a failure, the previous keys stay in use.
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
                            url = redact_urls(&source.url),
                            "the key set has no usable signing key: all tokens are refused"
                        ),
                        keys => {
                            tracing::info!(url = redact_urls(&source.url), keys, "loaded new token verification keys")
                        }
                    }
                    self.keys = Some(Arc::new(keys));
                }
                (self.failures, self.failure, self.lacks_one) = (0, None, false);
            }
            Err(why) => {
                self.failures = self.failures.saturating_add(1);
                if self.failure.as_ref() != Some(&why) {
                    let goes_on =
                        if self.keys.is_some() { "the previous keys stay in use" } else { "all tokens are refused" };
                    tracing::error!(
                        url = redact_urls(&source.url),
                        "cannot fetch the token verification keys, so {goes_on}: {why}"
                    );
                    self.failure = Some(why);
                }
            }
        }
    }
}

fn fetch(url: &str) -> Result<Vec<Key>, String> {
    let bytes = match url.strip_prefix("file:") {
        Some(path) => read_file(Path::new(path.strip_prefix("//").unwrap_or(path)), ANSWER_MAX_BYTES)?,
        None => get(url).map_err(|error| error.to_string())?,
    };
    let text = unicode::decode(&bytes).map_err(|error| error.to_string())?;
    parse_set(text.as_bytes())
}

fn get(url: &str) -> Result<Vec<u8>, ureq::Error> {
    let mut answer = http_client::agent(url).get(url).call()?;
    answer.body_mut().with_config().limit(ANSWER_MAX_BYTES).read_to_vec()
}
