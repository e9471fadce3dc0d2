//! The typed settings of the remote store, and the rules for a tiered topic's settings.

use std::path::PathBuf;
use std::time::Duration;

use crate::config::listeners::invalid;
use crate::config::reader::{Built, Reader};
use crate::config::{BrokerLayers, TopicConfig};
use crate::security::sasl::Secret;

const ENABLE: &str = "remote.log.storage.system.enable";
const URL: &str = "thalweg.remote.url";
const URL_RULE: &str =
    "must name the remote store: s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///DIR";
const KEY_ID: &str = "thalweg.remote.access.key.id";
const SECRET: &str = "thalweg.remote.secret.access.key";
const REGION: &str = "thalweg.remote.region";
const KMS_KEY: &str = "thalweg.remote.sse.kms.key.id";
const STORAGE_CLASS: &str = "thalweg.remote.storage.class";
/// The value by which a local retention follows the topic's.
const AS_TOPIC: i64 = -2;

#[derive(Clone, PartialEq, Debug)]
pub enum StoreUrl {
    S3 { bucket: String, prefix: String },
    Google { bucket: String, prefix: String },
    Azure { container: String, prefix: String },
    Directory(PathBuf),
}

#[derive(Clone, PartialEq, Debug)]
pub struct RemoteSettings {
    /// Without it, a store is only probed and read.
    pub is_enabled: bool,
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
    pub fetch_wait: Duration,
    pub upload_bytes_per_second: usize,
    pub read_bytes_per_second: usize,
    pub cut_interval: Option<Duration>,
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
    pub fn of_source(&self) -> Option<Self> {
        Some(Self {
            url: Some(self.source_url.clone()?),
            endpoint: self.source_endpoint.clone().or_else(|| self.endpoint.clone()),
            region: self.source_region.clone().or_else(|| self.region.clone()),
            ..self.clone()
        })
    }
}

impl StoreUrl {
    fn parse(text: &str) -> Option<Self> {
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

impl Reader<'_> {
    pub(in crate::config) fn remote(&self) -> Built<RemoteSettings> {
        let is_enabled = self.boolean(ENABLE)?;
        let url = self.store_url(URL)?;
        if is_enabled && url.is_none() {
            return Err(invalid(ENABLE, "true", format!("{URL} {URL_RULE}")));
        }

        let access_key = match (self.optional_text(KEY_ID)?, self.optional_text(SECRET)?) {
            (Some(id), Some(secret)) => Some((id, Secret::new(secret))),
            (None, None) => None,
            (Some(_), None) => return Err(invalid(SECRET, "(unset)", format!("must be set with {KEY_ID}"))),
            (None, Some(_)) => return Err(invalid(KEY_ID, "(unset)", format!("must be set with {SECRET}"))),
        };
        let interval = |name| Ok(u64::try_from(self.integer(name)?).ok().map(Duration::from_millis));
        Ok(RemoteSettings {
            is_enabled,
            kms_key: self.kms_key(url.as_ref())?,
            storage_class: self.storage_class(url.as_ref())?,
            url,
            endpoint: self.optional_url("thalweg.remote.endpoint")?,
            region: if self.layers.is_set(REGION) { self.optional_text(REGION)? } else { None },
            profile: self.filled_text("thalweg.remote.credentials.profile")?,
            access_key,
            credentials_file: self.optional_file("thalweg.remote.credentials.file")?,
            may_ask_cloud: self.optional_text("thalweg.remote.credentials.source")?.as_deref() == Some("cloud"),
            ca_file: self.optional_file("thalweg.remote.ca.file")?,
            key_file: self.optional_file("thalweg.remote.key.file")?,
            memory_bytes: self.size("thalweg.remote.memory.bytes")?,
            timeout: self.millis("thalweg.remote.timeout.ms")?,
            fetch_wait: self.millis("remote.fetch.max.wait.ms")?,
            upload_bytes_per_second: self.size("remote.log.manager.copy.max.bytes.per.second")?,
            read_bytes_per_second: self.size("remote.log.manager.fetch.max.bytes.per.second")?,
            cut_interval: interval("thalweg.remote.upload.interval.ms")?,
            collection_interval: self.millis("remote.log.manager.task.interval.ms")?,
            backup_interval: interval("thalweg.backup.interval.ms")?,
            backups_kept: self.size("thalweg.backup.keep")?,
            audit_interval: self.millis("thalweg.remote.audit.interval.ms")?,
            cut_retention: self.millis("thalweg.remote.cut.retention.ms")?,
            unnamed_retention: self.millis("thalweg.remote.unnamed.retention.ms")?,
            source_url: self.store_url("thalweg.remote.source.url")?,
            source_endpoint: self.optional_url("thalweg.remote.source.endpoint")?,
            source_region: self.filled_text("thalweg.remote.source.region")?,
        })
    }

    fn store_url(&self, name: &str) -> Built<Option<StoreUrl>> {
        let Some(text) = self.optional_text(name)? else { return Ok(None) };
        // A URL of another form may hold a password or a signature.
        let shown = if text.contains(['@', '?']) { "[hidden]" } else { &text };
        StoreUrl::parse(&text).map(Some).ok_or_else(|| invalid(name, shown, URL_RULE.to_owned()))
    }

    fn filled_text(&self, name: &str) -> Built<Option<String>> {
        Ok(self.optional_text(name)?.filter(|text| !text.is_empty()))
    }

    fn kms_key(&self, url: Option<&StoreUrl>) -> Built<Option<String>> {
        let Some(key) = self.filled_text(KMS_KEY)? else { return Ok(None) };
        let problem = match url {
            _ if !key.bytes().all(|byte| byte.is_ascii_graphic()) => "must be a key's id, alias or ARN",
            None | Some(StoreUrl::S3 { .. }) => return Ok(Some(key)),
            Some(_) => "needs an s3:// store; give any other store a default key of its own",
        };
        Err(invalid(KMS_KEY, &key, problem.to_owned()))
    }

    fn storage_class(&self, url: Option<&StoreUrl>) -> Built<Option<String>> {
        let Some(class) = self.filled_text(STORAGE_CLASS)? else { return Ok(None) };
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
}

impl TopicConfig {
    /// In milliseconds and in bytes; negative for no limit.
    pub fn local_retention(&self) -> (i64, i64) {
        let or_topic = |local, total| if local == AS_TOPIC { total } else { local };
        (
            or_topic(self.local_retention_ms, self.retention_ms),
            or_topic(self.local_retention_bytes, self.retention_bytes),
        )
    }

    /// In milliseconds and in bytes; negative if that lag never starts an upload.
    pub fn remote_copy_lag(&self) -> (i64, i64) {
        let ((ms, bytes), or_local) = (self.local_retention(), |lag, local| if lag < 0 { local } else { lag });
        (or_local(self.remote_copy_lag_ms, ms), or_local(self.remote_copy_lag_bytes, bytes))
    }

    /// The rules of Kafka's `LogConfig.validateTopicLogConfigValues`.
    pub(in crate::config) fn check_tiering(&self, was_tiered: bool, layers: &BrokerLayers) -> Result<(), String> {
        if !self.remote_storage_enable {
            let advice = "Turning remote.storage.enable off deletes the records that only the remote store has. Set \
                          remote.log.delete.on.disable=true with it, or keep them with remote.log.copy.disable=true.";
            return if was_tiered && !self.remote_delete_on_disable { Err(advice.to_owned()) } else { Ok(()) };
        }
        if !layers.text(ENABLE).is_some_and(|text| text.trim().eq_ignore_ascii_case("true")) {
            return Err(format!(
                "remote.storage.enable needs a remote store: set {ENABLE}=true and {URL} on all nodes"
            ));
        }
        if self.cleanup_policy.compact {
            return Err(
                "A compacted topic cannot be tiered. Backups include it without remote.storage.enable.".to_owned()
            );
        }
        let ((local_ms, local_bytes), (lag_ms, lag_bytes)) = (self.local_retention(), self.remote_copy_lag());
        let units =
            [("ms", self.retention_ms, local_ms, lag_ms), ("bytes", self.retention_bytes, local_bytes, lag_bytes)];
        for (unit, total, local, lag) in units {
            if total >= 0 && !(0..=total).contains(&local) {
                return Err(format!("local.retention.{unit} ({local}) must be at most retention.{unit} ({total})"));
            }
            if self.remote_copy_disable && local != total {
                return Err(format!(
                    "With remote.log.copy.disable, local.retention.{unit} must equal retention.{unit}"
                ));
            }
            if local >= 0 && lag > local {
                return Err(format!("remote.copy.lag.{unit} ({lag}) must be at most local.retention.{unit} ({local})"));
            }
        }
        Ok(())
    }
}
