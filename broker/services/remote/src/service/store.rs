//! `object_store` as a [`Store`]: S3, or a directory. Its requests run on a runtime of their own.

use std::ops::Range;
use std::path::Path as FilePath;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use futures::{FutureExt as _, StreamExt as _, stream};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use object_store::prefix::PrefixStore;
use object_store::{
    Certificate, ClientOptions, GetOptions, GetResultPayload, ObjectStore, ObjectStoreExt as _, PutPayload, RetryConfig,
};
use thalweg_model::config::{RemoteSettings, StoreUrl};
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use crate::{Error, Listing, Parts, Result, Store};

/// The tasks repeat what fails after that.
const RETRIES_MAX: usize = 2;
const ERROR_CHARACTERS_MAX: usize = 400;

/// An access key's id, its secret, and the token of a session.
type Credentials = (String, String, Option<String>);

pub(super) struct Objects {
    settings: RemoteSettings,
    current: RwLock<(Option<Credentials>, Arc<dyn ObjectStore>)>,
    runtime: Handle,
    /// Each request in flight has a connection or a file.
    requests: Arc<Semaphore>,
}

fn read(path: &FilePath, setting: &str) -> Result<String, String> {
    std::fs::read_to_string(path).map_err(|error| format!("cannot read {setting} {}: {error}", path.display()))
}

/// Reads the first profile of a file in the format of AWS's `credentials`.
fn parse_credentials(text: &str) -> Option<Credentials> {
    let lines =
        text.lines().map(str::trim).skip_while(|line| !line.contains('=')).take_while(|line| !line.starts_with('['));
    let pairs: Vec<_> = lines.filter_map(|line| line.split_once('=')).collect();
    let get = |name: &str| {
        pairs.iter().find(|(key, _)| key.trim().eq_ignore_ascii_case(name)).map(|it| it.1.trim().to_owned())
    };
    Some((get("aws_access_key_id")?, get("aws_secret_access_key")?, get("aws_session_token")))
}

/// `None` leaves them to the cloud. Without that setting, `object_store` must never be left without credentials,
/// because it would ask a metadata service.
fn credentials(settings: &RemoteSettings) -> Result<Option<Credentials>, String> {
    if !matches!(settings.url, Some(StoreUrl::S3 { .. })) {
        return Ok(None);
    }
    if let Some((id, secret)) = &settings.access_key {
        return Ok(Some((id.clone(), secret.reveal().to_owned(), None)));
    }
    if let Some(path) = &settings.credentials_file {
        let lacks = || format!("{} lacks aws_access_key_id or aws_secret_access_key", path.display());
        return parse_credentials(&read(path, "thalweg.remote.credentials.file")?).map(Some).ok_or_else(lacks);
    }
    let variable = |name| std::env::var(name).ok().filter(|value| !value.is_empty());
    match variable("AWS_ACCESS_KEY_ID").zip(variable("AWS_SECRET_ACCESS_KEY")) {
        Some((id, secret)) => Ok(Some((id, secret, variable("AWS_SESSION_TOKEN")))),
        None if settings.may_ask_cloud => Ok(None),
        None => Err("the remote store has no credentials: set thalweg.remote.access.key.id and \
                     thalweg.remote.secret.access.key, thalweg.remote.credentials.file, AWS_ACCESS_KEY_ID and \
                     AWS_SECRET_ACCESS_KEY, or thalweg.remote.credentials.source=cloud"
            .to_owned()),
    }
}

fn open(settings: &RemoteSettings, credentials: Option<Credentials>) -> Result<Arc<dyn ObjectStore>, String> {
    let (bucket, prefix) = match &settings.url {
        Some(StoreUrl::S3 { bucket, prefix }) => (bucket, prefix),
        Some(StoreUrl::Directory(dir)) => {
            let failed =
                |error: &dyn std::fmt::Display| format!("cannot use {} as the remote store: {error}", dir.display());
            std::fs::create_dir_all(dir).map_err(|error| failed(&error))?;
            return Ok(Arc::new(
                LocalFileSystem::new_with_prefix(dir).map_err(|error| failed(&error))?.with_fsync(true),
            ));
        }
        None => return Err("thalweg.remote.url is not set".to_owned()),
    };
    // `reqwest` takes the process's provider. Another thread may have installed it.
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake (docs/adr/0022)")]
    let _ = rustls::crypto::ring::default_provider().install_default();
    let is_plain = settings.endpoint.as_ref().is_some_and(|url| url.starts_with("http://"));
    let mut options = ClientOptions::new().with_allow_http(is_plain).with_timeout_disabled();
    if let Some(path) = &settings.ca_file {
        let roots = Certificate::from_pem_bundle(read(path, "thalweg.remote.ca.file")?.as_bytes()).unwrap_or_default();
        if roots.is_empty() {
            return Err(format!("thalweg.remote.ca.file {} has no certificate", path.display()));
        }
        options =
            roots.into_iter().fold(options.with_no_system_certificates(true), ClientOptions::with_root_certificate);
    } else if is_plain {
        // A host without authorities can then use the store.
        options = options.with_no_system_certificates(true);
    }
    let mut builder = match credentials {
        Some((id, secret, token)) => {
            let builder = AmazonS3Builder::new().with_access_key_id(id).with_secret_access_key(secret);
            token.into_iter().fold(builder, AmazonS3Builder::with_token)
        }
        None => AmazonS3Builder::from_env(),
    };
    builder = match &settings.endpoint {
        Some(url) => builder.with_config(AmazonS3ConfigKey::Endpoint, url.trim_end_matches('/')),
        None => builder.with_virtual_hosted_style_request(!bucket.contains('.')),
    };
    let retry =
        RetryConfig { max_retries: RETRIES_MAX, retry_timeout: Duration::from_secs(10), ..RetryConfig::default() };
    let builder = builder.with_bucket_name(bucket).with_region(&settings.region).with_retry(retry);
    let store = builder
        .with_client_options(options)
        .with_http_connector(super::ranges::Connector)
        .build()
        .map_err(|error| format!("cannot use the remote store: {error}"))?;
    Ok(Arc::new(PrefixStore::new(store, prefix.as_str())))
}

impl Objects {
    pub(super) fn open(settings: &RemoteSettings, connections: usize, runtime: Handle) -> Result<Self, String> {
        let credentials = credentials(settings)?;
        let current = RwLock::new((credentials.clone(), open(settings, credentials)?));
        Ok(Self { settings: settings.clone(), current, runtime, requests: Arc::new(Semaphore::new(connections)) })
    }

    /// Takes up credentials that have been replaced in their file.
    pub(super) fn renew(&self) -> Result<(), String> {
        let credentials = credentials(&self.settings)?;
        let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
        if current.0 != credentials {
            *current = (credentials.clone(), open(&self.settings, credentials)?);
            tracing::info!("the remote store's credentials have changed");
        }
        Ok(())
    }

    /// Dropping the result cancels the request.
    async fn run<T: Send + 'static, F>(
        &self,
        path: &str,
        request: impl FnOnce(Arc<dyn ObjectStore>, Path) -> F,
    ) -> Result<T>
    where
        F: Future<Output = object_store::Result<T>> + Send + 'static,
    {
        let store = Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).1);
        let request = request(store, Path::from(path));
        let requests = Arc::clone(&self.requests);
        let in_turn = async move {
            let _turn = requests.acquire().await;
            request.await
        };
        let (task, outcome) = in_turn.remote_handle();
        self.runtime.spawn(task.boxed());
        outcome.await.map_err(|error| match error {
            // S3 answers so for a missing bucket too.
            object_store::Error::NotFound { source, .. } if !source.to_string().contains("NoSuchBucket") => {
                Error::Missing(path.to_owned())
            }
            error => Error::Unavailable(describe(&error)),
        })
    }
}

/// One line, with the innermost cause and the store's own words.
fn describe(error: &object_store::Error) -> String {
    let text = error.to_string();
    let tag = |name: &str| Some(text.split_once(&format!("<{name}>"))?.1.split_once('<')?.0);
    let cause = std::iter::successors(Some(error as &dyn std::error::Error), |error| error.source()).last();
    let words = match tag("Code") {
        Some(code) => format!("the store answers {code}: {}", tag("Message").unwrap_or_default()),
        None => format!("the store fails: {}", cause.map_or(text.clone(), ToString::to_string)),
    };
    words.chars().map(|it| if it.is_control() { ' ' } else { it }).take(ERROR_CHARACTERS_MAX).collect()
}

impl Store for Objects {
    async fn put(&self, path: &str, pieces: Vec<Bytes>) -> Result<()> {
        self.run(path, |store, path| async move { store.put(&path, PutPayload::from_iter(pieces)).await.map(drop) })
            .await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>) -> Result<Bytes> {
        let options = GetOptions::new().with_range(range);
        self.run(path, |store, path| async move { store.get_opts(&path, options).await?.bytes().await }).await
    }

    async fn get_parts(&self, path: &str, mut parts: Parts) -> Result<Parts> {
        let get = |store: Arc<dyn ObjectStore>, path: Path| async move {
            let response = store.get_opts(&path, GetOptions::new().with_range(Some(parts.range()))).await?;
            match response.payload {
                GetResultPayload::Stream(mut chunks) => {
                    while let Some(chunk) = chunks.next().await {
                        parts.fill(&chunk?);
                    }
                }
                // As a stream, a file would take a blocking call for each 8 KiB.
                GetResultPayload::File(..) => parts.fill(&response.bytes().await?),
            }
            Ok(parts)
        };
        self.run(path, get).await
    }

    async fn list(&self, folder: &str) -> Result<Listing> {
        let list = |store: Arc<dyn ObjectStore>, folder: Path| async move {
            let (listed, name) =
                (store.list_with_delimiter(Some(&folder)).await?, |path: &Path| Some(path.filename()?.to_owned()));
            let objects = listed.objects.iter().filter_map(|object| name(&object.location)).collect();
            Ok(Listing { objects, folders: listed.common_prefixes.iter().filter_map(name).collect() })
        };
        self.run(folder, list).await
    }

    async fn delete(&self, paths: Vec<String>) -> Result<()> {
        let delete = |store: Arc<dyn ObjectStore>, _| async move {
            let mut deleted = store.delete_stream(stream::iter(paths).map(|path| Ok(Path::from(path))).boxed());
            while let Some(outcome) = deleted.next().await {
                match outcome {
                    Ok(_) | Err(object_store::Error::NotFound { .. }) => {}
                    Err(error) => return Err(error),
                }
            }
            Ok(())
        };
        self.run("", delete).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn credentials_are_those_of_the_first_profile() {
        let file = "[default]\naws_access_key_id = a\nAWS_SECRET_ACCESS_KEY=b=\n[other]\naws_session_token = c\n";
        assert_eq!(parse_credentials(file), Some(("a".to_owned(), "b=".to_owned(), None)));
        assert_eq!(parse_credentials("aws_access_key_id=a"), None);
    }
}
