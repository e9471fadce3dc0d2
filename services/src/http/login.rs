//! HTTP basic and bearer authentication, against the users of a Kafka listener.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderMap};
use sha2::{Digest as _, Sha256};

use crate::workers::Workers;
use crate::{Broker, Caller, Credentials, Login};

const LOGINS_CACHED_MAX: usize = 4096;
const LOGIN_LIFETIME: Duration = Duration::from_secs(60);

#[derive(Debug, thiserror::Error)]
pub enum LoginError {
    #[error("This node is starting. Try again, or another node.")]
    Starting,
    #[error("This node has not loaded the keys that verify tokens. Try again, or another node.")]
    NoKeys,
    #[error("Unauthorized: send a user and password by HTTP basic, or a bearer token.")]
    Missing,
    #[error("Unauthorized: the header Authorization is neither Basic nor Bearer.")]
    Malformed,
    #[error("Unauthorized: the user, password or token is not valid.")]
    Invalid,
    #[error("Too many failed logins: check the user and password, and try again in {seconds} s.")]
    Braked { seconds: u64 },
}

/// Every request carries its password, and checking one takes milliseconds.
pub struct Logins {
    service: &'static str,
    broker: Broker,
    /// An index into `listeners`.
    listener: usize,
    recent: Mutex<HashMap<(HeaderDigest, IpAddr), Recent>>,
    /// Whether a header was valid when it last came from an address.
    verdicts: Mutex<HashMap<(HeaderDigest, IpAddr), bool>>,
    /// One thread, so a client's parallel requests do not count as failures while they wait.
    checker: Workers,
}

type HeaderDigest = [u8; 32];

struct Attempt {
    credentials: Credentials,
    digest: HeaderDigest,
    address: SocketAddr,
}

struct Recent {
    login: Login,
    at: Instant,
    /// Any change of the metadata could be one of the user's password.
    metadata_version: u64,
}

impl Logins {
    pub fn new(service: &'static str, broker: Broker, listener: usize) -> Arc<Self> {
        Arc::new(Self {
            service,
            broker,
            listener,
            recent: Mutex::default(),
            verdicts: Mutex::default(),
            checker: Workers::new(1),
        })
    }

    /// Blocks. Only a password that is new from its address counts as a guess. So an application with an outdated one
    /// locks out no other, and a guesser locks out none that is running.
    fn check(&self, attempt: &Attempt) -> Result<Login, LoginError> {
        let host = self.broker.host();
        let Attempt { credentials, digest, address } = attempt;
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        let braked = match (credentials, verdicts.get(&(*digest, address.ip()))) {
            (Credentials::Bearer(_), _) | (_, Some(true)) => None,
            (_, Some(false)) => Some((STANDARD.encode(digest), None)),
            (Credentials::Password { user, .. }, None) => Some((user.clone(), Some(address.ip()))),
        };
        if let Some((name, from)) = &braked
            && let Err(wait) = host.brake().attempt(name, *from)
        {
            return Err(LoginError::Braked { seconds: wait.as_secs() + 1 });
        }

        let login = host.log_in(self.service, self.listener, *address, credentials);
        if let (Ok(_), Some((name, from))) = (&login, &braked) {
            host.brake().succeed(name, *from);
        }
        if verdicts.len() >= 2 * LOGINS_CACHED_MAX {
            let valid = verdicts.drain().filter(|(_, is_valid)| *is_valid).take(LOGINS_CACHED_MAX).collect();
            *verdicts = valid;
        }
        verdicts.insert((*digest, address.ip()), login.is_ok());
        login
    }

    fn recent(&self) -> MutexGuard<'_, HashMap<(HeaderDigest, IpAddr), Recent>> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Without SASL on the listener, the user is that of the connection.
    pub async fn authenticate(self: &Arc<Self>, headers: &HeaderMap, peer: &Caller) -> Result<Caller, LoginError> {
        let host = self.broker.host();
        // Until then the node has neither users nor access rules.
        if !host.is_ready() {
            return Err(LoginError::Starting);
        }
        let config = host.config();
        if config.sasl.of(self.listener).is_none() {
            return Ok(peer.clone());
        }
        let header = headers.get(AUTHORIZATION).ok_or(LoginError::Missing)?;
        let digest = Sha256::digest(header).into();
        if let Some(caller) = self.remembered(digest, peer.address) {
            return Ok(caller);
        }
        let credentials = header.to_str().ok().and_then(credentials).ok_or(LoginError::Malformed)?;
        let address = peer.address;
        let attempt = Attempt { credentials, digest, address };
        let logins = Arc::clone(self);
        let checked = self.checker.run(move || logins.check_once(&attempt)).await;
        if checked.is_err() {
            tokio::time::sleep(config.sasl.failure_delay).await;
        }
        checked
    }

    fn remembered(&self, digest: HeaderDigest, address: SocketAddr) -> Option<Caller> {
        let host = self.broker.host();
        let metadata_version = host.image().version;
        let holds = |recent: &&Recent| {
            recent.metadata_version == metadata_version
                && recent.at.elapsed() < LOGIN_LIFETIME
                && recent.login.expires_ms.is_none_or(|expires_ms| host.date_ms() < expires_ms)
        };
        let principal = self.recent().get(&(digest, address.ip())).filter(holds)?.login.principal.clone();
        Some(Caller { principal, address })
    }

    /// Blocks. After a change of the metadata, all streams of a user queue here, and only the first needs a hash.
    fn check_once(&self, attempt: &Attempt) -> Result<Caller, LoginError> {
        let Attempt { digest, address, .. } = *attempt;
        if let Some(caller) = self.remembered(digest, address) {
            return Ok(caller);
        }
        let metadata_version = self.broker.host().image().version;
        let login = self.check(attempt)?;

        let caller = Caller { principal: login.principal.clone(), address };
        let mut recent = self.recent();
        if recent.len() >= LOGINS_CACHED_MAX {
            recent.clear();
        }
        recent.insert((digest, address.ip()), Recent { login, at: Instant::now(), metadata_version });
        Ok(caller)
    }
}

fn credentials(header: &str) -> Option<Credentials> {
    let (scheme, rest) = header.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(Credentials::Bearer(rest.trim().to_owned()));
    }
    let decoded = scheme.eq_ignore_ascii_case("basic").then(|| STANDARD.decode(rest.trim()))?.ok()?;
    let (user, password) = std::str::from_utf8(&decoded).ok()?.split_once(':')?;
    Some(Credentials::Password { user: user.to_owned(), password: password.to_owned() })
}
