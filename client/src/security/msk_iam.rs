//! The mechanism `AWS_MSK_IAM` with static keys: a request to connect, presigned with AWS Signature Version 4.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::SystemTime;

use ring::{digest, hmac};
use serde_json::{Map, Value};

use super::Properties;
use crate::{Error, Result};

pub(super) const MECHANISM: &str = "AWS_MSK_IAM";
const SERVICE: &str = "kafka-cluster";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const PAYLOAD_VERSION: &str = "2020_10_22";
const EXPIRY_SECONDS: &str = "900";

/// A value's option of the login module, its property, and its environment variable.
type Names = [&'static str; 3];
const ID: Names = ["awsAccessKeyId", "sasl.aws.access.key.id", "AWS_ACCESS_KEY_ID"];
const SECRET: Names = ["awsSecretAccessKey", "sasl.aws.secret.access.key", "AWS_SECRET_ACCESS_KEY"];
const SESSION_TOKEN: Names = ["awsSessionToken", "sasl.aws.session.token", "AWS_SESSION_TOKEN"];
const REGION: Names = ["awsRegion", "sasl.aws.region", "AWS_REGION"];

#[derive(Clone, PartialEq, Eq)]
pub(super) struct AwsKeys {
    pub(super) id: String,
    secret: String,
    session_token: Option<String>,
    /// For a broker whose name has none.
    region: Option<String>,
}

impl AwsKeys {
    /// The environment counts only on the host that has read the file, and its keys only if the file has none.
    pub(super) fn read(properties: &Properties) -> Result<Self> {
        let in_file = |[option, property, _]: Names| properties.login_option(option, property);
        let in_environment = |[.., variable]: Names| match properties.is_imported() {
            true => None,
            false => std::env::var(variable).ok(),
        };
        let key = |names| if in_file(ID).is_some() { in_file(names) } else { in_environment(names) };

        if properties.login_option("awsRoleArn", "sasl.aws.role.arn").is_some() {
            return Err(properties.invalid_with_hint("awsRoleArn is not supported", "use the static keys of a user"));
        }
        let Some((id, secret)) = key(ID).zip(key(SECRET)) else {
            return Err(properties.invalid_with_hint(
                "AWS_MSK_IAM needs awsAccessKeyId and awsSecretAccessKey in sasl.jaas.config",
                "or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            ));
        };
        Ok(Self {
            id,
            secret,
            session_token: key(SESSION_TOKEN),
            region: in_file(REGION).or_else(|| in_environment(REGION)),
        })
    }

    /// The properties that give a client on another host these keys.
    pub(super) fn export(self) -> Vec<(String, String)> {
        let values = [
            (ID, Some(self.id)),
            (SECRET, Some(self.secret)),
            (SESSION_TOKEN, self.session_token),
            (REGION, self.region),
        ];
        values.into_iter().filter_map(|([_, property, _], value)| Some((property.to_owned(), value?))).collect()
    }

    pub(super) fn first_message(&self, host: &str, now: SystemTime) -> Result<Vec<u8>> {
        let Some(region) = region_of(host).or(self.region.as_deref()) else {
            let problem = format!("the name of broker {host} has no region");
            let hint = Some("set awsRegion in sasl.jaas.config, or AWS_REGION");
            return Err(Error::InvalidProperty { origin: MECHANISM.to_owned(), problem, hint });
        };
        let now = jiff::Timestamp::try_from(now).unwrap_or_default();
        let date = now.strftime("%Y%m%dT%H%M%SZ").to_string();
        let scope = format!("{}/{region}/{SERVICE}/aws4_request", now.strftime("%Y%m%d"));

        let mut query = BTreeMap::from([
            ("Action", format!("{SERVICE}:Connect")),
            ("X-Amz-Algorithm", ALGORITHM.to_owned()),
            ("X-Amz-Credential", format!("{}/{scope}", self.id)),
            ("X-Amz-Date", date.clone()),
            ("X-Amz-Expires", EXPIRY_SECONDS.to_owned()),
            ("X-Amz-SignedHeaders", "host".to_owned()),
        ]);
        query.extend(self.session_token.clone().map(|token| ("X-Amz-Security-Token", token)));

        let pairs: Vec<String> = query.iter().map(|(name, value)| format!("{name}={}", escaped(value))).collect();
        let request = format!("GET\n/\n{}\nhost:{host}\n\nhost\n{}", pairs.join("&"), sha256(""));
        let signature = self.sign(&scope, &format!("{ALGORITHM}\n{date}\n{scope}\n{}", sha256(&request)));

        let mut payload = Map::new();
        let own =
            [("version", PAYLOAD_VERSION), ("host", host), ("user-agent", "thalweg"), ("x-amz-signature", &signature)];
        for (name, value) in query.iter().map(|(name, value)| (*name, value.as_str())).chain(own) {
            payload.insert(name.to_ascii_lowercase(), value.into());
        }
        Ok(Value::Object(payload).to_string().into_bytes())
    }

    /// Each part of the scope derives the next key.
    fn sign(&self, scope: &str, text: &str) -> String {
        let mut key = format!("AWS4{}", self.secret).into_bytes();
        for part in scope.split('/').chain([text]) {
            key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec();
        }
        hex(&key)
    }
}

/// Brokers have names such as `b-1.NAME.c2.kafka.us-east-1.amazonaws.com`.
fn region_of(host: &str) -> Option<&str> {
    let (name, _) = host.split_once(".amazonaws.com").or_else(|| host.split_once(".api.aws"))?;
    name.rsplit('.').next()
}

fn sha256(text: &str) -> String {
    hex(digest::digest(&digest::SHA256, text.as_bytes()).as_ref())
}

fn hex(bytes: &[u8]) -> String {
    let mut text = String::new();
    for byte in bytes {
        let _ = write!(text, "{byte:02x}");
    }
    text
}

fn escaped(value: &str) -> String {
    let mut text = String::new();
    for byte in value.bytes() {
        if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
            text.push(char::from(byte));
        } else {
            let _ = write!(text, "%{byte:02X}");
        }
    }
    text
}

#[cfg(test)]
#[expect(clippy::unwrap_used, reason = "tests")]
mod tests {
    use serde_json::json;

    use super::*;

    /// The signatures are from `AWS4SignedPayloadGenerator` of Amazon's aws-msk-iam-auth 2.4.0.
    #[test]
    fn the_payload_is_that_of_amazons_library() {
        for (host, token, date, signature) in [
            (
                "b-1.demo.abc123.c2.kafka.us-east-1.amazonaws.com",
                None,
                "20261231T191602Z",
                "8f6d32c01bbb636f003bee82b72e2da463538753721ca1502457ec0d362bb359",
            ),
            (
                "boot-abc.c1.kafka-serverless.eu-west-2.amazonaws.com",
                Some("a/token+with= signs~"),
                "20261231T191603Z",
                "6ec7163e938cb70440323994447b269f29b67553b7f877dddfb392c610d4012a",
            ),
            (
                "b-2.demo.abc123.c3.kafka.cn-north-1.amazonaws.com.cn",
                None,
                "20261231T191603Z",
                "e6231aba34fc9b9e6e0ffb398389e3e38ee6f295dd4410ef07a91b5ab5703973",
            ),
        ] {
            let (id, secret) = ("EXAMPLEID".to_owned(), "example/secret+key".to_owned());
            let keys = AwsKeys { id, secret, session_token: token.map(str::to_owned), region: None };
            let message = keys.first_message(host, date.parse::<jiff::Timestamp>().unwrap().into()).unwrap();

            let mut expected = json!({
                "version": "2020_10_22",
                "host": host,
                "user-agent": "thalweg",
                "action": "kafka-cluster:Connect",
                "x-amz-algorithm": "AWS4-HMAC-SHA256",
                "x-amz-credential": format!("EXAMPLEID/20261231/{}/kafka-cluster/aws4_request", region_of(host).unwrap()),
                "x-amz-date": date,
                "x-amz-expires": "900",
                "x-amz-signedheaders": "host",
                "x-amz-signature": signature,
            });
            expected
                .as_object_mut()
                .unwrap()
                .extend(token.map(|token| ("x-amz-security-token".to_owned(), token.into())));
            assert_eq!(serde_json::from_slice::<Value>(&message).unwrap(), expected);
        }
    }
}
