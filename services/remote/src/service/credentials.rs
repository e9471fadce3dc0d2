//! Finds a store's credentials, region and endpoint in the settings, the environment and files.
//!
//! **Invariant:** credentials are left to `object_store` only with `thalweg.remote.credentials.source=cloud`, because
//! it then asks a metadata service.

use std::path::{Path, PathBuf};

use thalweg_client::aws::{AccessKey, Environment, NoKey, Profile, Profiles};
use thalweg_protocol::unicode::{self, TextError};

use super::failure::SetupError;
use crate::settings::{RemoteSettings, StoreUrl};

const FILE_SETTING: &str = "thalweg.remote.credentials.file";
const DEFAULT_REGION: &str = "us-east-1";
/// The keys of an AWS profile that choose the endpoint.
const ENDPOINT_KEYS: [&str; 4] = ["endpoint_url", "s3.endpoint_url", "services", "ignore_configured_endpoint_urls"];
const AZURE_ENDPOINT_VARIABLES: [&str; 3] =
    ["AZURE_STORAGE_SERVICE_ENDPOINT", "AZURE_STORAGE_ENDPOINT", "AZURE_ENDPOINT"];

/// A store, and all that a client needs to be let in. Credentials that are `None` are left to the cloud.
///
/// An endpoint is one from the environment or a file. `thalweg.remote.endpoint` wins over it.
#[derive(Clone, PartialEq)]
pub(super) enum Access {
    Directory(PathBuf),
    S3 { bucket: String, region: String, key: Option<AccessKey>, endpoint: Option<String> },
    Google { bucket: String, service_account: Option<String>, endpoint: Option<String> },
    Azure { container: String, account: Option<AzureAccount> },
}

#[derive(Clone, PartialEq)]
pub(super) struct AzureAccount {
    pub(super) name: String,
    pub(super) secret: AzureSecret,
    pub(super) endpoint: Option<String>,
}

#[derive(Clone, PartialEq)]
pub(super) enum AzureSecret {
    Key(String),
    Signature(String),
}

/// The places in which credentials can be.
struct Sources<'a> {
    settings: &'a RemoteSettings,
    environment: Environment<'a>,
}

/// The chosen profile of AWS's files.
struct Chosen {
    name: String,
    /// The file that should have its keys.
    path: PathBuf,
    values: Profile,
}

impl Access {
    pub(super) fn find(settings: &RemoteSettings) -> Result<Self, SetupError> {
        Sources { settings, environment: Environment::PROCESS }.access()
    }
}

impl Sources<'_> {
    fn access(&self) -> Result<Access, SetupError> {
        Ok(match self.settings.url.clone().ok_or(SetupError::NoUrl)? {
            StoreUrl::Directory(dir) => Access::Directory(dir),
            StoreUrl::S3 { bucket, .. } => self.s3(bucket)?,
            StoreUrl::Google { bucket, .. } => {
                Access::Google { bucket, service_account: self.google()?, endpoint: self.google_endpoint() }
            }
            StoreUrl::Azure { container, .. } => Access::Azure { container, account: self.azure()? },
        })
    }

    fn read(&self, path: &Path, named_by: &'static str) -> Result<String, SetupError> {
        self.read_as(path, named_by, |bytes| Ok(unicode::decode(bytes)?.into_owned()))
    }

    fn read_as<T>(
        &self,
        path: &Path,
        named_by: &'static str,
        decode: fn(&[u8]) -> Result<T, TextError>,
    ) -> Result<T, SetupError> {
        let unreadable = |cause| SetupError::Unreadable { named_by, path: path.to_owned(), cause };
        let bytes = (self.environment.files)(path).map_err(unreadable)?;
        decode(&bytes).map_err(|error| unreadable(error.into()))
    }

    fn leave_to_cloud<T>(&self, alternatives: &'static str) -> Result<Option<T>, SetupError> {
        if self.settings.may_ask_cloud { Ok(None) } else { Err(SetupError::NoCredentials(alternatives)) }
    }

    fn s3(&self, bucket: String) -> Result<Access, SetupError> {
        let profile = self.profile()?;
        let key = self.aws_key(&profile)?;
        let region =
            self.settings.region.clone().or_else(|| self.environment.variable(&["AWS_REGION", "AWS_DEFAULT_REGION"]));
        let region = region.or_else(|| profile.values.get("region").cloned());
        let region = region.unwrap_or_else(|| DEFAULT_REGION.to_owned());

        // `object_store` panics at a value that no header or host name can hold.
        check_name(&region, "region")?;
        if let Some(AccessKey { id, session_token, .. }) = &key
            && session_token.iter().chain([id]).any(|text| text.contains(char::is_control))
        {
            return Err(SetupError::Malformed("access key"));
        }
        Ok(Access::S3 { bucket, region, key, endpoint: self.s3_endpoint(&profile.values)? })
    }

    /// The settings come first, and then the order of AWS's tools.
    fn aws_key(&self, profile: &Chosen) -> Result<Option<AccessKey>, SetupError> {
        let settings = self.settings;
        if let Some((id, secret)) = &settings.access_key {
            return Ok(Some(AccessKey { id: id.clone(), secret: secret.reveal().to_owned(), session_token: None }));
        }
        if settings.credentials_file.is_some() || settings.profile.is_some() {
            return profile.key().map(Some);
        }
        if let Some(key) = self.environment.access_key() {
            return Ok(Some(key));
        }

        // A file that lies in a home directory must not displace a role that the operator has asked for.
        let is_meant = profile.name != "default" || !profile.values.is_empty();
        if is_meant && !settings.may_ask_cloud {
            return profile.key().map(Some);
        }
        self.leave_to_cloud(
            "thalweg.remote.access.key.id and thalweg.remote.secret.access.key, thalweg.remote.credentials.file, \
             AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
        )
    }

    fn profile(&self) -> Result<Chosen, SetupError> {
        let settings = self.settings;
        let wanted = settings.profile.clone().or_else(|| self.environment.profile_name());
        let name = wanted.clone().unwrap_or_else(|| "default".to_owned());
        if settings.access_key.is_some() {
            // The profile then gives only an endpoint that the settings lack.
            let mut values =
                if settings.endpoint.is_none() { self.environment.profile(&name)? } else { Profile::new() };
            values.retain(|key, _| ENDPOINT_KEYS.contains(&key.as_str()));
            return Ok(Chosen { name, path: PathBuf::new(), values });
        }

        let Some(path) = settings.credentials_file.clone() else {
            let values = self.environment.profile(&name)?;
            return Ok(Chosen { name, path: self.environment.credentials_path(), values });
        };

        let file = self.read_as(&path, FILE_SETTING, Profiles::decode)?;
        let fallback = if wanted.is_none() { file.only() } else { None };
        let mut values = self.environment.config()?.named(&name).cloned().unwrap_or_default();
        values.retain(|key, _| key == "region" || ENDPOINT_KEYS.contains(&key.as_str()));
        values.extend(file.named(&name).or(fallback).cloned().unwrap_or_default());
        Ok(Chosen { name, path, values })
    }

    /// The order of AWS's tools: variables precede the profile, and in each, S3's endpoint precedes the general one.
    fn s3_endpoint(&self, profile: &Profile) -> Result<Option<String>, SetupError> {
        let ignores = self.environment.variable(&["AWS_IGNORE_CONFIGURED_ENDPOINT_URLS"]);
        let ignores = ignores.or_else(|| profile.get("ignore_configured_endpoint_urls").cloned());
        if ignores.is_some_and(|value| value.eq_ignore_ascii_case("true")) {
            return Ok(None);
        }

        let in_services = match profile.get("services") {
            Some(name) => {
                let config = self.environment.config()?;
                config.named(&format!("services {name}")).and_then(|section| section.get("s3.endpoint_url")).cloned()
            }
            None => None,
        };
        let in_profile = || profile.get("s3.endpoint_url").or(profile.get("endpoint_url")).cloned();
        let variable = self.environment.variable(&["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"]);
        Ok(variable.or(in_services).or_else(in_profile))
    }

    /// Google's libraries take an emulator's address also without a scheme.
    fn google_endpoint(&self) -> Option<String> {
        let url = self.environment.variable(&["GOOGLE_BASE_URL", "STORAGE_EMULATOR_HOST"])?;
        Some(if url.contains("://") { url } else { format!("http://{url}") })
    }

    fn google(&self) -> Result<Option<String>, SetupError> {
        const VARIABLE: &str = "GOOGLE_APPLICATION_CREDENTIALS";
        if let Some(path) = &self.settings.credentials_file {
            return self.read(path, FILE_SETTING).map(Some);
        }
        match self.environment.variable(&[VARIABLE]) {
            Some(path) if !self.settings.may_ask_cloud => self.read(Path::new(&path), VARIABLE).map(Some),
            _ => self.leave_to_cloud("thalweg.remote.credentials.file, GOOGLE_APPLICATION_CREDENTIALS"),
        }
    }

    fn azure(&self) -> Result<Option<AzureAccount>, SetupError> {
        let mut account = if let Some((name, key)) = &self.settings.access_key {
            AzureAccount { name: name.clone(), secret: AzureSecret::Key(key.reveal().to_owned()), endpoint: None }
        } else if let Some(path) = &self.settings.credentials_file {
            AzureAccount::parse(&self.read(path, FILE_SETTING)?).ok_or(SetupError::ConnectionString)?
        } else if let Some(text) = self.environment.variable(&["AZURE_STORAGE_CONNECTION_STRING"]) {
            AzureAccount::parse(&text).ok_or(SetupError::ConnectionString)?
        } else if let Some(name) = self.environment.variable(&["AZURE_STORAGE_ACCOUNT", "AZURE_STORAGE_ACCOUNT_NAME"])
            && let Some(key) = self.environment.variable(&["AZURE_STORAGE_KEY", "AZURE_STORAGE_ACCOUNT_KEY"])
        {
            AzureAccount { name, secret: AzureSecret::Key(key), endpoint: None }
        } else {
            return self.leave_to_cloud(
                "thalweg.remote.access.key.id and thalweg.remote.secret.access.key to the account's name and key, \
                 thalweg.remote.credentials.file, AZURE_STORAGE_CONNECTION_STRING",
            );
        };
        check_name(&account.name, "account name")?;
        account.endpoint = account.endpoint.or_else(|| self.environment.variable(&AZURE_ENDPOINT_VARIABLES));
        Ok(Some(account))
    }
}

impl Chosen {
    fn key(&self) -> Result<AccessKey, SetupError> {
        let profile = self.name.clone();
        AccessKey::of_profile(&self.values).map_err(|reason| match reason {
            NoKey::Indirect(key) => SetupError::IndirectProfile { profile, key },
            NoKey::Missing => SetupError::NoKeys { profile, path: self.path.clone() },
        })
    }
}

impl AzureAccount {
    /// Reads a connection string.
    fn parse(text: &str) -> Option<Self> {
        let get = |wanted: &str| {
            let mut pairs = text.trim().trim_matches('"').split([';', '\n']).filter_map(|pair| pair.split_once('='));
            let (_, value) = pairs.find(|(key, _)| key.trim().eq_ignore_ascii_case(wanted))?;
            Some(value.trim().to_owned())
        };
        let secret = match get("AccountKey") {
            Some(key) => AzureSecret::Key(key),
            None => AzureSecret::Signature(get("SharedAccessSignature")?),
        };

        // The portal's string with a signature names the account only in its endpoints.
        let endpoint = get("BlobEndpoint");
        let in_host = endpoint.as_deref().and_then(|url| url.split("://").nth(1)?.split(['.', ':', '/']).next());
        let name = get("AccountName").or_else(|| in_host.map(str::to_owned))?;
        let endpoint = endpoint.or_else(|| Some(format!("https://{name}.blob.{}", get("EndpointSuffix")?)));
        Some(Self { name, secret, endpoint })
    }
}

fn check_name(name: &str, what: &'static str) -> Result<(), SetupError> {
    let is_plain = name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_plain { Ok(()) } else { Err(SetupError::Malformed(what)) }
}

#[cfg(test)]
mod tests {
    use thalweg_model::config::{self, BrokerTable, Config, ServiceTable};

    use super::*;

    fn file(path: &Path) -> std::io::Result<Vec<u8>> {
        let profile = |name, id| format!("[{name}]\naws_access_key_id={id}\naws_secret_access_key=s\n");
        let text = match path.to_str().unwrap_or_default() {
            "/home/.aws/credentials" => profile("admin", "ADMIN") + &profile("default", "HOME") + &profile("role", "R"),
            "/home/.aws/config" => "[profile admin]\nregion=far\n[profile role]\nrole_arn=arn".to_owned(),
            "/endpoints" => {
                "[default]\nendpoint_url=general\n[profile admin]\nregion=far\nendpoint_url=general\nservices=own\n\
                [services own]\nsts =\n  endpoint_url=other\ns3 =\n  endpoint_url=service"
                    .to_owned()
            }
            "/one" => format!("\u{feff}{}", profile("backup", "ONLY")),
            "/two" => profile("a", "A") + &profile("b", "B"),
            "/key" => "DefaultEndpointsProtocol=https;AccountName=shop;AccountKey=a==;EndpointSuffix=test\n".to_owned(),
            "/sas" => "BlobEndpoint=https://shop.test/;SharedAccessSignature=sv=1&sig=a".to_owned(),
            _ => return Err(std::io::ErrorKind::NotFound.into()),
        };
        Ok(text.into_bytes())
    }

    const TABLE: BrokerTable = BrokerTable::with(&[ServiceTable::of::<RemoteSettings>()]);

    /// Describes the access that these settings and variables give. No client is built.
    fn found(settings: &str, variables: &str) -> String {
        let mut properties = vec!["log.dirs=/data".to_owned(), "thalweg.remote.url=s3://bucket".to_owned()];
        properties.extend(settings.split_whitespace().map(|setting| format!("thalweg.remote.{setting}")));
        let Ok(loaded) = Config::load_in(TABLE, &config::Environment::default(), None, &properties) else {
            return "wrong setting".to_owned();
        };
        let variables = |name: &str| {
            let mut pairs = variables.split_whitespace();
            pairs.find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
        };

        let environment = Environment { variables: &variables, files: &file };
        let sources = Sources { settings: loaded.config.service(), environment };
        match sources.access() {
            Ok(Access::S3 { region, key: Some(key), endpoint, .. }) => {
                format!("{} in {region} at {}", key.id, endpoint.as_deref().unwrap_or("Amazon"))
            }
            Ok(Access::Google { endpoint: Some(endpoint), .. }) => format!("at {endpoint}"),
            Ok(Access::Azure { account: Some(account), .. }) => {
                format!("{} at {}", account.name, account.endpoint.unwrap_or_default())
            }
            Ok(_) => "no key".to_owned(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn credentials_and_regions_are_taken_in_their_order() {
        let with_key = "HOME=/home AWS_ACCESS_KEY_ID=VARIABLE AWS_SECRET_ACCESS_KEY=s";
        for (settings, variables, expected) in [
            ("", "HOME=/home", "HOME in us-east-1"),
            ("", "HOME=/home AWS_PROFILE=admin", "ADMIN in far"),
            ("", "HOME=/home AWS_PROFILE=admin AWS_DEFAULT_REGION=old", "ADMIN in old"),
            ("", "HOME=/home AWS_REGION=near AWS_DEFAULT_REGION=old", "HOME in near"),
            ("region=us-east-1", "HOME=/home AWS_REGION=near", "HOME in us-east-1"),
            ("", "AWS_SHARED_CREDENTIALS_FILE=/two AWS_PROFILE=b", "B in"),
            ("", with_key, "VARIABLE in"),
            ("credentials.profile=admin", with_key, "ADMIN in far"),
            ("credentials.file=/one", with_key, "ONLY in"),
            ("access.key.id=SET secret.access.key=s credentials.file=/none", with_key, "SET in"),
            ("credentials.source=cloud", "HOME=/home", "no key"),
            ("url=az://c credentials.file=/key", "", "shop at https://shop.blob.test"),
            ("url=az://c credentials.file=/sas", "", "shop at https://shop.test/"),
        ] {
            let found = found(settings, variables);
            assert!(found.starts_with(expected), "{settings} {variables}: {found}");
        }
    }

    #[test]
    fn an_endpoint_in_the_environment_counts_with_static_keys() {
        let key = "access.key.id=SET secret.access.key=s";
        let azure_key = "url=az://c access.key.id=shop secret.access.key=s";
        for (settings, variables, expected) in [
            (key, "", "Amazon"),
            (key, "AWS_ENDPOINT_URL=general", "general"),
            (key, "AWS_ENDPOINT_URL=general AWS_ENDPOINT_URL_S3=service", "service"),
            (key, "AWS_ENDPOINT_URL=general AWS_IGNORE_CONFIGURED_ENDPOINT_URLS=true", "Amazon"),
            ("", "AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=s AWS_ENDPOINT_URL=general", "general"),
            ("", "HOME=/home AWS_CONFIG_FILE=/endpoints", "general"),
            ("", "HOME=/home AWS_CONFIG_FILE=/endpoints AWS_PROFILE=admin", "service"),
            ("", "HOME=/home AWS_CONFIG_FILE=/endpoints AWS_ENDPOINT_URL=variable", "variable"),
            ("credentials.file=/one", "AWS_CONFIG_FILE=/endpoints", "general"),
            (azure_key, "AZURE_STORAGE_ENDPOINT=variable", "variable"),
            ("url=gs://b credentials.file=/one", "STORAGE_EMULATOR_HOST=127.0.0.1:1", "http://127.0.0.1:1"),
        ] {
            let found = found(settings, variables);
            assert!(found.ends_with(&format!("at {expected}")), "{settings} {variables}: {found}");
        }
    }

    #[test]
    fn beside_a_key_in_the_settings_a_profile_gives_only_the_endpoint() {
        for (settings, variables, endpoint) in [
            ("", "AWS_CONFIG_FILE=/endpoints", "general"),
            ("", "AWS_CONFIG_FILE=/endpoints AWS_PROFILE=admin", "service"),
            ("credentials.profile=admin", "AWS_CONFIG_FILE=/endpoints", "service"),
            ("credentials.profile=admin", "AWS_CONFIG_FILE=/endpoints AWS_ENDPOINT_URL=variable", "variable"),
            ("credentials.profile=role", "", "Amazon"),
        ] {
            let settings = format!("access.key.id=SET secret.access.key=s {settings}");
            let found = found(&settings, &format!("HOME=/home {variables}"));
            assert_eq!(found, format!("SET in us-east-1 at {endpoint}"), "{settings} {variables}");
        }
    }

    #[test]
    fn a_node_never_guesses_an_identity() {
        for (settings, variables, expected) in [
            ("", "", "has no credentials"),
            ("url=gs://b", "HOME=/home", "has no credentials"),
            ("url=az://c", "AZURE_STORAGE_ACCOUNT=shop", "has no credentials"),
            ("credentials.file=/two", "HOME=/home", "`default` in /two is missing"),
            ("credentials.file=/one", "AWS_PROFILE=other", "`other` in /one is missing"),
            ("credentials.file=/none", "HOME=/home", "cannot read"),
            ("", "HOME=/home AWS_PROFILE=role", "has role_arn"),
            ("", "HOME=/home AWS_REGION=a/b", "region is malformed"),
        ] {
            let found = found(settings, variables);
            assert!(found.contains(expected), "{settings} {variables}: {found}");
        }
    }
}
