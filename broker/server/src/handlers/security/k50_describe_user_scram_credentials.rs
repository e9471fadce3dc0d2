//! DescribeUserScramCredentials (KIP-554)
//!
//! Behaviour: returns the mechanisms and iteration counts of the named users, or of all users if none is named. The
//! credentials themselves are never returned.

use std::collections::BTreeMap;

use thalweg_model::security::acl::Operation;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::describe_user_scram_credentials_response::{
    CredentialInfo, DescribeUserScramCredentialsResult as Described,
};
use thalweg_protocol::messages::{DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse};
use thalweg_protocol::{Quoted, StrBytes, VersionRange};

use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 0 };

pub(crate) async fn handle(
    context: Context,
    request: DescribeUserScramCredentialsRequest,
) -> DescribeUserScramCredentialsResponse {
    let is_about_all = request.users.as_ref().is_none_or(Vec::is_empty);
    let items = if is_about_all { context.core.image().security.scram.len() } else { 0 };

    let describing = move |view: &View| {
        let mut response = DescribeUserScramCredentialsResponse::default();
        if let Err(code) = view.check_cluster(Operation::Describe) {
            return response.with_error_code(code.code());
        }
        let named = request.users.into_iter().flatten().map(|user| user.name);
        match if is_about_all { describe_all(view) } else { describe_named(view, named) } {
            Ok(results) => response.results = results,
            Err(over) => Refused::from(over).write(&mut response.error_code, &mut response.error_message),
        }
        response
    };
    context.compute(items, describing).await
}

fn describe_all(view: &View) -> Result<Vec<Described>, OverBudget> {
    let mut results: Vec<Described> = Vec::new();
    for (user, _) in view.image.security.scram.keys() {
        // The credentials of one user are adjacent.
        if results.last().is_none_or(|last| last.user.as_str() != &**user) {
            results.push(describe(view, StrBytes::from_string(user.to_string()))?);
        }
    }
    Ok(results)
}

fn describe_named(view: &View, named: impl Iterator<Item = StrBytes>) -> Result<Vec<Described>, OverBudget> {
    let mut occurrences: BTreeMap<StrBytes, usize> = BTreeMap::new();
    named.for_each(|user| *occurrences.entry(user).or_default() += 1);

    let twice = "Cannot describe SCRAM credentials for the same user twice in a single request";
    let results = occurrences.into_iter().map(|(user, times)| match times {
        1 => describe(view, user),
        _ => Ok(failure(view, user, ErrorCode::DuplicateResource, twice)),
    });
    results.collect()
}

fn describe(view: &View, user: StrBytes) -> Result<Described, OverBudget> {
    let infos = view.image.security.scram_of(&user).map(|(mechanism, credential)| {
        CredentialInfo::default().with_mechanism(mechanism as i8).with_iterations(credential.iterations)
    });
    let infos: Vec<CredentialInfo> = infos.collect();
    if infos.is_empty() {
        let why = "Attempt to describe a user credential that does not exist";
        return Ok(failure(view, user, ErrorCode::ResourceNotFound, why));
    }

    view.allowance.pay(infos.capacity() * size_of::<CredentialInfo>())?;
    let described = Described::default().with_user(user).with_credential_infos(infos);
    view.allowance.pay_for(&described)?;
    Ok(described)
}

fn failure(view: &View, user: StrBytes, code: ErrorCode, why: &str) -> Described {
    let refused = view.brief(Refused::new(code, format!("{why}: {}", Quoted(user.as_str()))));
    let mut described = Described::default().with_user(user);
    refused.write(&mut described.error_code, &mut described.error_message);
    described
}
