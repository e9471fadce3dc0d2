//! The admin API's comparison of a password, with which `thalweg apply` leaves an unchanged one alone.

use subtle::ConstantTimeEq as _;
use thalweg_messages::admin::ComparedCredential;
use thalweg_model::metadata::SecurityImage;
use thalweg_model::security::secrets::SecretKeys;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::scram::Mechanism;

use crate::refused::Refused;

const MECHANISMS: [Mechanism; 2] = [Mechanism::Sha256, Mechanism::Sha512];

pub(super) fn check_count(stored_keys: &[Vec<u8>]) -> Result<(), Refused> {
    if stored_keys.len() > MECHANISMS.len() {
        return Err(Refused::new(ErrorCode::InvalidRequest, "a comparison takes one key for each mechanism"));
    }
    Ok(())
}

pub(super) fn compare(
    security: &SecurityImage,
    keys: &SecretKeys,
    user: &str,
    stored_keys: &[Vec<u8>],
) -> Vec<ComparedCredential> {
    let compared = MECHANISMS.into_iter().filter_map(|mechanism| {
        let credential = security.credential(user, mechanism, keys)?;
        Some(ComparedCredential {
            mechanism: mechanism.name().to_owned(),
            matches: stored_keys.iter().any(|key| key.ct_eq(&credential.stored_key).into()),
            salt: credential.salt,
            iterations: credential.iterations,
        })
    });
    compared.collect()
}
