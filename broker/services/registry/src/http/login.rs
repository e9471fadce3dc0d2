//! HTTP basic and bearer authentication, against the users of a Kafka listener.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderMap};
use sha2::{Digest as _, Sha256};
use thalweg_service::workers::Workers;
use thalweg_service::{Caller, Credentials, Host, Login};

use super::Server;
use crate::error::{Code, Result, refuse};
use crate::limits::{LOGIN_LIFETIME, LOGINS_CACHED_MAX};

/// Every request carries its password, and checking one takes milliseconds.
pub(super) struct Logins {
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
    /// An index into `listeners`.
    listener: usize,
}

struct Recent {
    login: Login,
    at: Instant,
    /// Any change of the metadata could be one of the user's password.
    metadata_version: u64,
}

impl Logins {
    pub(super) fn new() -> Self {
        Self { recent: Mutex::default(), verdicts: Mutex::default(), checker: Workers::new(1) }
    }

    /// Blocks. Only a password that is new from its address counts as a guess. So an application with an outdated one
    /// locks out no other, and a guesser locks out none that is running.
    fn check(&self, host: &dyn Host, attempt: &Attempt) -> Result<Login> {
        let Attempt { credentials, digest, address, listener } = attempt;
        let mut verdicts = self.verdicts.lock().unwrap_or_else(PoisonError::into_inner);
        let braked = match (credentials, verdicts.get(&(*digest, address.ip()))) {
            (Credentials::Bearer(_), _) | (_, Some(true)) => None,
            (_, Some(false)) => Some((STANDARD.encode(digest), None)),
            (Credentials::Password { user, .. }, None) => Some((user.clone(), Some(address.ip()))),
        };
        if let Some((name, from)) = &braked
            && let Err(wait) = host.brake().attempt(name, *from)
        {
            refuse!(
                TooManyLogins,
                "Too many failed logins: check the user and password, and try again in {} s.",
                wait.as_secs() + 1
            );
        }

        let login = host.log_in(crate::NAME, *listener, *address, credentials);
        if let (Some(_), Some((name, from))) = (&login, &braked) {
            host.brake().succeed(name, *from);
        }
        if verdicts.len() >= 2 * LOGINS_CACHED_MAX {
            let valid = verdicts.drain().filter(|(_, is_valid)| *is_valid).take(LOGINS_CACHED_MAX).collect();
            *verdicts = valid;
        }
        verdicts.insert((*digest, address.ip()), login.is_some());
        login.ok_or_else(|| Code::Unauthenticated.because("Unauthorized: the user, password or token is not valid."))
    }

    fn recent(&self) -> MutexGuard<'_, HashMap<(HeaderDigest, IpAddr), Recent>> {
        self.recent.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Server {
    /// Without SASL on the listener, the user is that of the connection.
    pub(super) async fn authenticate(&self, headers: &HeaderMap, peer: &Caller) -> Result<Caller> {
        let host = self.service.broker.host();
        // Until then the node has neither users nor access rules.
        if !host.is_ready() {
            refuse!(Busy, "This node is starting. Try again, or another node.");
        }
        let config = host.config();
        if config.sasl.of(self.security).is_none() {
            return Ok(peer.clone());
        }
        let Some(header) = headers.get(AUTHORIZATION) else {
            refuse!(Unauthenticated, "Unauthorized: send a user and password by HTTP basic, or a bearer token.");
        };
        let (digest, metadata_version) = (Sha256::digest(header).into(), host.image().version);
        let holds = |recent: &&Recent| {
            recent.metadata_version == metadata_version
                && recent.at.elapsed() < LOGIN_LIFETIME
                && recent.login.expires_ms.is_none_or(|expires_ms| host.date_ms() < expires_ms)
        };
        if let Some(recent) = self.logins.recent().get(&(digest, peer.address.ip())).filter(holds) {
            return Ok(Caller { principal: recent.login.principal.clone(), address: peer.address });
        }
        let Some(credentials) = header.to_str().ok().and_then(credentials) else {
            refuse!(Unauthenticated, "Unauthorized: the header Authorization is neither Basic nor Bearer.");
        };
        let address = peer.address;
        let attempt = Attempt { credentials, digest, address, listener: self.security };
        let logins = Arc::clone(&self.logins);
        let broker = self.service.broker.clone();
        let checked = self.logins.checker.run(move || logins.check(broker.host(), &attempt)).await;
        if checked.is_err() {
            tokio::time::sleep(config.sasl.failure_delay).await;
        }

        let login = checked?;
        let caller = Caller { principal: login.principal.clone(), address };
        let mut recent = self.logins.recent();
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
