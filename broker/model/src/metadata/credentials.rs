//! The use of stored credentials: delegation tokens and SCRAM secrets.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use thalweg_protocol::scram::{self, Credential};

use super::{DelegationToken, ScramCredential, ScramMechanism, SecurityImage};
use crate::security::Principal;
use crate::security::secrets::SecretKeys;

impl DelegationToken {
    pub fn has_expired(&self, now_ms: i64) -> bool {
        self.max_timestamp_ms < now_ms || self.expiry_timestamp_ms < now_ms
    }

    /// Whether it may be renewed and expired by `principal`.
    pub fn may_be_renewed_by(&self, principal: &Principal) -> bool {
        let name = principal.to_string();
        self.owner == name || self.renewers.contains(&name)
    }

    pub fn concerns(&self, principal: &Principal) -> bool {
        let name = principal.to_string();
        self.concerned().any(|concerned| *concerned == name)
    }

    /// The token's owner, requester and renewers.
    pub fn concerned(&self) -> impl Iterator<Item = &String> {
        [&self.owner, &self.requester].into_iter().chain(&self.renewers)
    }
}

impl From<scram::Mechanism> for ScramMechanism {
    fn from(mechanism: scram::Mechanism) -> Self {
        match mechanism {
            scram::Mechanism::Sha256 => Self::Sha256,
            scram::Mechanism::Sha512 => Self::Sha512,
        }
    }
}

impl From<ScramMechanism> for scram::Mechanism {
    fn from(mechanism: ScramMechanism) -> Self {
        match mechanism {
            ScramMechanism::Sha256 => Self::Sha256,
            ScramMechanism::Sha512 => Self::Sha512,
        }
    }
}

impl SecurityImage {
    /// A quick test that no SCRAM user and no token differs. It can fail for equal images that were built apart.
    pub fn shares_credentials_with(&self, other: &Self) -> bool {
        self.scram.ptr_eq(&other.scram) && self.tokens.ptr_eq(&other.tokens)
    }

    /// `None` for an unknown user, or if `keys` cannot decrypt the credential.
    pub fn credential(&self, user: &str, mechanism: scram::Mechanism, keys: &SecretKeys) -> Option<Credential> {
        self.scram.get(&(user.into(), mechanism.into()))?.decode(keys)
    }
}

impl ScramCredential {
    pub fn encode(credential: &Credential) -> Self {
        Self {
            salt: STANDARD.encode(&credential.salt),
            stored_key: STANDARD.encode(&credential.stored_key),
            server_key: STANDARD.encode(&credential.server_key),
            iterations: i32::try_from(credential.iterations).unwrap_or(i32::MAX),
            incarnation: None,
        }
    }

    /// `None` if it was not written by [`ScramCredential::encode`], or `keys` lacks its key.
    fn decode(&self, keys: &SecretKeys) -> Option<Credential> {
        Some(Credential {
            salt: STANDARD.decode(&self.salt).ok()?,
            stored_key: STANDARD.decode(&*keys.reveal(&self.stored_key)?).ok()?,
            server_key: STANDARD.decode(&*keys.reveal(&self.server_key)?).ok()?,
            iterations: u32::try_from(self.iterations).ok()?,
        })
    }
}
