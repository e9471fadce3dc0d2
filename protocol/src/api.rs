//! The APIs and versions that can be decoded. The broker's dispatch table decides which of them it serves.

use kafka_protocol::protocol::VersionRange;

use crate::messages::ApiKey;

/// The versions that this crate reads and writes: from Kafka 4's oldest to the newest of the release in
/// `kafka/version.txt`.
pub fn known_versions(api: ApiKey) -> VersionRange {
    let versions = api.valid_versions();
    match api {
        // Version 6 is unstable in Kafka (KIP-939).
        ApiKey::InitProducerId => VersionRange { max: 5, ..versions },
        _ => versions,
    }
}

/// The versions that ApiVersions announces for an API with the `served` versions.
///
/// They differ for Produce alone: librdkafka before 2.8.1 takes a missing Produce v0 to mean that the broker predates
/// record compression, so Kafka 4 announces v0 and up while it refuses v0 to v2 (KAFKA-18659,
/// `ApiKeys.PRODUCE_API_VERSIONS_RESPONSE_MIN_VERSION`).
pub fn announced_versions(api: ApiKey, served: VersionRange) -> VersionRange {
    match api {
        ApiKey::Produce => VersionRange { min: 0, max: served.max },
        _ => served,
    }
}

/// The API and version, if they can be decoded.
pub fn known_api(api_key: i16, api_version: i16) -> Option<ApiKey> {
    let api = ApiKey::try_from(api_key).ok()?;
    let versions = known_versions(api);
    (versions.min <= api_version && api_version <= versions.max).then_some(api)
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn produce_is_announced_from_version_0_and_served_from_3() {
        let served = known_versions(ApiKey::Produce);
        assert_eq!(announced_versions(ApiKey::Produce, served), VersionRange { min: 0, max: served.max });
        assert_eq!(known_api(0, 2), None);
        assert_eq!(known_api(0, 3), Some(ApiKey::Produce));
        let fetch = known_versions(ApiKey::Fetch);
        assert_eq!(announced_versions(ApiKey::Fetch, fetch), fetch);
    }

    #[test]
    fn all_apis_of_kafkas_brokers_are_known_in_their_newest_version() {
        for row in include_str!("../kafka/apis.tsv").lines().skip(1) {
            let [key, name, _, newest] = row.split('\t').collect::<Vec<_>>().try_into().unwrap();
            let api = ApiKey::try_from(key.parse::<i16>().unwrap()).unwrap();
            assert_eq!(format!("{api:?}"), name);
            assert_eq!(known_versions(api).max.to_string(), newest, "{name}");
        }
    }
}
