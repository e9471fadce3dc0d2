//! SCRAM users (KIP-554). Only a salted hash of a password is sent.

use std::collections::BTreeMap;

use thalweg_client::{Brokers, To, check_with_message, text};
use thalweg_messages::admin::{AdminReply, AdminRequest, ComparedCredential};
use thalweg_messages::imported_keys::{self, ImportedKeys};
use thalweg_protocol::ErrorCode;
use thalweg_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use thalweg_protocol::messages::{AlterUserScramCredentialsRequest, DescribeUserScramCredentialsRequest};
use thalweg_protocol::scram::{Credential, Mechanism};
use uuid::Uuid;

use super::await_all;
use crate::{Error, Result, nodes};

/// With their numbers in Kafka's protocol.
pub const MECHANISMS: [(Mechanism, i8); 2] = [(Mechanism::Sha256, 1), (Mechanism::Sha512, 2)];
const ITERATIONS: u32 = 8192;

const IMPORTS_PER_REQUEST: usize = 1000;

pub type Users = BTreeMap<String, Vec<Mechanism>>;
/// A user's credentials, by the numbers of their mechanisms in Kafka's protocol.
pub type Credentials = BTreeMap<i8, Credential>;

/// A password's hash for each mechanism.
pub struct Hashes(Vec<(Mechanism, ScramCredentialUpsertion)>);

impl Hashes {
    /// Takes milliseconds of CPU time.
    pub fn of(password: &str, mechanisms: &[Mechanism]) -> Self {
        let wanted = MECHANISMS.into_iter().filter(|(mechanism, _)| mechanisms.contains(mechanism));
        let hashes = wanted.map(|(mechanism, number)| {
            let salt = Uuid::new_v4().simple().to_string();
            let salted = mechanism.salted_password(password.as_bytes(), salt.as_bytes(), ITERATIONS);
            let upsertion = ScramCredentialUpsertion::default()
                .with_mechanism(number)
                .with_iterations(ITERATIONS.cast_signed())
                .with_salted_password(salted.into())
                .with_salt(salt.into());
            (mechanism, upsertion)
        });
        Self(hashes.collect())
    }
}

pub async fn list(brokers: &mut impl Brokers, to: To) -> Result<Users> {
    let response = brokers.call(to, &DescribeUserScramCredentialsRequest::default().with_users(None)).await?;
    check_with_message("cannot list the users", response.error_code, response.error_message.as_deref())?;
    let users = response.results.iter().map(|user| {
        let has =
            MECHANISMS.iter().filter(|(_, number)| user.credential_infos.iter().any(|it| it.mechanism == *number));
        (user.user.to_string(), has.map(|(mechanism, _)| *mechanism).collect())
    });
    Ok(users.collect())
}

/// Whether all of a user's credentials have this password. `None` from Kafka, and without the right to alter
/// the cluster.
pub async fn has_password(brokers: &mut impl Brokers, user: &str, password: &str) -> Result<Option<bool>> {
    let Some(salts) = compare(brokers, user, Vec::new()).await? else { return Ok(None) };
    let stored_keys = salts.into_iter().filter_map(|known| {
        let mechanism = Mechanism::parse(&known.mechanism)?;
        Some(Credential::of_password(mechanism, password.as_bytes(), known.salt, known.iterations).stored_key)
    });
    let compared = compare(brokers, user, stored_keys.collect()).await?;
    Ok(compared.map(|all| !all.is_empty() && all.iter().all(|credential| credential.matches)))
}

/// Whether each credential that a user has is one of these.
pub async fn has_only(brokers: &mut impl Brokers, user: &str, credentials: &Credentials) -> Result<bool> {
    let stored_keys = credentials.values().map(|credential| credential.stored_key.clone()).collect();
    let compared = compare(brokers, user, stored_keys).await?;
    Ok(compared.is_some_and(|all| all.iter().all(|credential| credential.matches)))
}

/// Gives each user exactly these credentials. `known` are the users so far. Returns when all running nodes know them.
pub async fn import(brokers: &mut impl Brokers, users: &BTreeMap<String, Credentials>, known: &Users) -> Result<()> {
    // A request may change only one credential of a user.
    for (mechanism, number) in MECHANISMS {
        let of_mechanism = users.iter().filter_map(|(name, has)| Some(imported(name, number, has.get(&number)?)));
        for upsertions in of_mechanism.collect::<Vec<_>>().chunks(IMPORTS_PER_REQUEST) {
            let request = AlterUserScramCredentialsRequest::default().with_upsertions(upsertions.to_vec());
            for result in brokers.call_controller(&request).await?.results {
                let what = format!("cannot import the {} keys of user `{}`", mechanism.name(), result.user);
                check_with_message(&what, result.error_code, result.error_message.as_deref())?;
            }
        }
    }

    // An old password must not stay valid with another mechanism.
    for (name, credentials) in users {
        let Some(has) = known.get(name) else { continue };
        let imported = mechanisms_of(credentials);
        remove(brokers, name, |mechanism| has.contains(mechanism) && !imported.contains(mechanism)).await?;
    }
    await_all(brokers, async |brokers, node| {
        let listed = list(brokers, node).await?;
        Ok(users.iter().all(|(name, credentials)| listed.get(name) == Some(&mechanisms_of(credentials))))
    })
    .await;
    Ok(())
}

pub fn mechanisms_of(credentials: &Credentials) -> Vec<Mechanism> {
    let present = MECHANISMS.into_iter().filter(|(_, number)| credentials.contains_key(number));
    present.map(|(mechanism, _)| mechanism).collect()
}

fn imported(name: &str, mechanism: i8, credential: &Credential) -> ScramCredentialUpsertion {
    let Credential { salt, iterations, stored_key, server_key } = credential.clone();
    let keys = ImportedKeys { iterations: iterations.cast_signed(), stored_key, server_key };
    ScramCredentialUpsertion::default()
        .with_name(text(name))
        .with_mechanism(mechanism)
        .with_salt(salt.into())
        .with_unknown_tagged_field(imported_keys::TAG, keys.encode().into())
}

async fn compare(
    brokers: &mut impl Brokers,
    user: &str,
    stored_keys: Vec<Vec<u8>>,
) -> Result<Option<Vec<ComparedCredential>>> {
    match nodes::call_admin(brokers, &AdminRequest::ComparePassword { user: user.to_owned(), stored_keys }).await {
        Ok(Some(AdminReply::ComparedPassword(compared))) => Ok(Some(compared)),
        Ok(_) | Err(Error::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => Ok(None),
        Err(error) => Err(error),
    }
}

/// `has` are the user's mechanisms so far. Returns when all running nodes know the user.
pub async fn set_password(brokers: &mut impl Brokers, name: &str, hashes: Hashes, has: &[Mechanism]) -> Result<()> {
    let wanted: Vec<_> = hashes.0.iter().map(|(mechanism, _)| *mechanism).collect();
    // A request may change only one credential of a user.
    for (_, upsertion) in hashes.0 {
        let upsertions = vec![upsertion.with_name(text(name))];
        alter(brokers, name, &AlterUserScramCredentialsRequest::default().with_upsertions(upsertions)).await?;
    }
    // The old password must not stay valid with another mechanism.
    remove(brokers, name, |mechanism| has.contains(mechanism) && !wanted.contains(mechanism)).await?;
    await_all(brokers, async |brokers, node| {
        Ok(list(brokers, node).await?.get(name).is_some_and(|has| wanted.iter().all(|it| has.contains(it))))
    })
    .await;
    Ok(())
}

/// Returns when no running node knows the user.
pub async fn delete(brokers: &mut impl Brokers, name: &str, has: &[Mechanism]) -> Result<()> {
    remove(brokers, name, |mechanism| has.contains(mechanism)).await?;
    await_all(brokers, async |brokers, node| Ok(!list(brokers, node).await?.contains_key(name))).await;
    Ok(())
}

pub async fn remove(brokers: &mut impl Brokers, name: &str, is_removed: impl Fn(&Mechanism) -> bool) -> Result<()> {
    for (_, number) in MECHANISMS.iter().filter(|(mechanism, _)| is_removed(mechanism)) {
        let deletion = ScramCredentialDeletion::default().with_name(text(name)).with_mechanism(*number);
        alter(brokers, name, &AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion])).await?;
    }
    Ok(())
}

async fn alter(brokers: &mut impl Brokers, name: &str, request: &AlterUserScramCredentialsRequest) -> Result<()> {
    let what = format!("cannot change user `{name}`");
    for result in brokers.call_controller(request).await?.results {
        check_with_message(&what, result.error_code, result.error_message.as_deref())?;
    }
    Ok(())
}
