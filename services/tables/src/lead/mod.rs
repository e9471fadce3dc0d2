//! The work of the controller's leader: it creates tables, gives them their targets, and deletes dropped ones.

pub(crate) mod marks;
mod moment;
mod rules;

use std::time::Duration;

use futures::future::join;
use thalweg_model::metadata::{ClusterLevel, Command, TableChange, TableTarget};
use thalweg_service::cluster::Cluster as _;

use self::marks::Marks;
use self::rules::{Course, Writers};
use crate::folder::Folder;
use crate::node::TICK;
use crate::{Result, Site, TablesSettings, objections};

const RETRY_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) async fn run(site: impl Site) {
    join(take_cuts(&site), delete_dropped(&site)).await;
}

async fn take_cuts(site: &impl Site) {
    let mut marks = Marks::default();
    let mut last_cut = None;
    let mut looked_at = None;
    loop {
        let work = async {
            let version = site.image().version;
            if looked_at != Some(version) {
                create_tables(site).await?;
                submit(site, objections::of_removed_nodes(&site.image())).await?;
                looked_at = Some(version);
            }

            let interval = site.settings().service::<TablesSettings>().interval;
            let now = site.now();
            if last_cut.is_none_or(|last| now >= last + rules::pause_before_cut(&site.image(), interval)) {
                aim(site, &mut marks).await?;
                last_cut = Some(now);
            }
            Result::<()>::Ok(())
        };
        if let Err(error) = work.await {
            tracing::info!(%error, "cannot take a cut for the tables; retrying");
            site.sleep(RETRY_INTERVAL).await;
        }
        site.sleep(TICK).await;
    }
}

async fn create_tables(site: &impl Site) -> Result<()> {
    let image = site.image();
    let settings = site.settings();
    let may_create = image.level >= ClusterLevel::SAFEGUARDS && image.tables.has_room();
    let Some(url) = settings.service::<TablesSettings>().url.as_ref().filter(|_| may_create) else { return Ok(()) };

    let drafts = image.tables.named.values().filter(|table| rules::is_outdated_draft(table, &image));
    submit(site, drafts.map(|table| TableChange::Discard { name: table.name.clone(), id: table.id }).collect()).await?;

    let wanting = image.topics.values().filter(|topic| topic.table_mode().is_some());
    let lacking = wanting.filter(|topic| !image.tables.named.contains_key(&topic.name));
    let tables = lacking.filter_map(|topic| rules::new_table(&image, topic, site.unique_id(), url, site.date_ms()));
    submit(site, tables.map(|table| TableChange::Create { table: Box::new(table) }).collect()).await
}

async fn aim(site: &impl Site, marks: &mut Marks) -> Result<()> {
    let image = site.image();
    let up = site.members().await.up;
    let mut courses = Vec::new();
    for table in image.tables.named.values().filter(|table| table.objections.is_empty()) {
        let course = match marks.check(site, &table.location.url, &up).await {
            Ok(()) => rules::course_of(table, &image),
            Err(error) => Course::Blocked(error.to_string()),
        };
        courses.push((table, course));
    }

    let origins = image.tables.named.values().filter_map(|table| {
        let has_foreign_schemas = rules::has_foreign_schemas(table, &image);
        let change = TableChange::SetForeign { name: table.name.clone(), id: table.id, has_foreign_schemas };
        (has_foreign_schemas != table.has_foreign_schemas).then_some(change)
    });
    submit(site, origins.collect()).await?;

    let taken_ms = rules::time_of_cut(&image, site.date_ms());
    let following = courses.iter().filter(|(_, course)| *course == Course::Follow);
    let topics: Vec<String> = following.map(|(table, _)| table.name.clone()).collect();
    let mut readings = if topics.is_empty() { [].into() } else { moment::read(&**site, &image, topics).await? };

    let mut writers = Writers::among(&image, &up);
    let changes = courses.into_iter().filter_map(|(table, course)| {
        let (name, id) = (table.name.clone(), table.id);
        let (topic_id, reading) = match course {
            Course::Follow => (image.topic(&name)?.id, readings.remove(&name)?),
            Course::Rest => (table.progress.topic_id, Ok(Vec::new())),
            Course::Blocked(obstacle) => (table.progress.topic_id, Err(obstacle)),
        };
        match reading {
            Ok(bounds) => {
                let node = writers.choose(table.target.as_ref().map(|target| target.node))?;
                let target = TableTarget { taken_ms, node, topic_id, metadata_version: image.version, bounds };
                Some(TableChange::Aim { name, id, target })
            }
            Err(obstacle) if table.obstacle.as_ref() == Some(&obstacle) => None,
            Err(obstacle) => {
                tracing::warn!(table = name, obstacle, "a table cannot follow its topic");
                Some(TableChange::Block { name, id, obstacle })
            }
        }
    });
    submit(site, changes.collect()).await
}

async fn delete_dropped(site: &impl Site) {
    loop {
        site.sleep(RETRY_INTERVAL).await;
        for (id, location) in &site.image().tables.dropped {
            let deleted = async {
                Folder::open(site, location)?.purge().await?;
                submit(site, vec![TableChange::Forget { id: *id }]).await
            };
            if let Err(error) = deleted.await {
                tracing::warn!(%location, %error, "cannot delete the files of a dropped table");
            }
        }
    }
}

async fn submit(site: &impl Site, changes: Vec<TableChange>) -> Result<()> {
    if !changes.is_empty() {
        site.submit(changes.into_iter().map(Command::from).collect()).await?;
    }
    Ok(())
}
