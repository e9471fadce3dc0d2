//! A DescribeConfigs response that is encoded result by result. A setting takes six times as much memory as a struct.

use kafka_protocol::protocol::buf::ByteBufMut;
use kafka_protocol::protocol::{Encodable, HeaderVersion};

use crate::ErrorCodes;
use crate::messages::DescribeConfigsResponse;
use crate::messages::describe_configs_response::DescribeConfigsResult;
use crate::response::{EncodeError, unencodable};
use crate::wire::put_unsigned_varint;

const FIRST_FLEXIBLE: i16 = 4;

/// Encodes to the same bytes as a [`DescribeConfigsResponse`] with these results.
pub struct ConfigsResponse {
    pub results: Vec<EncodedResult>,
}

pub struct EncodedResult {
    error_code: i16,
    /// An error fails the whole response.
    bytes: Result<Box<[u8]>, EncodeError>,
}

impl EncodedResult {
    pub fn new(result: &DescribeConfigsResult, version: i16) -> Self {
        let mut bytes = Vec::new();
        let encoded = result.encode(&mut bytes, version).map_err(|error| unencodable(version, error));
        Self { error_code: result.error_code, bytes: encoded.map(|()| bytes.into()) }
    }

    pub fn size_bytes(&self) -> usize {
        self.bytes.as_ref().map_or(0, |bytes| bytes.len())
    }
}

impl ConfigsResponse {
    /// The throttle time, and the number of results.
    fn head(&self, version: i16) -> anyhow::Result<Vec<u8>> {
        let count = u32::try_from(self.results.len())?;
        let mut head = 0_i32.to_be_bytes().to_vec();
        if version >= FIRST_FLEXIBLE {
            put_unsigned_varint(&mut head, count + 1);
        } else {
            head.extend(count.to_be_bytes());
        }
        Ok(head)
    }
}

/// The number of tagged fields.
const fn tail(version: i16) -> &'static [u8] {
    if version >= FIRST_FLEXIBLE { &[0] } else { &[] }
}

impl Encodable for ConfigsResponse {
    fn encode<B: ByteBufMut>(&self, out: &mut B, version: i16) -> anyhow::Result<()> {
        out.put_slice(&self.head(version)?);
        for result in &self.results {
            out.put_slice(result.bytes.as_ref().map_err(|error| anyhow::anyhow!("{error}"))?);
        }
        out.put_slice(tail(version));
        Ok(())
    }

    fn compute_size(&self, version: i16) -> anyhow::Result<usize> {
        let results_bytes: usize = self.results.iter().map(EncodedResult::size_bytes).sum();
        Ok(self.head(version)?.len() + results_bytes + tail(version).len())
    }
}

impl HeaderVersion for ConfigsResponse {
    fn header_version(version: i16) -> i16 {
        DescribeConfigsResponse::header_version(version)
    }
}

impl ErrorCodes for ConfigsResponse {
    fn for_each_error(&self, found: &mut dyn FnMut(i16)) {
        self.results.iter().map(|result| result.error_code).filter(|code| *code != 0).for_each(found);
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;
    use crate::messages::describe_configs_response::DescribeConfigsResourceResult;
    use crate::{Message as _, encode_response};

    #[test]
    fn it_has_the_bytes_of_the_plain_response() {
        let result = DescribeConfigsResult::default().with_configs(vec![DescribeConfigsResourceResult::default()]);
        for version in DescribeConfigsResponse::VERSIONS.min..=DescribeConfigsResponse::VERSIONS.max {
            for count in [0, 1, 200] {
                let plain = DescribeConfigsResponse::default().with_results(vec![result.clone(); count]);
                let results = plain.results.iter().map(|result| EncodedResult::new(result, version)).collect();
                assert_eq!(
                    encode_response(7, version, &ConfigsResponse { results }).unwrap(),
                    encode_response(7, version, &plain).unwrap()
                );
            }
        }
    }
}
