//! HTTP basic and bearer authentication, against the users of a Kafka listener.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::header::{AUTHORIZATION, HeaderMap};
use sha2::{Digest as _, Sha256};
use thalweg_service::workers::Workers;
use thalweg_service::{Caller, Credentials, Login};

use super::Server;
use crate::error::{Code, Result, refuse};
use crate::limits::{LOGIN_LIFETIME, LOGINS_CACHED_MAX};

/// Every request carries its password, and checking one takes milliseconds.
pub(super) struct Logins {
    /// By the digest of the header.
    recent: Mutex<HashMap<[u8; 32], Recent>>,
    checker: Workers,
}

struct Recent {
    login: Login,
    at: Instant,
    /// Any change of the metadata could be one of the user's password.
    metadata_version: u64,
}

impl Logins {
    pub(super) fn new() -> Self {
        Self { recent: Mutex::default(), checker: Workers::new(1) }
    }

    fn recent(&self) -> MutexGuard<'_, HashMap<[u8; 32], Recent>> {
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
        if let Some(recent) = self.logins.recent().get(&digest).filter(holds) {
            return Ok(Caller { principal: recent.login.principal.clone(), address: peer.address });
        }
        let Some(credentials) = header.to_str().ok().and_then(credentials) else {
            refuse!(Unauthenticated, "Unauthorized: the header Authorization is neither Basic nor Bearer.");
        };
        let (service, security, address) = (Arc::clone(&self.service), self.security, peer.address);
        let check = move || service.broker.host().log_in(crate::NAME, security, address, &credentials);
        let Some(login) = self.logins.checker.run(check).await else {
            tokio::time::sleep(config.sasl.failure_delay).await;
            return Err(Code::Unauthenticated.because("Unauthorized: the user, password or token is not valid."));
        };
        let caller = Caller { principal: login.principal.clone(), address };
        let mut recent = self.logins.recent();
        if recent.len() >= LOGINS_CACHED_MAX {
            recent.clear();
        }
        recent.insert(digest, Recent { login, at: Instant::now(), metadata_version });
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
