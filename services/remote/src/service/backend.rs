//! Builds the clients of S3, Google Cloud Storage, Azure Blob Storage or a directory.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::list::PaginatedListStore;
use object_store::local::LocalFileSystem;
use object_store::{ClientOptions, ObjectStore, RetryConfig};
use reqwest::{Certificate, Url};
use thalweg_client::aws::AccessKey;

use super::credentials::{Access, AzureAccount, AzureSecret};
use super::directory::Directory;
use super::failure::SetupError;
use super::http::Connector;
use crate::settings::RemoteSettings;

/// The tasks repeat what fails after that.
const RETRIES_MAX: usize = 2;
const RETRY_TIME_MAX: Duration = Duration::from_secs(10);

pub(super) struct Backend {
    pub(super) client: Arc<dyn ObjectStore>,
    /// For S3 servers that lack them, a client without checksums and without bulk deletion.
    pub(super) basic_client: Option<Arc<dyn ObjectStore>>,
    pub(super) lister: Lister,
}

pub(super) enum Lister {
    Bucket(Arc<dyn PaginatedListStore>),
    Directory(Arc<Directory>),
}

/// The way to a store's server.
struct Route {
    endpoint: Option<String>,
    options: ClientOptions,
    connector: Connector,
    retry: RetryConfig,
}

impl Backend {
    /// Does not contact the store.
    pub(super) fn open(settings: &RemoteSettings, access: Access) -> Result<Self, SetupError> {
        match access {
            Access::Directory(dir) => Self::directory(dir),
            Access::S3 { bucket, region, key, endpoint } => {
                Self::s3(settings, Route::new(settings, endpoint.as_deref())?, &bucket, &region, key)
            }
            Access::Google { bucket, service_account, endpoint } => {
                Self::google(Route::new(settings, endpoint.as_deref())?, &bucket, service_account)
            }
            Access::Azure { container, account } => Self::azure(settings, &container, account),
        }
    }

    fn of_bucket(client: impl ObjectStore + PaginatedListStore) -> Self {
        let client = Arc::new(client);
        Self { lister: Lister::Bucket(client.clone()), client, basic_client: None }
    }

    fn directory(dir: PathBuf) -> Result<Self, SetupError> {
        // The client resolves links once, and listings must stay in the same place.
        let resolved = std::fs::create_dir_all(&dir).and_then(|()| dir.canonicalize());
        let root = resolved.map_err(|cause| SetupError::Directory { path: dir, cause })?;
        let client = Arc::new(LocalFileSystem::new_with_prefix(&root)?.with_fsync(true));
        Ok(Self { client, basic_client: None, lister: Lister::Directory(Arc::new(Directory::new(root))) })
    }

    fn s3(
        settings: &RemoteSettings,
        route: Route,
        bucket: &str,
        region: &str,
        key: Option<AccessKey>,
    ) -> Result<Self, SetupError> {
        let mut builder = match key {
            Some(AccessKey { id, secret, session_token }) => {
                let builder = AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret);
                session_token.into_iter().fold(builder, AmazonS3Builder::with_token)
            }
            None => AmazonS3Builder::from_env(),
        };
        builder = match route.endpoint {
            // This key wins over both variables that `from_env` reads.
            Some(url) => builder.with_config(AmazonS3ConfigKey::S3Endpoint, url),
            None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
        };
        if let Some(kms_key) = &settings.kms_key {
            builder = builder.with_sse_kms_encryption(kms_key);
        }
        builder = builder.with_bucket_name(bucket).with_region(region).with_retry(route.retry);
        builder = builder.with_client_options(route.options).with_http_connector(route.connector);

        // The signature needs the same digest, so this checksum is free.
        let client = builder.clone().with_checksum_algorithm(Checksum::SHA256).build()?;
        let basic_client = builder.with_disable_bulk_delete(true).build()?;
        Ok(Self { basic_client: Some(Arc::new(basic_client)), ..Self::of_bucket(client) })
    }

    fn google(route: Route, bucket: &str, service_account: Option<String>) -> Result<Self, SetupError> {
        let mut builder = match service_account {
            Some(json) => GoogleCloudStorageBuilder::new().with_service_account_key(json),
            None => GoogleCloudStorageBuilder::from_env(),
        };
        if let Some(url) = &route.endpoint {
            builder = builder.with_base_url(url);
        }
        builder = builder.with_bucket_name(bucket).with_retry(route.retry);
        Ok(Self::of_bucket(builder.with_client_options(route.options).with_http_connector(route.connector).build()?))
    }

    fn azure(settings: &RemoteSettings, container: &str, account: Option<AzureAccount>) -> Result<Self, SetupError> {
        let route = Route::new(settings, account.as_ref().and_then(|account| account.endpoint.as_deref()))?;
        let mut builder = match account {
            Some(AzureAccount { name, secret: AzureSecret::Key(key), .. }) => {
                MicrosoftAzureBuilder::new().with_account(name).with_access_key(key)
            }
            Some(AzureAccount { name, secret: AzureSecret::Signature(signature), .. }) => {
                MicrosoftAzureBuilder::new().with_account(name).with_config(AzureConfigKey::SasKey, signature)
            }
            None => MicrosoftAzureBuilder::from_env(),
        };
        if let Some(url) = route.endpoint {
            builder = builder.with_endpoint(url);
        }
        builder = builder.with_container_name(container).with_retry(route.retry);
        Ok(Self::of_bucket(builder.with_client_options(route.options).with_http_connector(route.connector).build()?))
    }
}

impl Route {
    fn new(settings: &RemoteSettings, default_endpoint: Option<&str>) -> Result<Self, SetupError> {
        let url = settings.endpoint.as_deref().or(default_endpoint).map(parse_endpoint).transpose()?;
        let is_plain = url.as_ref().is_some_and(|url| url.scheme() == "http");

        let authorities = match &settings.ca_file {
            Some(path) => Some(read_authorities(path.clone())?),
            // A host without authorities can then use the store.
            None if is_plain => Some(Vec::new()),
            None => None,
        };
        Ok(Self {
            endpoint: url.map(|url| url.as_str().trim_end_matches('/').to_owned()),
            options: ClientOptions::new().with_allow_http(is_plain),
            connector: Connector { authorities },
            retry: RetryConfig { max_retries: RETRIES_MAX, retry_timeout: RETRY_TIME_MAX, ..RetryConfig::default() },
        })
    }
}

/// `object_store` would panic at its first request to a malformed one.
fn parse_endpoint(text: &str) -> Result<Url, SetupError> {
    match Url::parse(text) {
        Ok(url) if matches!(url.scheme(), "http" | "https") && !text.contains(['{', '}', '"', '`']) => Ok(url),
        _ => Err(SetupError::Malformed("endpoint")),
    }
}

fn read_authorities(path: PathBuf) -> Result<Vec<Certificate>, SetupError> {
    match std::fs::read(&path).map(|pem| Certificate::from_pem_bundle(&pem).unwrap_or_default()) {
        Ok(authorities) if authorities.is_empty() => Err(SetupError::NoCertificate(path)),
        Ok(authorities) => Ok(authorities),
        Err(cause) => Err(SetupError::Unreadable { named_by: "thalweg.remote.ca.file", path, cause }),
    }
}
