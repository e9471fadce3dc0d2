//! DeleteAcls
//!
//! Behaviour: deletes and returns every ACL that matches a filter. Returns SECURITY_DISABLED without an authorizer.
//! A long list takes effect in steps, its denials last.
//!
//! Version notes:
//! - v1 pattern types (KIP-290), v2 flexible, v3 the resource type USER (KIP-373)

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use thalweg_model::limits::{ACL_SEARCH_STEPS_MAX, ACLS_MAX, ACLS_PER_COMMAND_MAX, ACLS_PER_REQUEST_MAX};
use thalweg_model::metadata::SecurityChange;
use thalweg_model::security::acl::{Acl, AclFilter, Operation, permission};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::delete_acls_request::DeleteAclsFilter;
use thalweg_protocol::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use thalweg_protocol::messages::{DeleteAclsRequest, DeleteAclsResponse};
use thalweg_protocol::{StrBytes, VersionRange};

use super::k30_create_acls::{check_right, in_commands};
use crate::handlers::changes::{Changes, make_current};
use crate::refused::Refused;
use crate::request::{Context, OverBudget, View};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 1, max: 3 };

/// The ACLs in one response. Each is listed once for every filter that it matches.
const MATCHES_MAX: usize = ACLS_MAX;
/// The bytes of an encoded ACL apart from its names.
const FIXED_BYTES: usize = 16;

/// The ACLs that match a filter.
type Found = Result<Vec<Arc<Acl>>, Refused>;

/// The matches of a request's filters so far.
#[derive(Default)]
struct Search {
    by_filter: Vec<Found>,
    matches: usize,
    steps: usize,
    /// The memory that the matches take in the response.
    price_bytes: usize,
}

struct Plan {
    by_filter: Vec<Found>,
    /// In the order of the commands.
    doomed: Vec<Acl>,
}

pub(crate) async fn handle(context: Context, request: DeleteAclsRequest) -> DeleteAclsResponse {
    let may_delete = context.is_allowed_to_cluster(Operation::Alter);
    let current = if may_delete { make_current(&context.core).await } else { Ok(()) };
    let items = request.filters.len() * (1 + context.core.image().security.acls.len());
    let search = context.compute(items, move |view| Search::run(view, &request.filters, current)).await;

    context.expect_response(search.price_bytes).await;
    let (plan, changes) = context.compute(items, move |view| plan(view, search.by_filter)).await;

    let mut failed_commands = BTreeMap::new();
    changes.commit(&context.core, |command, refused| drop(failed_commands.insert(command, refused))).await;
    context.compute(items, move |_| respond(plan, &failed_commands)).await
}

impl Search {
    fn run(view: &View, filters: &[DeleteAclsFilter], current: Result<(), Refused>) -> Self {
        let allowed = check_right(view, filters.len()).and(current);
        let mut search = Self::default();
        for filter in filters {
            let found = allowed.clone().and_then(|()| search.find(view, &filter.into()));
            search.by_filter.push(found);
        }
        search
    }

    fn find(&mut self, view: &View, filter: &AclFilter<'_>) -> Found {
        filter.check().map_err(|why| Refused::new(ErrorCode::InvalidRequest, why))?;
        if self.steps > ACL_SEARCH_STEPS_MAX {
            let message = "The request has too many broad filters: split it, or name their resources.";
            return Err(Refused::new(ErrorCode::InvalidRequest, message));
        }

        let found = view.image.security.search_acls(filter);
        self.steps += found.steps;
        if found.acls.len() > ACLS_PER_REQUEST_MAX {
            return Err(too_many());
        }
        if self.matches + found.acls.len() > MATCHES_MAX {
            return Err(OverBudget.into());
        }
        self.matches += found.acls.len();
        self.price_bytes += found.acls.iter().map(|acl| price_bytes(acl)).sum::<usize>();
        Ok(found.acls.into_iter().cloned().collect())
    }
}

fn price_bytes(acl: &Acl) -> usize {
    size_of::<DeleteAclsMatchingAcl>()
        + 2 * (FIXED_BYTES + acl.resource_name.len() + acl.principal.len() + acl.host.len())
}

fn too_many() -> Refused {
    let message = format!("Cannot remove more than {ACLS_PER_REQUEST_MAX} acls in a single delete operation.");
    Refused::new(ErrorCode::InvalidRequest, message)
}

/// A filter deletes nothing unless the response can list its matches.
fn plan(view: &View, by_filter: Vec<Found>) -> (Plan, Changes) {
    let mut doomed = BTreeSet::new();
    let mut admit = |acls: Vec<Arc<Acl>>| -> Found {
        let new = acls.iter().filter(|acl| !doomed.contains(*acl)).count();
        if doomed.len() + new > ACLS_PER_REQUEST_MAX {
            return Err(too_many());
        }
        acls.iter().try_for_each(|acl| view.allowance.pay(price_bytes(acl)))?;
        doomed.extend(acls.iter().cloned());
        Ok(acls)
    };
    let by_filter = by_filter.into_iter().map(|found| found.and_then(&mut admit)).collect();

    let mut doomed: Vec<Acl> = doomed.iter().map(|acl| Acl::clone(acl)).collect();
    // No step may uncover a grant that a later one deletes.
    doomed.sort_by_key(|acl| acl.permission == permission::DENY);
    let changes = in_commands(&doomed, |acls| SecurityChange::DeleteAcls { acls });
    (Plan { by_filter, doomed }, changes)
}

fn respond(plan: Plan, failed_commands: &BTreeMap<usize, Refused>) -> DeleteAclsResponse {
    let mut failures: BTreeMap<&Acl, &Refused> = BTreeMap::new();
    for (command, acls) in plan.doomed.chunks(ACLS_PER_COMMAND_MAX).enumerate() {
        if let Some(refused) = failed_commands.get(&command) {
            failures.extend(acls.iter().map(|acl| (acl, refused)));
        }
    }
    let results = plan.by_filter.into_iter().map(|found| told(found, &failures));
    DeleteAclsResponse::default().with_filter_results(results.collect())
}

/// A filter that has failed midway lists the ACLs that it has deleted.
fn told(found: Found, failures: &BTreeMap<&Acl, &Refused>) -> DeleteAclsFilterResult {
    let mut result = DeleteAclsFilterResult::default().with_error_message(None);
    let failure = match found {
        Ok(acls) => {
            let deleted = acls.iter().filter(|acl| !failures.contains_key(acl.as_ref()));
            result.matching_acls = deleted.map(|acl| matching(acl)).collect();
            acls.iter().find_map(|acl| failures.get(acl.as_ref())).map(|refused| Refused::clone(refused))
        }
        Err(refused) => Some(refused),
    };
    if let Some(refused) = failure {
        refused.write(&mut result.error_code, &mut result.error_message);
    }
    result
}

fn matching(acl: &Acl) -> DeleteAclsMatchingAcl {
    let text = |text: &String| StrBytes::from_string(text.clone());
    DeleteAclsMatchingAcl::default()
        .with_error_message(None)
        .with_resource_type(acl.resource_type)
        .with_resource_name(text(&acl.resource_name))
        .with_pattern_type(acl.pattern_type)
        .with_principal(text(&acl.principal))
        .with_host(text(&acl.host))
        .with_operation(acl.operation)
        .with_permission_type(acl.permission)
}
