//! `object_store` as a [`Store`]. Its requests run on a runtime of their own.

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _, stream};
use object_store::list::{PaginatedListOptions, PaginatedListStore};
use object_store::path::Path;
use object_store::{
    Attribute, GetOptions, GetResult, GetResultPayload, ObjectMeta, ObjectStore, PutOptions, PutPayload,
};
use thalweg_protocol::TimestampMs;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;

use super::backend::{Backend, Lister};
use super::credentials::Access;
use super::directory::Directory;
use super::failure::{SetupError, interpret, is_absent, may_refuse_checksums};
use super::http::Upload;
use crate::layout::is_mark;
use crate::lead::check;
use crate::settings::{RemoteSettings, StoreUrl};
use crate::transfer::is_object;
use crate::{Error, Listing, PageToken, Parts, Progress, Result, Store, Stored};

const NAMES_PER_PAGE: usize = 1000;
/// A feature that the store has lacked is tried again after this time.
const LACK_TIME: Duration = Duration::from_secs(600);

/// Begins the library's error for one part of a batch.
const AZURE_PART: &str = "Bulk delete request failed for key";

type Answer<T> = object_store::Result<T>;

/// Belongs to the thread `remote`.
pub(super) struct Objects {
    settings: RemoteSettings,
    access: RefCell<Access>,
    backend: RefCell<Backend>,
    checksums: Feature,
    bulk_deletion: Feature,
    runtime: Handle,
    /// Each request in flight has a connection or a file.
    requests: Arc<Semaphore>,
}

/// A part of S3 that some servers lack.
#[derive(Default)]
struct Feature {
    lacked_at: Cell<Option<Instant>>,
}

impl Objects {
    pub(super) fn open(settings: &RemoteSettings, connections: usize, runtime: Handle) -> Result<Self, SetupError> {
        let access = Access::find(settings)?;
        Ok(Self {
            settings: settings.clone(),
            backend: RefCell::new(Backend::open(settings, access.clone())?),
            access: RefCell::new(access),
            checksums: Feature::default(),
            bulk_deletion: Feature::default(),
            runtime,
            requests: Arc::new(Semaphore::new(connections)),
        })
    }

    /// Takes up credentials that have been replaced in their file.
    pub(super) fn renew(&self) -> Result<(), SetupError> {
        let access = Access::find(&self.settings)?;
        if *self.access.borrow() != access {
            self.backend.replace(Backend::open(&self.settings, access.clone())?);
            self.access.replace(access);
            tracing::info!("the remote store's credentials have changed");
        }
        Ok(())
    }

    fn client(&self) -> Arc<dyn ObjectStore> {
        Arc::clone(&self.backend.borrow().client)
    }

    fn locate(&self, path: &str) -> Path {
        match &self.settings.url {
            Some(StoreUrl::S3 { prefix, .. } | StoreUrl::Google { prefix, .. } | StoreUrl::Azure { prefix, .. }) => {
                Path::from(format!("{prefix}/{path}"))
            }
            Some(StoreUrl::Directory(_)) | None => Path::from(path),
        }
    }

    /// Dropping the result cancels the request.
    async fn run<T: Send + 'static>(&self, progress: &Progress, request: BoxFuture<'static, Answer<T>>) -> Answer<T> {
        let requests = Arc::clone(&self.requests);
        let progress = progress.clone();
        let in_turn = async move {
            progress.set_queued(true);
            let _turn = requests.acquire().await;
            progress.set_queued(false);
            request.await
        };
        let (task, outcome) = in_turn.remote_handle();
        self.runtime.spawn(task.boxed());
        outcome.await
    }

    /// Repeats a request without the feature, after an error that its lack may explain.
    async fn run_with_fallback(
        &self,
        feature: &Feature,
        may_be_lack: fn(&object_store::Error) -> bool,
        progress: &Progress,
        request: &dyn Fn(Arc<dyn ObjectStore>) -> BoxFuture<'static, Answer<()>>,
    ) -> Answer<()> {
        let basic_client = self.backend.borrow().basic_client.clone();
        let Some(basic_client) = basic_client else { return self.run(progress, request(self.client())).await };

        let lacked_at = match feature.lacked_at.get() {
            Some(time) if time.elapsed() < LACK_TIME => time,
            _ => match self.run(progress, request(self.client())).await {
                Err(error) if may_be_lack(&error) => Instant::now(),
                outcome => return outcome,
            },
        };
        let outcome = self.run(progress, request(basic_client)).await;
        feature.lacked_at.set(outcome.is_ok().then_some(lacked_at));
        outcome
    }

    fn response(&self, path: &str, options: GetOptions) -> BoxFuture<'static, Answer<GetResult>> {
        let client = self.client();
        let location = self.locate(path);
        async move { client.get_opts(&location, options).await }.boxed()
    }

    async fn describe(&self, path: &str, options: GetOptions) -> Result<Stored> {
        let response = self.response(path, options);
        let request = async move {
            let response = response.await?;
            let stored = stored(&response.meta);
            // A connection is used again only after its whole answer.
            receive(response, &Progress::default(), &mut drop).await?;
            Ok(stored)
        };
        self.read(path, &Progress::default(), request.boxed()).await
    }

    async fn read<T: Send + 'static>(
        &self,
        path: &str,
        progress: &Progress,
        request: BoxFuture<'static, Answer<T>>,
    ) -> Result<T> {
        let outcome = self.run(progress, request).await.map_err(|error| interpret(path, &error));

        // The search for a folder's mark is how a node finds out that a store is new or emptied.
        if matches!(outcome, Err(Error::Missing(_))) && !is_mark(path) {
            self.check_mounted().await?;
        }
        outcome
    }

    async fn check_mounted(&self) -> Result<()> {
        let directory = match &self.backend.borrow().lister {
            Lister::Directory(directory) => Arc::clone(directory),
            Lister::Bucket(_) => return Ok(()),
        };
        let check =
            async move { tokio::task::spawn_blocking(move || directory.check_mounted()).await?.map_err(of_directory) };
        self.run(&Progress::default(), check.boxed()).await.map_err(|error| interpret("", &error))
    }
}

impl Store for Objects {
    async fn put(&self, path: &str, pieces: Vec<Bytes>, progress: &Progress) -> Result<()> {
        let payload = PutPayload::from_iter(pieces);
        let mut options = PutOptions::default();
        options.extensions.insert(Upload { payload: payload.clone(), progress: progress.clone() });
        if matches!(self.settings.url, Some(StoreUrl::Directory(_))) {
            progress.set_hidden_bytes(payload.content_length());
        } else if let Some(class) = &self.settings.storage_class
            && (is_object(path) || path.starts_with(check::FOLDER))
        {
            // The other files are small and short-lived, for which colder classes charge extra.
            options.attributes.insert(Attribute::StorageClass, class.clone().into());
        }

        let request = |client| put_one(client, self.locate(path), payload.clone(), options.clone()).boxed();
        let outcome = self.run_with_fallback(&self.checksums, may_refuse_checksums, progress, &request).await;
        outcome.map_err(|error| interpret(path, &error))
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>, progress: &Progress) -> Result<Bytes> {
        let response = self.response(path, GetOptions::new().with_range(range));
        let reports = progress.clone();
        let request = async move {
            let mut chunks = Vec::new();
            receive(response.await?, &reports, &mut |chunk| chunks.push(chunk)).await?;
            Ok(match chunks.as_slice() {
                [whole] => whole.clone(),
                chunks => Bytes::from(chunks.concat()),
            })
        };
        self.read(path, progress, request.boxed()).await
    }

    async fn get_parts(&self, path: &str, mut parts: Parts, progress: &Progress) -> Result<Parts> {
        let response = self.response(path, GetOptions::new().with_range(Some(parts.range())));
        let reports = progress.clone();
        let request = async move {
            receive(response.await?, &reports, &mut |chunk| parts.fill(&chunk)).await?;
            Ok(parts)
        };
        self.read(path, progress, request.boxed()).await
    }

    /// Reads the first byte. HEAD succeeds for an archived object, and cannot tell a missing object from a missing
    /// bucket.
    async fn head(&self, path: &str) -> Result<Stored> {
        match self.describe(path, GetOptions::new().with_range(Some(0..1u64))).await {
            // An empty object has no first byte.
            Err(Error::Unreadable { .. }) => self.describe(path, GetOptions::new()).await,
            outcome => outcome,
        }
    }

    async fn list(&self, folder: &str, from: Option<PageToken>) -> Result<Listing> {
        let request = match &self.backend.borrow().lister {
            Lister::Bucket(client) => list_bucket(Arc::clone(client), self.locate(folder), from).boxed(),
            Lister::Directory(directory) => list_directory(Arc::clone(directory), folder.to_owned(), from).boxed(),
        };
        self.run(&Progress::default(), request).await.map_err(|error| interpret(folder, &error))
    }

    async fn delete(&self, paths: Vec<String>, progress: &Progress) -> Result<()> {
        let locations: Vec<_> = paths.iter().map(|path| self.locate(path)).collect();
        let request = |client| {
            let is_bulk = self.backend.borrow().basic_client.as_ref().is_some_and(|basic| !Arc::ptr_eq(basic, &client));
            delete_all(client, locations.clone(), is_bulk, progress.clone()).boxed()
        };
        // Servers refuse the bulk call in many ways, and a second deletion does no harm.
        let outcome = self.run_with_fallback(&self.bulk_deletion, |_| true, progress, &request).await;
        outcome.map_err(|error| interpret("", &error))
    }
}

fn stored(meta: &ObjectMeta) -> Stored {
    Stored {
        name: meta.location.filename().unwrap_or_default().to_owned(),
        size_bytes: meta.size,
        modified: TimestampMs(meta.last_modified.timestamp_millis()),
    }
}

async fn put_one(client: Arc<dyn ObjectStore>, location: Path, payload: PutPayload, options: PutOptions) -> Answer<()> {
    client.put_opts(&location, payload, options).await.map(drop)
}

async fn receive(response: GetResult, progress: &Progress, take: &mut (dyn FnMut(Bytes) + Send)) -> Answer<()> {
    match response.payload {
        GetResultPayload::Stream(mut chunks) => {
            while let Some(chunk) = chunks.next().await.transpose()? {
                progress.advance(chunk.len());
                take(chunk);
            }
        }
        GetResultPayload::File(..) if response.range.is_empty() => {}
        // As a stream, a file would take a blocking call for each 8 KiB.
        GetResultPayload::File(..) => {
            progress.set_hidden_bytes(response.range.clone().count());
            take(response.bytes().await?);
        }
    }
    Ok(())
}

async fn list_bucket(client: Arc<dyn PaginatedListStore>, folder: Path, from: Option<PageToken>) -> Answer<Listing> {
    let prefix = (folder != Path::default()).then(|| format!("{folder}/"));
    let options = PaginatedListOptions {
        delimiter: Some("/".into()),
        max_keys: Some(NAMES_PER_PAGE),
        page_token: from.map(|token| token.0),
        ..PaginatedListOptions::default()
    };
    let page = client.list_paginated(prefix.as_deref(), options).await?;

    // Consoles and copying tools make an empty object with the folder's own name.
    let objects = page.result.objects.iter().filter(|meta| meta.location != folder);
    Ok(Listing {
        objects: objects.map(stored).collect(),
        folders: page.result.common_prefixes.iter().filter_map(Path::filename).map(str::to_owned).collect(),
        next: page.page_token.filter(|token| !token.is_empty()).map(PageToken),
    })
}

async fn list_directory(directory: Arc<Directory>, folder: String, from: Option<PageToken>) -> Answer<Listing> {
    let listed = tokio::task::spawn_blocking(move || directory.list(&folder, from.as_ref())).await?;
    listed.map_err(of_directory)
}

fn of_directory(error: std::io::Error) -> object_store::Error {
    object_store::Error::Generic { store: "directory", source: error.into() }
}

async fn delete_all(client: Arc<dyn ObjectStore>, paths: Vec<Path>, is_bulk: bool, progress: Progress) -> Answer<()> {
    let mut deleted = client.delete_stream(stream::iter(paths).map(Ok).boxed());
    while let Some(outcome) = deleted.next().await {
        match outcome {
            Ok(_) => {}
            // S3's bulk call reports a missing object as deleted. Its 404 means that the server lacks the call.
            Err(error) if !is_bulk && is_absent(&error) => {}
            // The library drops the code of a 404 within Azure's own answer to a batch.
            Err(object_store::Error::NotFound { source, .. }) if source.to_string().starts_with(AZURE_PART) => {}
            Err(error) => return Err(error),
        }
        progress.advance(1);
    }
    Ok(())
}
