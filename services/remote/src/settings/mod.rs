//! The typed settings of the remote store.

mod table;

use std::path::PathBuf;
use std::time::Duration;

use thalweg_model::config::tables::Area;
use thalweg_model::config::{Config, InvalidValue, Reader, ServiceSettings, invalid};
use thalweg_model::security::sasl::Secret;

const ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "thalweg.remote.url";
const URL_RULE: &str =
    "must name the remote store: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIR";
const KEY_ID: &str = "thalweg.remote.access.key.id";
const SECRET: &str = "thalweg.remote.secret.access.key";
const REGION: &str = "thalweg.remote.region";
const KMS_KEY: &str = "thalweg.remote.sse.kms.key.id";
const STORAGE_CLASS: &str = "thalweg.remote.storage.class";

#[derive(Clone, PartialEq, Debug)]
pub enum StoreUrl {
    S3 { bucket: String, prefix: String },
    Google { bucket: String, prefix: String },
    Azure { container: String, prefix: String },
    Directory(PathBuf),
}

/// [`Config::remote`] has the settings that the node itself acts on.
#[derive(Clone, PartialEq, Debug)]
pub struct RemoteSettings {
    pub url: Option<StoreUrl>,
    pub endpoint: Option<String>,
    /// `None` leaves it to the environment and the profile.
    pub region: Option<String>,
    pub profile: Option<String>,
    pub kms_key: Option<String>,
    pub storage_class: Option<String>,
    pub access_key: Option<(String, Secret)>,
    pub credentials_file: Option<PathBuf>,
    pub may_ask_cloud: bool,
    pub ca_file: Option<PathBuf>,
    pub key_file: Option<PathBuf>,
    pub memory_bytes: usize,
    pub timeout: Duration,
    pub upload_bytes_per_second: usize,
    pub read_bytes_per_second: usize,
    pub collection_interval: Duration,
    pub backup_interval: Option<Duration>,
    pub backups_kept: usize,
    pub audit_interval: Duration,
    pub cut_retention: Duration,
    pub unnamed_retention: Duration,
    /// A second store, which is only read.
    pub source_url: Option<StoreUrl>,
    pub source_endpoint: Option<String>,
    pub source_region: Option<String>,
}

impl RemoteSettings {
    /// The settings for a client of the second store.
    pub(crate) fn of_source(&self) -> Option<Self> {
        Some(Self {
            url: Some(self.source_url.clone()?),
            endpoint: self.source_endpoint.clone().or_else(|| self.endpoint.clone()),
            region: self.source_region.clone().or_else(|| self.region.clone()),
            ..self.clone()
        })
    }
}

impl StoreUrl {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        if let Some(dir) = text.strip_prefix("file://") {
            return (dir.starts_with('/') && dir.len() > 1).then(|| Self::Directory(dir.into()));
        }
        let (scheme, rest) = text.split_once("://")?;
        let rest = rest.trim_end_matches('/');
        let is_plain = |part: &str| {
            !matches!(part, "" | "." | "..") && part.chars().all(|it| it.is_ascii_alphanumeric() || "-_.=".contains(it))
        };
        if !rest.split('/').all(is_plain) {
            return None;
        }

        let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
        let bucket = bucket.to_owned();
        let prefix = prefix.to_owned();
        match scheme {
            "s3" => Some(Self::S3 { bucket, prefix }),
            "gs" => Some(Self::Google { bucket, prefix }),
            "az" => Some(Self::Azure { container: bucket, prefix }),
            _ => None,
        }
    }
}

impl std::fmt::Display for StoreUrl {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::S3 { bucket, prefix } => write!(f, "s3://{bucket}/{prefix}"),
            Self::Google { bucket, prefix } => write!(f, "gs://{bucket}/{prefix}"),
            Self::Azure { container, prefix } => write!(f, "az://{container}/{prefix}"),
            Self::Directory(dir) => write!(f, "file://{}", dir.display()),
        }
    }
}

impl ServiceSettings for RemoteSettings {
    const AREA: Area = Area { title: "Remote store and backups", keys: table::KEYS };

    fn read(from: &Reader<'_>, config: &Config) -> Result<Self, InvalidValue> {
        let url = store_url(from, URL)?;
        if config.remote.is_enabled && url.is_none() {
            return Err(invalid(ENABLE, "true", format!("{URL} {URL_RULE}")));
        }

        let access_key = match (from.optional_text(KEY_ID)?, from.optional_text(SECRET)?) {
            (Some(id), Some(secret)) => Some((id, Secret::new(secret))),
            (None, None) => None,
            (Some(_), None) => return Err(invalid(SECRET, "(unset)", format!("must be set with {KEY_ID}"))),
            (None, Some(_)) => return Err(invalid(KEY_ID, "(unset)", format!("must be set with {SECRET}"))),
        };
        Ok(Self {
            kms_key: kms_key(from, url.as_ref())?,
            storage_class: storage_class(from, url.as_ref())?,
            url,
            endpoint: from.optional_url("thalweg.remote.endpoint")?,
            region: if config.layers.is_set(REGION) { from.optional_text(REGION)? } else { None },
            profile: filled_text(from, "thalweg.remote.credentials.profile")?,
            access_key,
            credentials_file: from.optional_file("thalweg.remote.credentials.file")?,
            may_ask_cloud: from.optional_text("thalweg.remote.credentials.source")?.as_deref() == Some("cloud"),
            ca_file: from.optional_file("thalweg.remote.ca.file")?,
            key_file: from.optional_file("thalweg.remote.key.file")?,
            memory_bytes: from.size("thalweg.remote.memory.bytes")?,
            timeout: from.millis("thalweg.remote.timeout.ms")?,
            upload_bytes_per_second: from.size("remote.log.manager.copy.max.bytes.per.second")?,
            read_bytes_per_second: from.size("remote.log.manager.fetch.max.bytes.per.second")?,
            collection_interval: from.millis("remote.log.manager.task.interval.ms")?,
            backup_interval: from.optional_millis("thalweg.backup.interval.ms")?,
            backups_kept: from.size("thalweg.backup.keep")?,
            audit_interval: from.millis("thalweg.remote.audit.interval.ms")?,
            cut_retention: from.millis("thalweg.remote.cut.retention.ms")?,
            unnamed_retention: from.millis("thalweg.remote.unnamed.retention.ms")?,
            source_url: store_url(from, "thalweg.remote.source.url")?,
            source_endpoint: from.optional_url("thalweg.remote.source.endpoint")?,
            source_region: filled_text(from, "thalweg.remote.source.region")?,
        })
    }
}

fn store_url(from: &Reader<'_>, name: &str) -> Result<Option<StoreUrl>, InvalidValue> {
    let Some(text) = from.optional_text(name)? else { return Ok(None) };
    // A URL of another form may hold a password or a signature.
    let shown = if text.contains(['@', '?']) { "[hidden]" } else { &text };
    StoreUrl::parse(&text).map(Some).ok_or_else(|| invalid(name, shown, URL_RULE.to_owned()))
}

fn filled_text(from: &Reader<'_>, name: &str) -> Result<Option<String>, InvalidValue> {
    Ok(from.optional_text(name)?.filter(|text| !text.is_empty()))
}

fn kms_key(from: &Reader<'_>, url: Option<&StoreUrl>) -> Result<Option<String>, InvalidValue> {
    let Some(key) = filled_text(from, KMS_KEY)? else { return Ok(None) };
    let problem = match url {
        _ if !key.bytes().all(|byte| byte.is_ascii_graphic()) => "must be a key's id, alias or ARN",
        None | Some(StoreUrl::S3 { .. }) => return Ok(Some(key)),
        Some(_) => "needs an s3:// store; give any other store a default key of its own",
    };
    Err(invalid(KMS_KEY, &key, problem.to_owned()))
}

fn storage_class(from: &Reader<'_>, url: Option<&StoreUrl>) -> Result<Option<String>, InvalidValue> {
    let Some(class) = filled_text(from, STORAGE_CLASS)? else { return Ok(None) };
    let is_name = class.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
    let problem = match (url, class.to_ascii_uppercase().as_str()) {
        _ if !is_name => "must be the name of a storage class, such as STANDARD_IA",
        (Some(StoreUrl::Directory(_)), _) => "must be unset, because a directory has no storage classes",
        (Some(StoreUrl::S3 { .. }), "GLACIER" | "DEEP_ARCHIVE") | (Some(StoreUrl::Azure { .. }), "ARCHIVE") => {
            "must be a class whose objects can be read at once"
        }
        _ => return Ok(Some(class)),
    };
    Err(invalid(STORAGE_CLASS, &class, problem.to_owned()))
}
