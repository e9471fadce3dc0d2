//! The mechanism `AWS_MSK_IAM` with an access key: a request to connect, presigned with AWS Signature Version 4.

use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::time::SystemTime;

use ring::{digest, hmac};
use serde_json::{Map, Value};

use super::Properties;
use crate::aws::{AccessKey, Environment, NoKey};
use crate::{Error, Result};

pub(super) const MECHANISM: &str = "AWS_MSK_IAM";
const SERVICE: &str = "kafka-cluster";
const ALGORITHM: &str = "AWS4-HMAC-SHA256";
const PAYLOAD_VERSION: &str = "2020_10_22";
const EXPIRY_SECONDS: &str = "900";

const HANDLER: &str = "software.amazon.msk.auth.iam.IAMClientCallbackHandler";

/// A value's option of the login module, and its property.
type Names = [&'static str; 2];
const ID: Names = ["awsAccessKeyId", "sasl.aws.access.key.id"];
const SECRET: Names = ["awsSecretAccessKey", "sasl.aws.secret.access.key"];
const SESSION_TOKEN: Names = ["awsSessionToken", "sasl.aws.session.token"];
const REGION: Names = ["awsRegion", "sasl.aws.region"];
/// The name under which the file's own region travels to another host. `sasl.aws.region` is only a default there.
const SENT_REGION: &str = "file's region";

#[derive(Clone, PartialEq, Eq)]
pub(super) struct AwsKeys {
    pub(super) key: AccessKey,
    /// The file's, which wins over the one in a broker's name.
    region: Option<String>,
    /// For a broker whose name has none.
    default_region: Option<String>,
}

impl AwsKeys {
    pub(super) fn read(properties: &Properties) -> Result<Self> {
        Self::read_in(properties, Environment::PROCESS)
    }

    /// The environment counts only on the host that has read the file.
    fn read_in(properties: &Properties, environment: Environment<'_>) -> Result<Self> {
        if properties.login_option("awsRoleArn", "sasl.aws.role.arn").is_some() {
            return Err(properties.invalid_with_hint("awsRoleArn is not supported", "use the static keys of a user"));
        }
        properties.accept("sasl.client.callback.handler.class", &[HANDLER]);

        let key = match key_in_file(properties)? {
            Some(key) => key,
            None if properties.is_imported() => return Err(no_key(properties)),
            None => key_on_host(properties, environment)?,
        };

        let in_file = in_file(properties, REGION);
        if properties.is_imported() {
            let region = properties.get(&[SENT_REGION]).map(str::to_owned);
            return Ok(Self { key, region, default_region: in_file });
        }
        Ok(Self { key, region: in_file, default_region: environment.variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]) })
    }

    /// The properties that give a client on another host these keys.
    pub(super) fn export(self) -> Vec<(String, String)> {
        let values = [
            (ID, Some(self.key.id)),
            (SECRET, Some(self.key.secret)),
            (SESSION_TOKEN, self.key.session_token),
            (REGION, self.region.clone().or(self.default_region)),
        ];
        let values = values.into_iter().filter_map(|([_, property], value)| Some((property.to_owned(), value?)));
        values.chain(self.region.map(|region| (SENT_REGION.to_owned(), region))).collect()
    }

    fn region_for<'a>(&'a self, host: &'a str) -> Option<&'a str> {
        self.region.as_deref().or(region_of(host)).or(self.default_region.as_deref())
    }

    pub(super) fn first_message(&self, host: &str, now: SystemTime) -> Result<Vec<u8>> {
        let Some(region) = self.region_for(host) else {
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
            ("X-Amz-Credential", format!("{}/{scope}", self.key.id)),
            ("X-Amz-Date", date.clone()),
            ("X-Amz-Expires", EXPIRY_SECONDS.to_owned()),
            ("X-Amz-SignedHeaders", "host".to_owned()),
        ]);
        query.extend(self.key.session_token.clone().map(|token| ("X-Amz-Security-Token", token)));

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
        let mut key = format!("AWS4{}", self.key.secret).into_bytes();
        for part in scope.split('/').chain([text]) {
            key = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &key), part.as_bytes()).as_ref().to_vec();
        }
        hex(&key)
    }
}

fn in_file(properties: &Properties, [option, property]: Names) -> Option<String> {
    properties.login_option(option, property)
}

/// Half a key is an error, because the environment's would be another identity.
fn key_in_file(properties: &Properties) -> Result<Option<AccessKey>> {
    match (in_file(properties, ID), in_file(properties, SECRET)) {
        (Some(id), Some(secret)) => {
            Ok(Some(AccessKey { id, secret, session_token: in_file(properties, SESSION_TOKEN) }))
        }
        (None, None) => Ok(None),
        _ => Err(properties.invalid("AWS_MSK_IAM needs both awsAccessKeyId and awsSecretAccessKey, or neither")),
    }
}

/// The file's profile comes first, as in Amazon's library, and then the variables' key and their profile.
fn key_on_host(properties: &Properties, environment: Environment<'_>) -> Result<AccessKey> {
    let named = properties.module_option("awsProfileName");
    if named.is_none()
        && let Some(key) = environment.access_key()
    {
        return Ok(key);
    }

    let name = named.or_else(|| environment.profile_name()).ok_or_else(|| no_key(properties))?;
    let profile = environment.profile(&name).map_err(|error| properties.invalid(&error.to_string()))?;
    AccessKey::of_profile(&profile).map_err(|reason| {
        let problem = match reason {
            NoKey::Indirect(key) => format!("the AWS profile `{name}` has {key}, which is not supported"),
            NoKey::Missing => {
                format!("{} lacks the keys of the AWS profile `{name}`", environment.credentials_path().display())
            }
        };
        properties.invalid_with_hint(&problem, "name a profile with keys of its own in awsProfileName or AWS_PROFILE")
    })
}

fn no_key(properties: &Properties) -> Error {
    properties.invalid_with_hint(
        "AWS_MSK_IAM needs awsAccessKeyId and awsSecretAccessKey, or awsProfileName, in sasl.jaas.config",
        "or set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE",
    )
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

    const HOST: &str = "b-1.demo.c2.kafka.us-east-1.amazonaws.com";
    const WITH_KEY: &str = "AWS_ACCESS_KEY_ID=VARIABLE AWS_SECRET_ACCESS_KEY=s";

    fn read(options: &str, variables: &str) -> Result<AwsKeys> {
        let properties = Properties::parse("file".to_owned(), &format!("sasl.jaas.config=a.B required {options};"))?;
        let variables = |name: &str| {
            let mut pairs = variables.split_whitespace();
            pairs.find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        };
        let profiles = "[shop]\naws_access_key_id=SHOP\naws_secret_access_key=s\n[role]\nrole_arn=arn";
        AwsKeys::read_in(&properties, Environment { variables: &variables, files: &|_| Ok(profiles.into()) })
    }

    #[test]
    fn the_identity_that_the_file_names_signs_or_none_does() {
        for (options, variables, expected) in [
            ("awsAccessKeyId=FILE awsSecretAccessKey=s", WITH_KEY, "FILE"),
            ("awsProfileName=shop", WITH_KEY, "SHOP"),
            ("", WITH_KEY, "VARIABLE"),
            ("", "AWS_PROFILE=shop", "SHOP"),
            ("awsProfileName=other", WITH_KEY, "lacks the keys of the AWS profile `other`"),
            ("awsProfileName=role", WITH_KEY, "`role` has role_arn"),
            ("awsSecretAccessKey=s", WITH_KEY, "needs both"),
            ("", "", "needs awsAccessKeyId"),
        ] {
            let found = read(options, variables).map_or_else(|error| error.to_string(), |keys| keys.key.id);
            assert!(found.contains(expected), "{options} {variables}: {found}");
        }
    }

    #[test]
    fn only_the_files_region_wins_over_the_brokers_name_also_on_another_host() {
        for (options, at_amazon, elsewhere) in [("awsRegion=file", "file", "file"), ("", "us-east-1", "shell")] {
            let here = read(options, &format!("{WITH_KEY} AWS_REGION=shell")).unwrap();
            let values = here.clone().export().into_iter().collect();
            let sent =
                Properties::import(String::new(), thalweg_messages::link::Login { values, files: BTreeMap::new() });

            for keys in [here, AwsKeys::read(&sent).unwrap()] {
                assert_eq!([HOST, "broker"].map(|host| keys.region_for(host)), [Some(at_amazon), Some(elsewhere)]);
            }
        }
    }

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
            let key = AccessKey { id, secret, session_token: token.map(str::to_owned) };
            let keys = AwsKeys { key, region: None, default_region: None };
            let message =
                keys.first_message(host, date.parse::<jiff::Timestamp>().unwrap().try_into().unwrap()).unwrap();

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
