//! AlterUserScramCredentials (KIP-554)
//!
//! Behaviour: sets and deletes credentials, as Kafka's `ScramControlManager` does. A user may appear once per request.
//! The client sends the salted password, and only the keys derived from it are stored. Each node accepts a credential
//! as soon as the change reaches its image. Unlike in Kafka, a user's delegation tokens are deleted with its last
//! credential, because they would keep logging it in. An upsertion can also bring [`ImportedKeys`] in place of a password.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use thalweg_messages::imported_keys::{self, ImportedKeys};
use thalweg_model::limits::{CREDENTIAL_TEXT_MAX_BYTES, CREDENTIALS_MAX};
use thalweg_model::metadata::{ClusterLevel, ScramCredential, ScramMechanism, SecurityChange, SecurityImage};
use thalweg_model::security::Principal;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion as Deletion, ScramCredentialUpsertion as Upsertion,
};
use thalweg_protocol::messages::alter_user_scram_credentials_response::AlterUserScramCredentialsResult as Altered;
use thalweg_protocol::messages::{AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse};
use thalweg_protocol::scram::{self, Credential};
use thalweg_protocol::{StrBytes, VersionRange};
use uuid::Uuid;

use crate::handlers::capacity::MetadataCapacity;
use crate::handlers::changes::{Changes, make_current};
use crate::refused::Refused;
use crate::request::{Context, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

/// Kafka's `ScramControlManager.MAX_ITERATIONS`.
const ITERATIONS_MAX: u32 = 16_384;

/// The users that lose a credential, with the positions of their results.
type SlotsByUser = BTreeMap<String, usize>;
type Planned = BTreeMap<StrBytes, Result<SecurityChange, Refused>>;

pub(crate) async fn handle(
    context: Context,
    request: AlterUserScramCredentialsRequest,
) -> AlterUserScramCredentialsResponse {
    let may_delete = !request.deletions.is_empty() && context.is_allowed_to_cluster(Operation::Alter);
    let current = if may_delete { make_current(&context.core).await } else { Ok(()) };
    // A deletion searches all tokens.
    let tokens = if request.deletions.is_empty() { 0 } else { context.core.image().security.tokens.len() };
    let items = request.deletions.len() + request.upsertions.len() + tokens;
    let Prepared { mut results, changes, deleted } =
        context.compute(items, move |view| prepare(view, request, current)).await;

    let mut fail = |slot: usize, refused: Refused| {
        if let Some(result) = results.get_mut(slot) {
            refused.write(&mut result.error_code, &mut result.error_message);
        }
    };
    changes.commit(&context.core, &mut fail).await;

    // Meanwhile, other requests may have deleted a user's other credential, or created a token.
    if !deleted.is_empty() {
        let late = context.compute(items, move |view| delete_tokens(&view.image.security, &deleted, 0)).await;
        late.commit(&context.core, fail).await;
    }
    AlterUserScramCredentialsResponse::default().with_results(results)
}

struct Prepared {
    /// The result for each user unless its commit fails.
    results: Vec<Altered>,
    changes: Changes,
    deleted: SlotsByUser,
}

fn prepare(view: &View, request: AlterUserScramCredentialsRequest, current: Result<(), Refused>) -> Prepared {
    let security = &view.image.security;
    let planned = if view.check_cluster(Operation::Alter).is_err() {
        refuse_all(&request, ErrorCode::ClusterAuthorizationFailed, "Cluster authorization failed.")
    } else if let Err(refused) = current {
        refuse_all(&request, refused.code, &refused.message)
    } else {
        plan(security, request)
    };

    let mut deleted = SlotsByUser::new();
    for (slot, change) in planned.values().enumerate() {
        if let Ok(SecurityChange::DeleteScramCredential { user, .. }) = change {
            deleted.insert(user.clone(), slot);
        }
    }
    // The tokens go first, so that the retry of an interrupted request still finds their owner.
    let mut changes = delete_tokens(security, &deleted, 1);

    let mut results = Vec::with_capacity(planned.len());
    for (slot, (user, mut change)) in planned.into_iter().enumerate() {
        if let Ok(SecurityChange::SetScramCredential { credential, .. }) = &mut change
            && view.image.level >= ClusterLevel::SAFEGUARDS
        {
            credential.incarnation = NonZeroU32::new(Uuid::new_v4().as_fields().0);
        }
        let mut result = Altered::default().with_user(user);
        match change {
            Ok(change) => changes.push(slot, change.into()),
            Err(refused) => view.brief(refused).write(&mut result.error_code, &mut result.error_message),
        }
        results.push(result);
    }
    Prepared { results, changes, deleted }
}

fn refuse_all(request: &AlterUserScramCredentialsRequest, code: ErrorCode, why: &str) -> Planned {
    let deleted = request.deletions.iter().map(|deletion| &deletion.name);
    let users = deleted.chain(request.upsertions.iter().map(|upsertion| &upsertion.name));
    users.map(|user| (user.clone(), Err(Refused::new(code, why)))).collect()
}

/// The change or the error for each user.
fn plan(security: &SecurityImage, request: AlterUserScramCredentialsRequest) -> Planned {
    let mut planned = Planned::new();
    let mut add = |user: StrBytes, change: Result<SecurityChange, Refused>| {
        let twice = || {
            let why = "A user credential cannot be altered twice in the same request";
            Err(Refused::new(ErrorCode::DuplicateResource, why))
        };
        planned.entry(user).and_modify(|before| *before = before.clone().and_then(|_| twice())).or_insert(change);
    };
    for deletion in request.deletions {
        let change = delete(security, &deletion);
        add(deletion.name, change);
    }
    let mut capacity = MetadataCapacity::new("SCRAM credentials", security.scram.len(), CREDENTIALS_MAX);
    for upsertion in request.upsertions {
        let change = set(security, &upsertion, &mut capacity);
        add(upsertion.name, change);
    }
    planned
}

fn delete(security: &SecurityImage, deletion: &Deletion) -> Result<SecurityChange, Refused> {
    let mechanism = check(&deletion.name, deletion.mechanism)?;
    if !security.scram_of(&deletion.name).any(|(known, _)| known == mechanism) {
        let why = "Attempt to delete a user credential that does not exist";
        return Err(Refused::new(ErrorCode::ResourceNotFound, why));
    }
    Ok(SecurityChange::DeleteScramCredential { user: deletion.name.to_string(), mechanism })
}

/// Deletes the tokens of those `users` that have at most so many credentials.
fn delete_tokens(security: &SecurityImage, users: &SlotsByUser, credentials_max: usize) -> Changes {
    let mut slots_by_owner = BTreeMap::new();
    for (user, slot) in users {
        if security.scram_of(user).count() <= credentials_max {
            slots_by_owner.insert(Principal::user(user.as_str()).to_string(), *slot);
        }
    }

    let mut changes = Changes::default();
    if slots_by_owner.is_empty() {
        return changes;
    }
    for token in security.tokens.values() {
        if let Some(slot) = slots_by_owner.get(&token.owner) {
            changes.push(*slot, SecurityChange::DeleteToken { token_id: token.token_id.clone() }.into());
        }
    }
    changes
}

fn set(
    security: &SecurityImage,
    upsertion: &Upsertion,
    capacity: &mut MetadataCapacity,
) -> Result<SecurityChange, Refused> {
    let mechanism = check(&upsertion.name, upsertion.mechanism)?;
    let refused = |why: &str| Err(Refused::new(ErrorCode::UnacceptableCredential, why));
    let key_len = scram::Mechanism::from(mechanism).key_len();
    let imported = match upsertion.unknown_tagged_fields.get(&imported_keys::TAG) {
        Some(bytes) => match ImportedKeys::decode(bytes, key_len) {
            Some(keys) => Some(keys),
            None => return refused("The keys have the wrong length"),
        },
        None => None,
    };
    let iterations = match u32::try_from(imported.as_ref().map_or(upsertion.iterations, |keys| keys.iterations)) {
        Ok(iterations) if iterations > ITERATIONS_MAX => return refused("Too many iterations"),
        Ok(iterations) if iterations >= scram::Mechanism::ITERATIONS_MIN => iterations,
        _ => return refused("Too few iterations"),
    };
    if upsertion.salt.len() > CREDENTIAL_TEXT_MAX_BYTES {
        return refused("The salt is too long");
    }
    if !security.scram_of(&upsertion.name).any(|(known, _)| known == mechanism) {
        capacity.take()?;
    }
    let salt = upsertion.salt.to_vec();
    let credential = match imported {
        Some(ImportedKeys { stored_key, server_key, .. }) => Credential { salt, iterations, stored_key, server_key },
        None => Credential::of_salted_password(mechanism.into(), &upsertion.salted_password, salt, iterations),
    };
    let credential = ScramCredential::encode(&credential);
    Ok(SecurityChange::SetScramCredential { user: upsertion.name.to_string(), mechanism, credential })
}

fn check(user: &str, mechanism: i8) -> Result<ScramMechanism, Refused> {
    if user.is_empty() {
        return Err(Refused::new(ErrorCode::UnacceptableCredential, "Username must not be empty"));
    }
    if user.len() > CREDENTIAL_TEXT_MAX_BYTES {
        return Err(Refused::new(ErrorCode::UnacceptableCredential, "Username is too long"));
    }
    let known = [ScramMechanism::Sha256, ScramMechanism::Sha512].into_iter().find(|known| *known as i8 == mechanism);
    known.ok_or_else(|| Refused::new(ErrorCode::UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::indexing_slicing, reason = "tests")]

    use super::*;

    fn upsertion(name: &'static str, mechanism: i8, iterations: i32) -> Upsertion {
        let upsertion = Upsertion::default().with_name(StrBytes::from_static_str(name)).with_mechanism(mechanism);
        upsertion.with_iterations(iterations)
    }

    #[test]
    fn every_user_is_judged_for_itself() {
        let upsertions = vec![
            upsertion("alice", 1, 4096),
            upsertion("bob", 1, 4095),
            upsertion("carol", 2, 16_385),
            upsertion("dave", 3, 4096),
            upsertion("erin", 1, 4096),
            upsertion("erin", 2, 4096),
            upsertion("", 1, 4096),
        ];
        let deletions = vec![Deletion::default().with_name(StrBytes::from_static_str("frank")).with_mechanism(1)];
        let request = AlterUserScramCredentialsRequest::default().with_upsertions(upsertions).with_deletions(deletions);
        let planned = plan(&SecurityImage::default(), request);
        let code = |user: &'static str| match &planned[&StrBytes::from_static_str(user)] {
            Ok(_) => ErrorCode::None,
            Err(refused) => refused.code,
        };
        assert_eq!(code("alice"), ErrorCode::None);
        assert_eq!([code("bob"), code("carol"), code("")], [ErrorCode::UnacceptableCredential; 3]);
        assert_eq!(code("dave"), ErrorCode::UnsupportedSaslMechanism);
        assert_eq!(code("erin"), ErrorCode::DuplicateResource);
        assert_eq!(code("frank"), ErrorCode::ResourceNotFound);
    }

    #[test]
    fn a_cluster_has_only_so_many_credentials() {
        let security = SecurityImage::default();
        let mut capacity = MetadataCapacity::new("SCRAM credentials", CREDENTIALS_MAX - 1, CREDENTIALS_MAX);
        let codes = ["alice", "bob"].map(|name| set(&security, &upsertion(name, 1, 4096), &mut capacity).err());
        assert_eq!(codes.map(|refused| refused.map(|refused| refused.code)), [None, Some(ErrorCode::PolicyViolation)]);
    }
}
