//! The credentials, ACLs, quotas, delegation tokens and logouts in the image.

use std::collections::BTreeMap;
use std::num::NonZeroU32;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use super::{Command, ImageRecord, Logout, Logouts, Outcome, Rejection};
use crate::limits::ACLS_PER_COMMAND_MAX;
use crate::quota::find::QuotaEntity;
use crate::security::acl::{Acl, AclFilter, AclIndex, Matches};

/// The security part of the image; empty in a new cluster.
#[derive(Clone, Default, PartialEq, Debug)]
pub struct SecurityImage {
    pub acls: OrdSet<Arc<Acl>>,
    /// The same ACLs, indexed for authorization.
    pub acl_index: AclIndex,
    /// By user and mechanism.
    pub scram: OrdMap<(Arc<str>, ScramMechanism), Arc<ScramCredential>>,
    /// By entity. Values are Kafka's numbers as text.
    pub quotas: OrdMap<QuotaEntity, Arc<BTreeMap<String, String>>>,
    /// By token id.
    pub tokens: OrdMap<Arc<str>, Arc<DelegationToken>>,
    pub logouts: Logouts,
}

/// The numbers are those of Kafka's protocol.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Serialize, Deserialize)]
#[repr(i8)]
pub enum ScramMechanism {
    #[serde(rename = "SCRAM-SHA-256")]
    Sha256 = 1,
    #[serde(rename = "SCRAM-SHA-512")]
    Sha512 = 2,
}

/// The stored verifier of a password (RFC 5802). Bytes are in base64.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScramCredential {
    pub salt: String,
    pub stored_key: String,
    pub server_key: String,
    pub iterations: i32,
    /// Tells a user from a deleted one of the same name. It is drawn at random, and stays when the password changes.
    /// Needs cluster level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<NonZeroU32>,
}

/// A delegation token (KIP-48). Its secret is derived from its id and `delegation.token.secret.key`.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DelegationToken {
    pub token_id: String,
    /// `User:alice`
    pub owner: String,
    pub requester: String,
    pub renewers: Vec<String>,
    pub issue_timestamp_ms: i64,
    pub max_timestamp_ms: i64,
    pub expiry_timestamp_ms: i64,
}

/// A change to the [`SecurityImage`]; part of [`Command`].
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "change", rename_all = "snake_case", deny_unknown_fields)]
pub enum SecurityChange {
    /// ACLs that already exist are ignored.
    CreateAcls {
        acls: Vec<Acl>,
    },
    DeleteAcls {
        acls: Vec<Acl>,
    },
    SetScramCredential {
        user: String,
        mechanism: ScramMechanism,
        credential: ScramCredential,
    },
    DeleteScramCredential {
        user: String,
        mechanism: ScramMechanism,
    },
    /// An entity without any remaining quota is removed.
    SetQuotas {
        entity: QuotaEntity,
        set: BTreeMap<String, String>,
        unset: Vec<String>,
    },
    SetToken {
        token: DelegationToken,
    },
    /// Ignored if the token has been deleted.
    RenewToken {
        token_id: String,
        expiry_timestamp_ms: i64,
    },
    DeleteToken {
        token_id: String,
    },
    /// Needs cluster level 6. With a date, it also forgets the logouts of sessions that have ended.
    LogOut {
        logout: Logout,
        date_ms: Option<i64>,
    },
}

impl From<SecurityChange> for Command {
    fn from(change: SecurityChange) -> Self {
        Self::ChangeSecurity { change }
    }
}

impl SecurityImage {
    /// A user's credentials, by mechanism.
    pub fn scram_of(&self, user: &str) -> impl Iterator<Item = (ScramMechanism, &Arc<ScramCredential>)> {
        let user: Arc<str> = user.into();
        let mechanisms = [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter();
        mechanisms.filter_map(move |mechanism| Some((mechanism, self.scram.get(&(Arc::clone(&user), mechanism))?)))
    }

    /// `None` for an unknown SCRAM user. Users from before cluster level 7 share the incarnation 1.
    pub fn incarnation_of(&self, user: &str) -> Option<NonZeroU32> {
        let (_, credential) = self.scram_of(user).next()?;
        Some(credential.incarnation.unwrap_or(NonZeroU32::MIN))
    }

    pub fn search_acls(&self, filter: &AclFilter<'_>) -> Matches<'_> {
        filter.search(&self.acls, &self.acl_index)
    }

    pub(super) fn apply(&mut self, change: SecurityChange) -> Result<Outcome, Rejection> {
        match change {
            SecurityChange::CreateAcls { acls } => self.create_acls(acls),
            SecurityChange::DeleteAcls { acls } => {
                for acl in &acls {
                    if self.acls.remove(acl).is_some() {
                        self.acl_index.remove(acl);
                    }
                }
            }
            SecurityChange::SetScramCredential { user, mechanism, mut credential } => {
                if let Some((_, earlier)) = self.scram_of(&user).next() {
                    credential.incarnation = earlier.incarnation;
                }
                self.scram.insert((user.into(), mechanism), Arc::new(credential));
            }
            SecurityChange::DeleteScramCredential { user, mechanism } => {
                self.scram.remove(&(user.into(), mechanism));
            }
            SecurityChange::SetQuotas { entity, set, unset } => {
                let mut quotas = self.quotas.get(&entity).map(|old| (**old).clone()).unwrap_or_default();
                super::apply::change_configs(&mut quotas, set, &unset);
                if quotas.is_empty() {
                    self.quotas.remove(&entity);
                } else {
                    self.quotas.insert(entity, Arc::new(quotas));
                }
            }
            SecurityChange::SetToken { token } => {
                self.tokens.insert(token.token_id.as_str().into(), Arc::new(token));
            }
            SecurityChange::RenewToken { token_id, expiry_timestamp_ms } => {
                if let Some(token) = self.tokens.get_mut(token_id.as_str()) {
                    Arc::make_mut(token).expiry_timestamp_ms = expiry_timestamp_ms;
                }
            }
            SecurityChange::DeleteToken { token_id } => {
                self.tokens.remove(token_id.as_str());
            }
            SecurityChange::LogOut { logout, date_ms } => {
                if let Some(date_ms) = date_ms {
                    self.logouts.expire(date_ms);
                }
                self.logouts.add(logout);
            }
        }
        Ok(Outcome::Done)
    }

    pub fn create_acls(&mut self, acls: Vec<Acl>) {
        for acl in acls.into_iter().map(Arc::new) {
            if self.acls.insert(Arc::clone(&acl)).is_none() {
                self.acl_index.insert(&acl);
            }
        }
    }

    /// The changes that rebuild this image from an empty one.
    pub(super) fn records(&self) -> impl Iterator<Item = ImageRecord> {
        let Self { acls, acl_index: _, scram, quotas, tokens, logouts } = self;
        // ACLs are split across records, because an oversized record could not be read back.
        let mut acls = acls.iter();
        let acls = std::iter::from_fn(move || {
            let part: Vec<Acl> = acls.by_ref().take(ACLS_PER_COMMAND_MAX).map(|acl| Acl::clone(acl)).collect();
            (!part.is_empty()).then_some(SecurityChange::CreateAcls { acls: part })
        });
        let scram = scram.iter().map(|((user, mechanism), credential)| SecurityChange::SetScramCredential {
            user: user.to_string(),
            mechanism: *mechanism,
            credential: ScramCredential::clone(credential),
        });
        let quotas = quotas.iter().map(|(entity, quotas)| SecurityChange::SetQuotas {
            entity: entity.clone(),
            set: (**quotas).clone(),
            unset: Vec::new(),
        });
        let tokens = tokens.values().map(|token| SecurityChange::SetToken { token: DelegationToken::clone(token) });
        let logouts = logouts.iter().map(|logout| SecurityChange::LogOut { logout: logout.clone(), date_ms: None });
        let all = acls.chain(scram).chain(quotas).chain(tokens).chain(logouts);
        all.map(|change| ImageRecord::Security { change })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn acl(name: &str) -> Acl {
        Acl {
            resource_type: 2,
            resource_name: name.to_owned(),
            pattern_type: 3,
            principal: "User:alice".to_owned(),
            host: "*".to_owned(),
            operation: 3,
            permission: 3,
        }
    }

    /// A node that cannot read its snapshots cannot start.
    #[test]
    fn no_record_of_a_snapshot_grows_with_the_number_of_rules() {
        let mut image = SecurityImage::default();
        let rules = |count: usize| (0..count).map(|index| acl(&format!("topic-{index}"))).collect();
        image.apply(SecurityChange::CreateAcls { acls: rules(10 * ACLS_PER_COMMAND_MAX + 1) }).unwrap();
        let records: Vec<ImageRecord> = image.records().collect();
        assert_eq!(records.len(), 11);
        let mut again = SecurityImage::default();
        for record in records {
            let ImageRecord::Security { change } = record else { panic!("{record:?}") };
            assert!(matches!(&change, SecurityChange::CreateAcls { acls } if acls.len() <= ACLS_PER_COMMAND_MAX));
            again.apply(change).unwrap();
        }
        assert_eq!(again, image);
    }

    #[test]
    fn an_image_is_made_again_from_its_records() {
        let credential = ScramCredential {
            salt: "c2FsdA==".to_owned(),
            stored_key: "a2V5".to_owned(),
            server_key: "a2V5".to_owned(),
            iterations: 4096,
            incarnation: NonZeroU32::new(7),
        };
        let token = DelegationToken {
            token_id: "t".to_owned(),
            owner: "User:alice".to_owned(),
            requester: "User:alice".to_owned(),
            renewers: Vec::new(),
            issue_timestamp_ms: 1,
            max_timestamp_ms: 3,
            expiry_timestamp_ms: 2,
        };
        let entity = QuotaEntity::from([("user".to_owned(), None), ("client-id".to_owned(), Some("c".to_owned()))]);
        let rate = ("producer_byte_rate".to_owned(), "1024.0".to_owned());
        let mut image = SecurityImage::default();
        let changes = [
            SecurityChange::CreateAcls { acls: vec![acl("a"), acl("b"), acl("a")] },
            SecurityChange::DeleteAcls { acls: vec![acl("b"), acl("c")] },
            SecurityChange::SetScramCredential {
                user: "alice".to_owned(),
                mechanism: ScramMechanism::Sha512,
                credential,
            },
            SecurityChange::SetQuotas { entity: entity.clone(), set: BTreeMap::from([rate.clone()]), unset: vec![] },
            SecurityChange::SetToken { token },
            SecurityChange::LogOut {
                logout: Logout { ends_ms: 2, session: "s".to_owned(), user: "alice".to_owned() },
                date_ms: Some(1),
            },
        ];
        for change in changes {
            image.apply(change).unwrap();
        }
        assert_eq!((image.acls.len(), image.scram.len(), image.quotas.len(), image.tokens.len()), (1, 1, 1, 1));

        let mut again = SecurityImage::default();
        for record in image.records() {
            let text = serde_json::to_string(&record).unwrap();
            let ImageRecord::Security { change } = serde_json::from_str(&text).unwrap() else { panic!("{text}") };
            again.apply(change).unwrap();
        }
        assert_eq!(again, image);

        let unset = SecurityChange::SetQuotas { entity, set: BTreeMap::new(), unset: vec![rate.0] };
        image.apply(unset).unwrap();
        assert!(image.quotas.is_empty());
    }
}
