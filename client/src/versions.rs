//! Version negotiation. Sans-IO.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use thalweg_protocol::messages::{ApiKey, ApiVersionsRequest, ApiVersionsResponse};
use thalweg_protocol::{Request, StrBytes};

use crate::error::{Error, Result, api_name, check};

/// Served by every Kafka from 2.4 on.
const API_VERSIONS_VERSION: i16 = 3;

/// The API versions and features of one broker.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct Versions {
    peer: String,
    served: BTreeMap<i16, RangeInclusive<i16>>,
    /// Finalized features and their levels.
    features: BTreeMap<String, i16>,
}

impl Versions {
    /// The ApiVersions request, and the version to send it in.
    pub fn request(software: &'static str) -> (ApiVersionsRequest, i16) {
        let request = ApiVersionsRequest::default()
            .with_client_software_name(StrBytes::from_static_str(software))
            .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")));
        (request, API_VERSIONS_VERSION)
    }

    pub fn from_response(peer: &str, response: &ApiVersionsResponse) -> Result<Self> {
        check(&format!("{peer} does not say what it supports"), response.error_code)?;
        let served = response.api_keys.iter();
        let features = response.finalized_features.iter();
        Ok(Self {
            peer: peer.to_owned(),
            served: served.map(|api| (api.api_key, api.min_version..=api.max_version)).collect(),
            features: features.map(|feature| (feature.name.to_string(), feature.max_version_level)).collect(),
        })
    }

    /// The key, oldest version and newest version of each API, ordered by key.
    pub fn apis(&self) -> impl Iterator<Item = (i16, i16, i16)> {
        self.served.iter().map(|(key, versions)| (*key, *versions.start(), *versions.end()))
    }

    pub fn serves(&self, api_key: i16) -> bool {
        self.served.contains_key(&api_key)
    }

    /// The newest common version of a request that names its topics.
    pub fn newest<Q: Request>(&self) -> Result<i16> {
        let newest = match ApiKey::try_from(Q::KEY) {
            // Later versions have topic ids instead of names.
            Ok(ApiKey::Produce | ApiKey::Fetch) => 12,
            Ok(ApiKey::OffsetCommit | ApiKey::OffsetFetch) => 9,
            // Later versions need the transaction version, which only the coordinator knows.
            Ok(ApiKey::WriteTxnMarkers) => 1,
            _ => Q::VERSIONS.max,
        };
        self.common(Q::KEY, Q::VERSIONS.min..=newest)
    }

    /// The newest of `ours` that the broker serves.
    pub fn pick(&self, api: ApiKey, ours: RangeInclusive<i16>) -> Result<i16> {
        self.common(api as i16, ours)
    }

    pub(crate) fn common(&self, api_key: i16, ours: RangeInclusive<i16>) -> Result<i16> {
        match self.served.get(&api_key) {
            Some(theirs) if ours.start().max(theirs.start()) <= ours.end().min(theirs.end()) => {
                Ok(*ours.end().min(theirs.end()))
            }
            theirs => Err(Error::Unsupported {
                peer: self.peer.clone(),
                request: api_name(api_key),
                ours,
                theirs: theirs.cloned(),
            }),
        }
    }

    /// Whether all producers use the newer transactions (KIP-890), in which a Produce request adds its partitions itself.
    pub fn transactions_v2(&self) -> bool {
        self.features.get("transaction.version").is_some_and(|level| *level >= 2)
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn the_newest_common_version_is_spoken() {
        let served = BTreeMap::from([(ApiKey::Fetch as i16, 4..=13)]);
        let mut versions = Versions { peer: "h:1".to_owned(), served, features: BTreeMap::new() };
        assert_eq!(versions.pick(ApiKey::Fetch, 7..=17).unwrap(), 13);
        assert_eq!(versions.pick(ApiKey::Fetch, 2..=9).unwrap(), 9);
        let error = versions.pick(ApiKey::Fetch, 14..=17).unwrap_err().to_string();
        assert!(error.contains("4..=13") && error.contains("14..=17"), "{error}");
        assert!(versions.pick(ApiKey::EndTxn, 0..=1).unwrap_err().to_string().contains("h:1 does not serve EndTxn"));
        assert!(!versions.transactions_v2());
        versions.features.insert("transaction.version".to_owned(), 2);
        assert!(versions.transactions_v2());
    }
}
