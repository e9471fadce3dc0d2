//! Events of the APIs that change settings and quotas.

use std::collections::BTreeMap;

use thalweg_model::config::alter::AlterOp;
use thalweg_model::config::audit::is_public;
use thalweg_model::quota::find::QuotaEntity;
use thalweg_protocol::StrBytes;
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::{AlterConfigsRequest, IncrementalAlterConfigsRequest};

use super::{Audited, Entry};
use crate::handlers::configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use crate::request::View;

/// Kafka's placeholders for a secret and for the default entity.
const HIDDEN: &str = "[hidden]";
const DEFAULT: &str = "<default>";

impl Audited for AlterConfigsRequest {
    fn is_audited(&self) -> bool {
        !self.validate_only
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        for (resource, result) in self.resources.iter().zip(&response.responses) {
            let changes = resource.configs.iter().map(|config| ("set", &config.name, &config.value));
            let (kind, name) = (resource.resource_type, &resource.resource_name);
            view.audit(entry(view, "config.replace", kind, name, result.error_code, changes));
        }
    }
}

impl Audited for IncrementalAlterConfigsRequest {
    fn is_audited(&self) -> bool {
        !self.validate_only
    }

    fn audit(&self, response: &Self::Response, view: &View) {
        for (resource, result) in self.resources.iter().zip(&response.responses) {
            let changes = resource.configs.iter().map(|it| (verb(it.config_operation), &it.name, &it.value));
            let (kind, name) = (resource.resource_type, &resource.resource_name);
            view.audit(entry(view, "config.alter", kind, name, result.error_code, changes));
        }
    }
}

fn verb(operation: i8) -> &'static str {
    match AlterOp::from_wire(operation) {
        Ok(AlterOp::Set) => "set",
        Ok(AlterOp::Delete) => "delete",
        Ok(AlterOp::Append) => "append",
        Ok(AlterOp::Subtract) => "subtract",
        Err(_) => "unknown",
    }
}

fn entry<'a>(
    view: &View,
    action: &'static str,
    kind: i8,
    name: &str,
    code: i16,
    changes: impl Iterator<Item = (&'static str, &'a StrBytes, &'a Option<StrBytes>)>,
) -> Entry {
    let resource_type = match kind {
        TOPIC => "topic",
        BROKER => "broker",
        BROKER_LOGGER => "broker_logger",
        CLIENT_METRICS => "client_metrics",
        GROUP => "group",
        _ => "unknown",
    };
    // These resources accept no secrets, and their keys are in none of the tables.
    let is_harmless = matches!(kind, BROKER_LOGGER | CLIENT_METRICS) && code == ErrorCode::None.code();
    let entry = Entry::new(action, resource_type, if name.is_empty() { DEFAULT } else { name }).code(code);
    changes.fold(entry, |entry, (verb, key, value)| {
        let value = value.as_deref().unwrap_or_default();
        entry.with(&format!("{verb}:{}", key.as_str()), if is_harmless { value } else { shown(view, key, value) })
    })
}

/// A setting's value as the audit log shows it.
pub(super) fn shown<'a>(view: &View, key: &str, value: &'a str) -> &'a str {
    let table = view.shared.config.layers.table;
    if value.is_empty() || is_public(table, key, value) { value.trim() } else { HIDDEN }
}

/// The resource is the entity, such as `client-id=<default>,user=alice`. A value of `None` removes a quota.
pub(crate) fn quota_entry(entity: &QuotaEntity, changes: &BTreeMap<String, Option<f64>>) -> Entry {
    let parts = entity.iter().map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or(DEFAULT)));
    let entry = Entry::new("quota.alter", "quota", &parts.collect::<Vec<_>>().join(","));
    changes.iter().fold(entry, |entry, (key, value)| match value {
        Some(value) => entry.with(&format!("set:{key}"), value),
        None => entry.with(&format!("delete:{key}"), ""),
    })
}
