//! The cluster's store, together with the folders that only `thalweg.remote.source.url` has.
//!
//! **Invariant:** the source gets no write and no deletion.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::ops::Range;

use bytes::Bytes;
use futures::FutureExt as _;
use tokio::runtime::Handle;

use super::failure::SetupError;
use super::store::Objects;
use crate::bucket::mark_path;
use crate::settings::RemoteSettings;
use crate::{Error, Listing, PageToken, Parts, Progress, Result, Store, Stored};

/// The homes of further folders are looked up for each request.
const HOMES_MAX: usize = 10_000;
/// Begins the tokens of a listing's second half, which has the source's folders.
const SOURCE_TOKEN: &str = "\0source:";

pub(super) struct Stores {
    own: Objects,
    source: Option<Objects>,
    /// By the folder's owner.
    homes: RefCell<BTreeMap<u64, Home>>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Home {
    Own,
    Source,
}

impl Stores {
    pub(super) fn open(settings: &RemoteSettings, connections: usize, runtime: Handle) -> Result<Self, SetupError> {
        let source_settings = settings.of_source();
        let connections = if source_settings.is_some() { connections.div_ceil(2) } else { connections };
        let open = |settings| Objects::open(settings, connections, runtime.clone());
        Ok(Self {
            own: open(settings)?,
            source: source_settings.as_ref().map(open).transpose()?,
            homes: RefCell::default(),
        })
    }

    pub(super) fn renew(&self) -> Result<(), SetupError> {
        self.own.renew()?;
        self.source.iter().try_for_each(Objects::renew)
    }

    /// A folder is at home in the first store that has its mark.
    async fn home_of(&self, path: &str) -> Result<Home> {
        let Some(source) = &self.source else { return Ok(Home::Own) };
        let folder = path.split_once('/').map_or(path, |(folder, _)| folder);
        let Ok(owner) = u64::from_str_radix(folder, 16) else { return Ok(Home::Own) };
        if let Some(home) = self.homes.borrow().get(&owner) {
            return Ok(*home);
        }

        for (home, store) in [(Home::Own, &self.own), (Home::Source, source)] {
            match store.head(&mark_path(owner)).boxed_local().await {
                Err(Error::Missing(_)) => continue,
                found => found?,
            };
            let mut homes = self.homes.borrow_mut();
            if homes.len() < HOMES_MAX {
                homes.insert(owner, home);
            }
            return Ok(home);
        }
        Ok(Home::Own)
    }

    async fn store_with(&self, path: &str) -> Result<&Objects> {
        Ok(match (self.home_of(path).await?, &self.source) {
            (Home::Source, Some(source)) => source,
            _ => &self.own,
        })
    }

    async fn check_writable(&self, path: &str) -> Result<()> {
        match self.home_of(path).await? {
            Home::Own => Ok(()),
            Home::Source => {
                Err(Error::Denied(format!("{path} belongs to thalweg.remote.source.url, which is only read")))
            }
        }
    }

    async fn list_both_roots(&self, source: &Objects, from: Option<PageToken>) -> Result<Listing> {
        let Some(in_source) = from.as_ref().and_then(|token| token.0.strip_prefix(SOURCE_TOKEN)) else {
            let mut listing = self.own.list("", from).await?;
            listing.next.get_or_insert_with(|| PageToken(SOURCE_TOKEN.to_owned()));
            return Ok(listing);
        };

        let from = (!in_source.is_empty()).then(|| PageToken(in_source.to_owned()));
        let page = source.list("", from).await?;
        let next = page.next.map(|token| PageToken(format!("{SOURCE_TOKEN}{}", token.0)));
        let mut listing = Listing { next, ..Listing::default() };
        for folder in page.folders {
            if self.home_of(&folder).await? == Home::Source {
                listing.folders.push(folder);
            }
        }
        Ok(listing)
    }
}

impl Store for Stores {
    async fn put(&self, path: &str, pieces: Vec<Bytes>, progress: &Progress) -> Result<()> {
        self.check_writable(path).await?;
        self.own.put(path, pieces, progress).await
    }

    async fn get(&self, path: &str, range: Option<Range<u64>>, progress: &Progress) -> Result<Bytes> {
        self.store_with(path).await?.get(path, range, progress).await
    }

    async fn get_parts(&self, path: &str, parts: Parts, progress: &Progress) -> Result<Parts> {
        self.store_with(path).await?.get_parts(path, parts, progress).await
    }

    async fn head(&self, path: &str) -> Result<Stored> {
        self.store_with(path).await?.head(path).await
    }

    async fn list(&self, folder: &str, from: Option<PageToken>) -> Result<Listing> {
        match &self.source {
            Some(source) if folder.is_empty() => self.list_both_roots(source, from).boxed_local().await,
            _ => self.store_with(folder).await?.list(folder, from).await,
        }
    }

    async fn delete(&self, paths: Vec<String>, progress: &Progress) -> Result<()> {
        for path in &paths {
            self.check_writable(path).await?;
        }
        self.own.delete(paths, progress).await
    }

    async fn is_in_source(&self, path: &str) -> Result<bool> {
        Ok(self.home_of(path).await? == Home::Source)
    }
}
