//! Starts and ends a node's tasks for tables.

use std::collections::{BTreeMap, BTreeSet};
use std::rc::Rc;
use std::time::Duration;

use thalweg_model::metadata::{ClusterImage, Command};
use thalweg_service::cluster::Cluster as _;
use thalweg_service::tasks::Task;
use uuid::Uuid;

use crate::lead::{self, marks};
use crate::writer::{self, Budgets};
use crate::{Site, TablesSettings, objections};

/// The interval at which the tasks look at the metadata.
pub(crate) const TICK: Duration = Duration::from_millis(100);
/// That for a cluster without tables.
const IDLE_TICK: Duration = Duration::from_millis(500);

/// Runs until the node ends.
pub async fn run<S: Site>(site: S) {
    let budgets = Rc::new(Budgets::new(&site));
    // A writer holds its counter while it runs.
    let mut writers = BTreeMap::<Uuid, Rc<()>>::new();
    let mut markers = BTreeMap::new();
    let mut leading = None;
    let mut is_in_use = false;
    // The version of the metadata for which this node's objections and marks are complete.
    let mut settled_at = None;
    loop {
        site.sleep(if is_in_use { TICK } else { IDLE_TICK }).await;
        let image = site.image();
        if settled_at != Some(image.version) {
            is_in_use = has_work(&image);
            if is_in_use {
                let changes: Vec<Command> =
                    objections::of_this_node(&site, &image).into_iter().map(Command::from).collect();
                if !changes.is_empty() && site.submit(changes).await.is_err() {
                    continue;
                }
                for url in urls(&site, &image) {
                    markers.entry(url.clone()).or_insert_with(|| Task::spawn(&*site, marks::write(site.clone(), url)));
                }
            }
            settled_at = Some(image.version);
        }
        if !is_in_use {
            leading = None;
            continue;
        }

        let is_controller = site.members().await.controller == Some(site.node());
        leading = is_controller.then(|| leading.unwrap_or_else(|| Task::spawn(&*site, lead::run(site.clone()))));

        // An objection may have taken a target away.
        let image = site.image();
        writers.retain(|_, counter| Rc::strong_count(counter) > 1);
        for table in image.tables.named.values() {
            if table.target.as_ref().is_some_and(|target| target.node == site.node())
                && !writers.contains_key(&table.id)
            {
                let counter = Rc::clone(writers.entry(table.id).or_default());
                let write = writer::run(site.clone(), Rc::clone(&budgets), table.name.clone(), table.id);
                site.spawn(async move {
                    write.await;
                    drop(counter);
                });
            }
        }
    }
}

fn has_work(image: &ClusterImage) -> bool {
    let tables = &image.tables;
    !tables.named.is_empty()
        || !tables.dropped.is_empty()
        || image.topics.values().any(|topic| topic.table_mode().is_some())
}

/// A table stays where it began, also after the setting has changed.
fn urls(site: &impl Site, image: &ClusterImage) -> BTreeSet<String> {
    let locations = image.tables.named.values().map(|table| &table.location).chain(image.tables.dropped.values());
    let urls: BTreeSet<&String> = locations.map(|location| &location.url).collect();
    urls.into_iter().cloned().chain(site.settings().service::<TablesSettings>().url.clone()).collect()
}
