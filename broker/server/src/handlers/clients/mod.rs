//! Client APIs: ApiVersions, DescribeClientQuotas, AlterClientQuotas, GetTelemetrySubscriptions and PushTelemetry.

pub(crate) mod k18_api_versions;
pub(crate) mod k48_describe_client_quotas;
pub(crate) mod k49_alter_client_quotas;
pub(crate) mod k71_get_telemetry_subscriptions;
pub(crate) mod k72_push_telemetry;
