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
use crate::lists::{Limits, Pieces, omitted};
use crate::{Error, Result, nodes};

/// With their numbers in Kafka's protocol.
pub const MECHANISMS: [(Mechanism, i8); 2] = [(Mechanism::Sha256, 1), (Mechanism::Sha512, 2)];
const ITERATIONS: u32 = 8192;

const LIMITS: Limits = Limits::of_items(1000);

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

/// For each user and password, whether all of the user's credentials have it. `None` from Kafka, and without the right
/// to alter the cluster.
pub async fn have_passwords(brokers: &mut impl Brokers, logins: &[(&str, &str)]) -> Result<Vec<Option<bool>>> {
    let for_salts: Vec<_> = logins.iter().map(|(user, _)| comparison(user, Vec::new())).collect();
    let salts = compare(brokers, &for_salts).await?;
    let Some(salts) = salts.into_iter().collect::<Option<Vec<_>>>() else { return Ok(vec![None; logins.len()]) };

    let mut for_keys = Vec::new();
    for ((user, password), credentials) in logins.iter().zip(salts) {
        let stored_keys = credentials.into_iter().filter_map(|known| {
            let mechanism = Mechanism::parse(&known.mechanism)?;
            Some(Credential::of_password(mechanism, password.as_bytes(), known.salt, known.iterations).stored_key)
        });
        for_keys.push(comparison(user, stored_keys.collect()));
    }
    let compared = compare(brokers, &for_keys).await?;
    Ok(compared.iter().map(|all| all.as_ref().map(|all| !all.is_empty() && all_match(all))).collect())
}

/// For each user, whether each credential that it has is one of the given ones.
pub async fn have_only(brokers: &mut impl Brokers, users: &[(&str, &Credentials)]) -> Result<Vec<bool>> {
    let mut requests = Vec::new();
    for (user, credentials) in users {
        requests.push(comparison(user, credentials.values().map(|credential| credential.stored_key.clone()).collect()));
    }
    let compared = compare(brokers, &requests).await?;
    Ok(compared.iter().map(|all| all.as_deref().is_some_and(all_match)).collect())
}

fn comparison(user: &str, stored_keys: Vec<Vec<u8>>) -> AdminRequest {
    AdminRequest::ComparePassword { user: user.to_owned(), stored_keys }
}

async fn compare(
    brokers: &mut impl Brokers,
    requests: &[AdminRequest],
) -> Result<Vec<Option<Vec<ComparedCredential>>>> {
    let replies = nodes::call_admin_all(brokers, requests).await;
    let compared = replies.into_iter().map(|reply| match reply {
        Ok(Some(AdminReply::ComparedPassword(compared))) => Ok(Some(compared)),
        Ok(_) | Err(Error::Refused { code: ErrorCode::ClusterAuthorizationFailed, .. }) => Ok(None),
        Err(error) => Err(error),
    });
    compared.collect()
}

fn all_match(compared: &[ComparedCredential]) -> bool {
    compared.iter().all(|credential| credential.matches)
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

/// The changes of one user's credentials.
pub struct Change {
    user: String,
    /// In the order of their requests. Deletions come last, so that the user can always log in.
    edits: Vec<(Mechanism, Edit)>,
}

enum Edit {
    Set(ScramCredentialUpsertion),
    Import(ScramCredentialUpsertion),
    Delete(ScramCredentialDeletion),
}

/// The next edit of a user.
struct UserEdit<'a> {
    /// The position of the user's change.
    position: usize,
    user: &'a str,
    mechanism: Mechanism,
    edit: &'a Edit,
}

impl Change {
    /// `has` are the user's mechanisms so far.
    pub fn password(user: &str, hashes: Hashes, has: &[Mechanism]) -> Self {
        let edits = hashes.0.into_iter().map(|(mechanism, hash)| (mechanism, Edit::Set(hash.with_name(text(user)))));
        Self::replacing(user, edits.collect(), has)
    }

    /// Gives the user exactly these credentials.
    pub fn import(user: &str, credentials: &Credentials, has: &[Mechanism]) -> Self {
        let edits = MECHANISMS.into_iter().filter_map(|(mechanism, number)| {
            Some((mechanism, Edit::Import(imported(user, number, credentials.get(&number)?))))
        });
        Self::replacing(user, edits.collect(), has)
    }

    /// A user exists while it has a credential.
    pub fn removal(user: &str, mechanisms: &[Mechanism]) -> Self {
        Self::replacing(user, Vec::new(), mechanisms)
    }

    /// An old password must not stay valid with another mechanism, so those of `has` without an edit are deleted.
    fn replacing(user: &str, mut edits: Vec<(Mechanism, Edit)>, has: &[Mechanism]) -> Self {
        for (mechanism, number) in MECHANISMS {
            if has.contains(&mechanism) && edits.iter().all(|(edited, _)| *edited != mechanism) {
                let deletion = ScramCredentialDeletion::default().with_name(text(user)).with_mechanism(number);
                edits.push((mechanism, Edit::Delete(deletion)));
            }
        }
        Self { user: user.to_owned(), edits }
    }

    fn is_among(&self, users: &Users) -> bool {
        let has = users.get(&self.user).map(Vec::as_slice).unwrap_or_default();
        self.edits.iter().all(|(mechanism, edit)| has.contains(mechanism) != matches!(edit, Edit::Delete(_)))
    }
}

/// A user may occur once, and its change ends at its first refusal. Returns when all running nodes show the changes
/// that were accepted.
pub async fn alter(brokers: &mut impl Brokers, changes: &[Change]) -> Vec<Result<()>> {
    let mut refusals = BTreeMap::<usize, thalweg_client::Error>::new();
    // A request may change only one credential of a user.
    for round in 0..MECHANISMS.len() {
        let mut user_edits = Vec::new();
        for (position, change) in changes.iter().enumerate() {
            if let Some((mechanism, edit)) = change.edits.get(round)
                && !refusals.contains_key(&position)
            {
                user_edits.push(UserEdit { position, user: &change.user, mechanism: *mechanism, edit });
            }
        }

        let mut pieces = Pieces::new(&user_edits, LIMITS);
        while let Some(piece) = pieces.next_piece() {
            pieces.record(alter_piece(brokers, &piece).await);
        }
        for (user_edit, outcome) in user_edits.iter().zip(pieces.into_outcomes()) {
            refusals.extend(outcome.err().map(|error| (user_edit.position, error)));
        }
    }

    if refusals.len() < changes.len() {
        await_all(brokers, async |brokers, node| {
            let listed = list(brokers, node).await?;
            let mut numbered = changes.iter().enumerate();
            Ok(numbered.all(|(position, change)| refusals.contains_key(&position) || change.is_among(&listed)))
        })
        .await;
    }
    (0..changes.len()).map(|position| refusals.remove(&position).map_or(Ok(()), |error| Err(error.into()))).collect()
}

async fn alter_piece(
    brokers: &mut impl Brokers,
    user_edits: &[&UserEdit<'_>],
) -> thalweg_client::Result<Vec<thalweg_client::Result<()>>> {
    let mut request = AlterUserScramCredentialsRequest::default();
    for user_edit in user_edits {
        match user_edit.edit {
            Edit::Set(upsertion) | Edit::Import(upsertion) => request.upsertions.push(upsertion.clone()),
            Edit::Delete(deletion) => request.deletions.push(deletion.clone()),
        }
    }
    let results = brokers.call_controller(&request).await?.results;

    let by_user: BTreeMap<_, _> = results.iter().map(|result| (result.user.as_str(), result)).collect();
    let outcomes = user_edits.iter().map(|user_edit| {
        let what = match user_edit.edit {
            Edit::Import(_) => {
                format!("cannot import the {} keys of user `{}`", user_edit.mechanism.name(), user_edit.user)
            }
            Edit::Set(_) | Edit::Delete(_) => format!("cannot change user `{}`", user_edit.user),
        };
        let Some(result) = by_user.get(user_edit.user) else { return omitted(what) };
        check_with_message(&what, result.error_code, result.error_message.as_deref())
    });
    Ok(outcomes.collect())
}
