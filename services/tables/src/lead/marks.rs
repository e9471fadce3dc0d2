//! Proves that the nodes share a place. Each writes a file there, and the controller's leader looks for all of them.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::files::FileError;

use crate::node::TICK;
use crate::{Error, Result, Site};

const CONTENT: &str = "This file shows that a node of Thalweg shares this place for its tables.\n";
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// A node writes its mark within this time of a table's creation.
const WRITING_TIME: Duration = Duration::from_secs(5);

/// The marks that were found, by URL and node.
#[derive(Default)]
pub(super) struct Marks {
    found: BTreeSet<(String, i32)>,
    awaited: BTreeSet<(String, i32)>,
}

fn path_of(site: &impl Site, node: i32) -> String {
    let cluster = site.cluster_id().replace(|character: char| !character.is_ascii_alphanumeric(), "_");
    format!("nodes/{cluster}-{node}")
}

pub(crate) async fn write(site: impl Site, url: String) {
    let put = async || Ok::<_, Error>(site.files(&url)?.put(&path_of(&site, site.node()), Bytes::from(CONTENT)).await?);
    while let Err(error) = put().await {
        tracing::warn!(url, %error, "cannot write to the place of tables");
        site.sleep(RETRY_INTERVAL).await;
    }
}

impl Marks {
    pub(super) async fn check(&mut self, site: &impl Site, url: &str, nodes: &[i32]) -> Result<()> {
        for node in nodes {
            let key = (url.to_owned(), *node);
            let patience = if self.awaited.insert(key.clone()) { WRITING_TIME } else { Duration::ZERO };
            let deadline = site.now() + patience;
            while !self.found.contains(&key) {
                match site.files(url)?.get(&path_of(site, *node)).await {
                    Ok(_) => _ = self.found.insert(key.clone()),
                    Err(_) if site.now() < deadline => site.sleep(TICK).await,
                    Err(FileError::Missing(_)) => {
                        let reason = format!(
                            "node {node} has not written there: it must share the place, and set thalweg.tables.url"
                        );
                        return Err(Error::Place { url: url.to_owned(), reason });
                    }
                    Err(FileError::Failed(reason)) => return Err(Error::Place { url: url.to_owned(), reason }),
                }
            }
        }
        Ok(())
    }
}
