//! ApiVersions
//!
//! Behaviour: lists the APIs of the table in `dispatch`, plus Thalweg's admin API (`handlers/cluster/admin.rs`).
//! Telemetry (KIP-714) is listed only while a client metrics subscription exists. A request of an unknown version gets
//! a v0 response with UNSUPPORTED_VERSION and this API's versions, so that the client can downgrade (KIP-511).
//!
//! Version notes:
//! - v3 is flexible and carries the client's software name, which must be well-formed; its response header stays v0
//! - v4 lists features with minimum version 0 (KIP-584)
//! - v5 names the cluster and node that the client expects, because an address may have been reassigned (KIP-1242)

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::{self, LocalBoxFuture};
use thalweg_messages::admin;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::metadata::features::{self, Feature};
use thalweg_protocol::error::ErrorCode;
use thalweg_protocol::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey, SupportedFeatureKey};
use thalweg_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use thalweg_protocol::{StrBytes, VersionRange, announced_versions};

use crate::clients::Software;
use crate::request::{Answer, Context, decode_flat, encode};

pub(crate) const VERSIONS: VersionRange = VersionRange { min: 0, max: 5 };

/// Characters of a client's software name and version that the connection keeps.
const SOFTWARE_NAME_LENGTH_MAX: usize = 255;

/// The node id in a request that expects no particular node.
const NO_NODE: i32 = -1;

pub(crate) fn start(
    context: Context,
    body: Bytes,
    served: impl Iterator<Item = (ApiKey, VersionRange)>,
) -> LocalBoxFuture<'static, Answer> {
    let answer = match decode_flat::<ApiVersionsRequest>(&context, body) {
        Err(close) => close,
        Ok(request) => {
            let code = check(&context, &request).err().unwrap_or_default();
            if context.version >= 3 && code == ErrorCode::None {
                let short = |text: &str| text.chars().take(SOFTWARE_NAME_LENGTH_MAX).collect();
                context.client.introduce(Software {
                    name: short(&request.client_software_name),
                    version: short(&request.client_software_version),
                    api_versions: Some(context.version),
                });
            } else {
                context.client.introduce(Software { api_versions: Some(context.version), ..context.client.software() });
            }
            if code == ErrorCode::None
                && let Some(session) = context.client.sasl()
            {
                session.borrow_mut().knows_versions();
            }
            let response = if code.is_error() { refusal(code) } else { response(&context, served) };
            context.respond(&response)
        }
    };
    future::ready(answer).boxed_local()
}

/// The response to an unsupported version.
pub(crate) async fn unsupported(context: Context) -> Answer {
    let ours = vec![described(ApiKey::ApiVersions, VERSIONS)];
    encode(context.correlation_id, 0, &refusal(ErrorCode::UnsupportedVersion).with_api_keys(ours))
}

fn refusal(code: ErrorCode) -> ApiVersionsResponse {
    ApiVersionsResponse::default().with_error_code(code.code())
}

fn check(context: &Context, request: &ApiVersionsRequest) -> Result<(), ErrorCode> {
    let shared = &context.core.shared;
    let is_whole = request.cluster_id.is_some() == (request.node_id != NO_NODE);
    if !is_whole || !well_formed(request, context.version) {
        return Err(ErrorCode::InvalidRequest);
    }
    let is_here = |id: &StrBytes| shared.cluster_id() == &**id && request.node_id == shared.config.node_id.0;
    // On a mismatch the client bootstraps again, instead of writing to the wrong cluster.
    if request.cluster_id.as_ref().is_none_or(is_here) { Ok(()) } else { Err(ErrorCode::RebootstrapRequired) }
}

fn described(key: ApiKey, versions: VersionRange) -> ApiVersion {
    let versions = announced_versions(key, versions);
    ApiVersion::default().with_api_key(key as i16).with_min_version(versions.min).with_max_version(versions.max)
}

fn response(context: &Context, served: impl Iterator<Item = (ApiKey, VersionRange)>) -> ApiVersionsResponse {
    let image = context.core.image();
    let offered = served.filter(|(key, _)| !image.client_metrics.is_empty() || !is_telemetry(*key));
    let keys = offered.map(|(key, versions)| described(key, versions));
    let ours = ApiVersion::default()
        .with_api_key(admin::API_KEY)
        .with_min_version(admin::VERSION)
        .with_max_version(admin::VERSION);
    ApiVersionsResponse::default()
        .with_api_keys(keys.chain([ours]).collect())
        .with_supported_features(supported(context.version))
        .with_finalized_features_epoch(i64::try_from(image.version).unwrap_or(i64::MAX))
        .with_finalized_features(finalized(&image))
}

/// A client that is offered these APIs requests its subscriptions, and some clients report that each time.
fn is_telemetry(key: ApiKey) -> bool {
    matches!(key, ApiKey::GetTelemetrySubscriptions | ApiKey::PushTelemetry)
}

/// Before v4, features with minimum level 0 are omitted, because older clients fail on them (KAFKA-17011).
fn supported(version: i16) -> Vec<SupportedFeatureKey> {
    let shown = features::SUPPORTED.iter().filter(|feature| version >= 4 || feature.min > 0);
    let key = |feature: &Feature| {
        SupportedFeatureKey::default()
            .with_name(StrBytes::from_static_str(feature.name))
            .with_min_version(feature.min)
            .with_max_version(feature.max)
    };
    shown.map(key).collect()
}

/// The cluster's finalized feature levels. Level 0 means disabled and is omitted.
fn finalized(image: &ClusterImage) -> Vec<FinalizedFeatureKey> {
    let levels = features::SUPPORTED.iter().map(|feature| (feature.name, image.feature(feature.name)));
    let key = |(name, level)| {
        let key = FinalizedFeatureKey::default().with_name(StrBytes::from_static_str(name));
        key.with_min_version_level(level).with_max_version_level(level)
    };
    levels.filter(|(_, level)| *level > 0).map(key).collect()
}

/// Kafka's rule for software names and versions (`ApiVersionsRequest.SOFTWARE_NAME_VERSION_PATTERN`).
fn well_formed(request: &ApiVersionsRequest, version: i16) -> bool {
    version < 3 || [&request.client_software_name, &request.client_software_version].iter().all(|text| matches(text))
}

/// `[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?`
fn matches(text: &str) -> bool {
    let ends_well = |byte: Option<&u8>| byte.is_some_and(u8::is_ascii_alphanumeric);
    let bytes = text.as_bytes();
    ends_well(bytes.first())
        && ends_well(bytes.last())
        && bytes.iter().all(|byte| byte.is_ascii_alphanumeric() || matches!(byte, b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::matches;

    #[test]
    fn software_names() {
        for good in ["apache-kafka-java", "a", "4.3.1", "librdkafka"] {
            assert!(matches(good), "{good}");
        }
        for bad in ["", "-a", "a-", "a b", "a_b"] {
            assert!(!matches(bad), "{bad}");
        }
    }
}
