//! The writer of one table. It follows the table's targets while they name this node.
//!
//! An attempt rewinds after a fork, reads up to the target, merges files, and commits the table's next version.
//!
//! **Invariant:** after a failure the writer forgets all that it has in memory, and begins again from the metadata.

mod attempt;
mod index;
mod ingest;
mod open;
mod rewind;
mod unread;

use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{Table, TableChange, TableTarget};
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

pub(crate) use self::attempt::{Attempt, Budgets};
use self::open::OpenTable;
use crate::folder::Folder;
use crate::node::TICK;
use crate::{Error, Result, Site};

const RETRY_MIN: Duration = Duration::from_millis(500);
/// An attempt may have read a whole table before it failed.
const RETRY_MAX: Duration = Duration::from_secs(60);
const FAILURE_CHARACTERS_MAX: usize = 500;

/// Runs until the table is gone, or has another writer.
pub(crate) async fn run<S: Site>(site: S, budgets: Rc<Budgets>, name: String, id: Uuid) {
    let mut open = None;
    let mut finished_ms = None;
    let mut pause = RETRY_MIN;
    while let Some(table) = site.image().tables.named.get(name.as_str()).filter(|table| table.id == id).cloned() {
        let target = match &table.target {
            Some(target) if target.node != site.node() => return,
            Some(target) if finished_ms != Some(target.taken_ms) && !table.has_reached_target() => target,
            _ => {
                site.sleep(TICK).await;
                continue;
            }
        };

        let generation = site.image().generation;
        match advance(&site, &budgets, &table, target, &mut open).await {
            Ok(is_finished) => {
                finished_ms = is_finished.then_some(target.taken_ms);
                pause = RETRY_MIN;
            }
            Err(error) => {
                open = None;
                // The report deletes the files of a missing table, but a recovery of the metadata may only have lost it.
                if site.image().generation == generation {
                    report(&site, &table, &error).await;
                }
                site.sleep(pause).await;
                pause = RETRY_MAX.min(pause * 2);
            }
        }
    }
}

/// Returns whether the target needs no further attempt.
async fn advance<S: Site>(
    site: &S,
    budgets: &Rc<Budgets>,
    table: &Table,
    target: &TableTarget,
    open: &mut Option<OpenTable>,
) -> Result<bool> {
    let attempt = Attempt::new(site.clone(), Rc::clone(budgets), table)?;
    let open = match open.take().filter(|open| open.progress == table.progress) {
        Some(known) => open.insert(known),
        None => open.insert(OpenTable::load(&attempt, table).await?),
    };
    open.advance(&attempt, table, target).await
}

async fn report(site: &impl Site, table: &Table, error: &Error) {
    if site.image().tables.named.get(table.name.as_str()).is_none_or(|present| present.id != table.id) {
        // The deletion of the dropped table's files may have preceded this writer's last ones.
        if let Ok(folder) = Folder::open(site, &table.location) {
            let _ = folder.purge().await;
        }
        return;
    }

    let failure: String = error.to_string().chars().take(FAILURE_CHARACTERS_MAX).collect();
    if matches!(error, Error::Overtaken) || table.failure.as_ref() == Some(&failure) {
        return;
    }
    tracing::warn!(table = table.name, %error, "a table cannot follow its topic");
    let fail = TableChange::Fail { name: table.name.clone(), id: table.id, version: table.progress.version, failure };
    // The next attempt reports it again.
    let _ = site.submit(vec![fail.into()]).await;
}
