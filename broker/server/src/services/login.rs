//! Checks a password or bearer token that arrived over HTTP, by the SASL mechanisms of a listener.

use subtle::ConstantTimeEq as _;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::Principal;
use thalweg_model::security::sasl::{ListenerSasl, Mechanism};
use thalweg_model::security::secrets::SecretKeys;
use thalweg_protocol::scram::{self, Credential};
use thalweg_service::http::LoginError;
use thalweg_service::{Credentials, Login};

use crate::cores::Shared;
use crate::security::sasl::check_token;

pub(super) fn check(shared: &Shared, listener: usize, credentials: &Credentials) -> Result<Login, LoginError> {
    let (config, image) = (shared.services.config.load_full(), shared.services.image.load_full());
    let sasl = config.sasl.of(listener).ok_or(LoginError::Invalid)?;
    match credentials {
        Credentials::Password { user, password } => knows(sasl, &image, &config.secret_keys, user, password)
            .then(|| Login { principal: Principal::user(user.as_str()), expires_ms: None })
            .ok_or(LoginError::Invalid),
        Credentials::Bearer(token) => {
            sasl.session_of(Mechanism::OAuthBearer).ok_or(LoginError::Invalid)?;
            let now_ms = shared.clock.date().0;
            let claims = check_token(&sasl.bearer, token, &shared.provider_keys, now_ms)?;
            Ok(Login { principal: claims.principal, expires_ms: Some(claims.expires_ms) })
        }
    }
}

/// The nodes' secret keeps a stolen session from revealing a weak password.
pub(super) fn session_keys(shared: &Shared, listener: usize, user: &str) -> Vec<Vec<u8>> {
    let (config, image) = (shared.services.config.load_full(), shared.services.image.load_full());
    let Some(sasl) = config.sasl.of(listener) else { return Vec::new() };
    let verifier = |(mechanism, _): &(Mechanism, _)| match *mechanism {
        Mechanism::Plain => sasl.users.digest_of(user).map(<[u8]>::to_vec),
        Mechanism::Scram(mechanism) => {
            Some(image.security.credential(user, mechanism, &config.secret_keys)?.server_key)
        }
        Mechanism::OAuthBearer | Mechanism::Gssapi => None,
    };
    let mut verifiers: Vec<_> = sasl.mechanisms.iter().filter_map(verifier).collect();
    if verifiers.is_empty() {
        return Vec::new();
    }
    verifiers.sort();
    let key = scram::Mechanism::Sha256.hmac(&verifiers.concat(), format!("session {}", shared.cluster_id()).as_bytes());
    shared.node_secrets.as_ref().map_or_else(|| vec![key.clone()], |secrets| secrets.derive(&key))
}

fn knows(sasl: &ListenerSasl, image: &ClusterImage, keys: &SecretKeys, user: &str, password: &str) -> bool {
    let by = |(mechanism, _): &(Mechanism, _)| match *mechanism {
        Mechanism::Plain => sasl.users.knows(user, password),
        Mechanism::Scram(mechanism) => {
            let known = image.security.credential(user, mechanism, keys);
            // An unknown user costs as much time, so that timing does not reveal which users exist.
            let default = (Vec::new(), scram::Mechanism::ITERATIONS_MIN);
            let (salt, iterations) = known.as_ref().map_or(default, |known| (known.salt.clone(), known.iterations));
            let derived = Credential::of_password(mechanism, password.as_bytes(), salt, iterations);
            known.is_some_and(|known| known.stored_key.ct_eq(&derived.stored_key).into())
        }
        Mechanism::OAuthBearer | Mechanism::Gssapi => false,
    };
    !password.is_empty() && sasl.mechanisms.iter().any(by)
}
