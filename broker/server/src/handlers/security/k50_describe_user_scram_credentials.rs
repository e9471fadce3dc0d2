//! DescribeUserScramCredentials (KIP-554)
//!
//! Behaviour: returns the mechanisms and iteration counts of the named users, or of all users if none is named. The
//! credentials themselves are never returned.

use std::collections::BTreeMap;

use thalweg_model::metadata::SecurityImage;
use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult as Described,
};
use thalweg_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use crate::request::Context;

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let response = DescribeUserScramCredentialsResponse::default();
    if context.check_cluster(Operation::Describe).is_err() {
        return response.with_error_code(ErrorCode::ClusterAuthorizationFailed.code());
    }
    let image = context.core.image();
    // Count each user's occurrences, to report duplicates.
    let mut users: BTreeMap<StrBytes, usize> = BTreeMap::new();
    match request.users.filter(|users| !users.is_empty()) {
        Some(named) => named.into_iter().for_each(|user| *users.entry(user.name).or_default() += 1),
        None => {
            let all = image.security.scram.keys().map(|(user, _)| StrBytes::from_string(user.to_string()));
            users.extend(all.map(|user| (user, 1)));
        }
    }
    let results = users.into_iter().map(|(user, times)| describe(&image.security, user, times)).collect();
    response.with_results(results)
}

fn describe(security: &SecurityImage, user: StrBytes, times: usize) -> Described {
    let failed = |code: ErrorCode, why: &str| {
        let message = StrBytes::from_string(format!("{why}: {user}"));
        Described::default().with_user(user.clone()).with_error_code(code.code()).with_error_message(Some(message))
    };
    if times > 1 {
        let why = "Cannot describe SCRAM credentials for the same user twice in a single request";
        return failed(ErrorCode::DuplicateResource, why);
    }
    let of_user = security.scram_of(&user);
    let infos: Vec<CredentialInfo> = of_user
        .map(|(mechanism, credential)| {
            CredentialInfo::default().with_mechanism(mechanism as i8).with_iterations(credential.iterations)
        })
        .collect();
    if infos.is_empty() {
        return failed(ErrorCode::ResourceNotFound, "Attempt to describe a user credential that does not exist");
    }
    Described::default().with_user(user).with_credential_infos(infos)
}
