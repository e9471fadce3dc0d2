//! Events of the APIs that change ACLs, users and tokens.

use thalweg_model::security::acl::words::{PATTERN_TYPES, PERMISSIONS};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{
    AlterUserScramCredentialsRequest, CreateAclsRequest, CreateDelegationTokenRequest, DeleteAclsRequest,
};

use super::{Audited, Codes, Entry};
use crate::audit::names::{MECHANISMS, name, operation_name, resource_type_name};
use crate::request::View;

fn with_rule(entry: Entry, principal: &str, host: &str, [pattern, operation, permission]: [i8; 3]) -> Entry {
    entry
        .with("principal", principal)
        .with("host", host)
        .with("pattern", name(PATTERN_TYPES, pattern))
        .with("operation", operation_name(operation))
        .with("permission", name(PERMISSIONS, permission))
}

impl Audited for CreateAclsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        for (acl, result) in self.creations.iter().zip(&response.results) {
            let entry = Entry::new("acl.create", resource_type_name(acl.resource_type), &acl.resource_name);
            let rule = [acl.resource_pattern_type, acl.operation, acl.permission_type];
            view.audit(with_rule(entry, &acl.principal, &acl.host, rule).code(result.error_code));
        }
    }
}

impl Audited for DeleteAclsRequest {
    /// Records each deleted ACL, and each filter that failed.
    fn audit(&self, response: &Self::Response, view: &View) {
        for (filter, result) in self.filters.iter().zip(&response.filter_results) {
            for acl in &result.matching_acls {
                let entry = Entry::new("acl.delete", resource_type_name(acl.resource_type), &acl.resource_name);
                let rule = [acl.pattern_type, acl.operation, acl.permission_type];
                view.audit(with_rule(entry, &acl.principal, &acl.host, rule).code(acl.error_code));
            }
            if result.error_code != ErrorCode::None.code() {
                let [resource, principal, host] =
                    [&filter.resource_name_filter, &filter.principal_filter, &filter.host_filter]
                        .map(|text| text.as_deref().unwrap_or("<any>"));
                let entry = Entry::new("acl.delete", resource_type_name(filter.resource_type_filter), resource);
                let rule = [filter.pattern_type_filter, filter.operation, filter.permission_type];
                view.audit(with_rule(entry, principal, host, rule).code(result.error_code));
            }
        }
    }
}

impl Audited for AlterUserScramCredentialsRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let codes = Codes::new(0, response.results.iter().map(|result| (&result.user, result.error_code)));
        let deleted = self.deletions.iter().map(|it| ("user.delete", &it.name, it.mechanism));
        let set = self.upsertions.iter().map(|it| ("user.set", &it.name, it.mechanism));
        for (action, user, mechanism) in deleted.chain(set) {
            let entry = Entry::new(action, "user", user).with("mechanism", name(MECHANISMS, mechanism));
            view.audit(entry.code(codes.of(user)));
        }
    }
}

impl Audited for CreateDelegationTokenRequest {
    fn audit(&self, response: &Self::Response, view: &View) {
        let renewers: Vec<&str> = self.renewers.iter().map(|renewer| renewer.principal_name.as_str()).collect();
        let entry = Entry::new("token.create", "token", &response.token_id)
            .with("owner", response.principal_name.as_str())
            .with("renewers", renewers.join(";"))
            .with("expiry_ms", response.expiry_timestamp_ms);
        view.audit(entry.code(response.error_code));
    }
}
