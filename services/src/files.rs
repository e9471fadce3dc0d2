//! Plain files in a bucket or a directory. The remote store's client provides them to other services.

use std::rc::Rc;

use bytes::Bytes;
use futures::future::LocalBoxFuture;
use thalweg_model::config::Config;

/// Opens the place at a URL, within a Tokio runtime. It does not contact a server.
pub type Opener = fn(&Config, &str) -> Result<Rc<dyn Files>, String>;

pub type Answer<'a, T> = LocalBoxFuture<'a, Result<T, FileError>>;

/// A file that was written is durable, and later reads and listings see it. Each request has a time limit.
pub trait Files {
    fn put<'a>(&'a self, path: &'a str, content: Bytes) -> Answer<'a, ()>;
    fn get<'a>(&'a self, path: &'a str) -> Answer<'a, Bytes>;
    /// The names of the files directly within a folder.
    fn list<'a>(&'a self, folder: &'a str) -> Answer<'a, Vec<String>>;
    /// A missing file is no error.
    fn delete(&self, paths: Vec<String>) -> Answer<'_, ()>;
}

#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum FileError {
    #[error("the store has no file {0}")]
    Missing(String),
    #[error("{0}")]
    Failed(String),
}
