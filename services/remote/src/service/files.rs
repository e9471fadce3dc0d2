//! The store's client for another service, which keeps plain files at a URL of its own.

use std::rc::Rc;
use std::time::Duration;

use bytes::Bytes;
use thalweg_model::config::Config;
use thalweg_model::limits::TABLE_REQUESTS_MAX;
use thalweg_service::files::{Answer, FileError, Files};
use tokio::runtime::Handle;

use super::store::Objects;
use crate::settings::{RemoteSettings, StoreUrl};
use crate::{Error, Progress, Result, Store as _};

/// A request for a file of the usual size gets this many times `thalweg.remote.timeout.ms`.
const TIMEOUT_FACTOR: u32 = 10;

struct PlainFiles {
    objects: Objects,
    timeout: Duration,
}

/// The place takes the remote store's endpoint and credentials. It has neither its encryption nor its storage class.
pub fn open_files(config: &Config, url: &str) -> Result<Rc<dyn Files>, String> {
    let url = StoreUrl::parse(url).ok_or("it is no URL of a bucket or a directory")?;
    let settings = RemoteSettings { url: Some(url), storage_class: None, ..config.service::<RemoteSettings>().clone() };
    let objects = Objects::open(&settings, TABLE_REQUESTS_MAX, Handle::current()).map_err(|error| error.to_string())?;
    Ok(Rc::new(PlainFiles { objects, timeout: settings.timeout * TIMEOUT_FACTOR }))
}

impl PlainFiles {
    async fn request<T>(&self, request: impl Future<Output = Result<T>>) -> Result<T, FileError> {
        match tokio::time::timeout(self.timeout, request).await {
            Ok(Ok(answer)) => Ok(answer),
            Ok(Err(Error::Missing(path))) => Err(FileError::Missing(path)),
            Ok(Err(error)) => {
                // The next request takes credentials that have been replaced in their file.
                let reason = self.objects.renew().map_or_else(|cause| cause.to_string(), |()| error.to_string());
                Err(FileError::Failed(reason))
            }
            Err(_) => Err(FileError::Failed(format!("the store has not answered within {:?}", self.timeout))),
        }
    }
}

impl Files for PlainFiles {
    fn put<'a>(&'a self, path: &'a str, content: Bytes) -> Answer<'a, ()> {
        Box::pin(async move { self.request(self.objects.put(path, vec![content], &Progress::default())).await })
    }

    fn get<'a>(&'a self, path: &'a str) -> Answer<'a, Bytes> {
        Box::pin(async move { self.request(self.objects.get(path, None, &Progress::default())).await })
    }

    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>> {
        Box::pin(async move {
            let mut names = Vec::new();
            let mut from = None;
            loop {
                let page = self.request(self.objects.list(folder, from.clone())).await?;
                names.extend(page.objects.into_iter().map(|stored| stored.name));
                match page.next {
                    None => return Ok(names),
                    next if next == from => return Err(FileError::Failed("the store repeats a page".to_owned())),
                    next => from = next,
                }
            }
        })
    }

    fn delete(&self, paths: Vec<String>) -> Answer<'_, ()> {
        Box::pin(async move { self.request(self.objects.delete(paths, &Progress::default())).await })
    }
}
