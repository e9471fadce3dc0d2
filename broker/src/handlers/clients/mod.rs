//! API versions, client quotas and client telemetry.

pub mod k18_api_versions;
pub mod k48_describe_client_quotas;
pub mod k49_alter_client_quotas;
pub mod k71_get_telemetry_subscriptions;
pub mod k72_push_telemetry;
