//! A round: takes a cut, has the leaders upload up to it, writes its file, and collects unused objects.

use std::collections::{BTreeMap, BTreeSet};

use base64::prelude::{BASE64_STANDARD, Engine as _};
use futures::future::join_all;
use thalweg_model::metadata::{ClusterImage, ImageRecord, SecurityChange};
use thalweg_protocol::lean::LeanCollect as _;
use thalweg_protocol::link::Survey;
use thalweg_protocol::remote::{NodeRequest, SavedEnd, StoreReply};
use thalweg_raft_types::remote::ObjectId;
use thalweg_replica::orders::remote::may_be_uploaded;
use thalweg_service::cluster::Cluster as _;
use thalweg_service::cut::{Terms, take_of};

use super::Lead;
use super::collect::Collector;
use crate::bucket::{File, Kind};
use crate::limits::{POLL_INTERVAL, SCAN_INTERVAL};
use crate::point::{Catalog, Point, SavedTopic};
use crate::{Error, Result, Site};

impl<S: Site> Lead<S> {
    /// Returns the cut if it `saves`.
    pub(super) async fn round(&self, collector: &mut Collector, saves: bool) -> Result<Option<(File, Point)>> {
        let (shared, site) = (&self.shared, &self.shared.site);
        // Only objects that existed before the leaders were asked can be judged by their answers.
        let listed = self.list_if_due(collector).await?;
        let turn = self.begin().await?;
        shared.bucket.check_mark(turn.owner).await?;
        let (image, settings, taken_ms) = (site.image(), site.settings(), site.date_ms());
        let (mut ends, mut survey, mut point) = (Vec::new(), Survey::default(), metadata(&image));
        if saves {
            let saved = image.topics.values().filter(|topic| {
                let config = settings.topic_config(&topic.configs);
                may_be_uploaded(topic)
                    && config.backup_enable
                    && !(config.remote_storage_enable && config.remote_copy_disable)
            });
            let saved: Vec<_> = saved.collect();
            let names: Vec<_> = saved.iter().map(|topic| topic.name.to_string()).collect();
            let cut;
            (cut, survey) = take_of(&**site, &image, names, Some(".*")).await?;
            let terms = Terms::of(&survey.terms);
            for (topic, cut) in saved.iter().zip(cut.topics.values()) {
                for (info, bounds) in topic.partitions.iter().zip(&cut.partitions) {
                    ends.push(SavedEnd {
                        group: info.group.0,
                        term: terms.current(info).ok_or(Error::Moved)?,
                        end: bounds.end,
                    });
                }
            }
            point.groups = cut.groups;
        }
        self.show("uploading the records up to the cut");
        let up = site.members().await.up;
        let catalogs = join_all(up.iter().map(|node| self.catalog_of(*node, turn.round, &ends))).await;
        let used = assemble(&image, (&ends, &survey), catalogs, &mut point)?;
        (point.cluster, point.taken_ms) = (site.cluster_id(), taken_ms);
        let cut = File::new(turn.owner, Kind::Cuts, turn.round);
        if saves {
            // A deposed leader's cut may lack objects, so it must not become the newest.
            self.confirm(turn).await?;
            shared.write_point(&cut, &point).await?;
            collector.note_cut(&cut, &point);
            shared.cut_ms.set(Some(taken_ms));
        }
        let collected = self.collect(collector, turn, listed, used).await;
        shared.tell("collections", collected.as_ref().err().map(Error::to_string));
        self.confirm(turn).await?;
        Ok(saves.then_some((cut, point)))
    }

    async fn catalog_of(&self, node: i32, round: u64, ends: &[SavedEnd]) -> Result<Catalog> {
        let ask = async |request| {
            self.shared.ask(node, request).await.map_err(|error| Error::Unavailable(format!("node {node}: {error}")))
        };
        ask(NodeRequest::Save { round, ends: ends.to_vec() }).await?;
        let (mut bytes, mut pause) = (Vec::new(), POLL_INTERVAL / 4);
        loop {
            match ask(NodeRequest::Catalog { round, position: bytes.len() }).await? {
                StoreReply::Catalog { piece, is_last } => {
                    BASE64_STANDARD.decode_vec(piece, &mut bytes).map_err(|_| Error::unexpected_reply())?;
                    if is_last {
                        return Catalog::decode(&bytes).ok_or_else(Error::unexpected_reply);
                    }
                }
                _ => {
                    self.shared.site.sleep(pause).await;
                    pause = (pause * 3 / 2).min(SCAN_INTERVAL);
                }
            }
        }
    }
}

/// The part of the metadata that holds in another cluster. Nodes, their own settings, links and tokens do not.
fn metadata(image: &ClusterImage) -> Point {
    let mut point = Point::default();
    for record in image.records() {
        match record {
            ImageRecord::Counters { features, .. } => point.features = features,
            ImageRecord::Security { change: SecurityChange::SetToken { .. } } => {}
            ImageRecord::BrokerConfigs { node_id: None, .. }
            | ImageRecord::GroupConfigs { .. }
            | ImageRecord::ClientMetrics { .. }
            | ImageRecord::Security { .. } => point.records.push(record),
            ImageRecord::BrokerConfigs { .. }
            | ImageRecord::Broker { .. }
            | ImageRecord::Topic { .. }
            | ImageRecord::Link { .. }
            | ImageRecord::Remote { .. } => {}
        }
    }
    point
}

/// Adds the topics to the point, as their current leaders have them. Returns all objects in use. Sans-IO.
///
/// A node that has not answered counts only if a partition needs it.
fn assemble(
    image: &ClusterImage,
    (ends, cut): (&[SavedEnd], &Survey),
    catalogs: Vec<Result<Catalog>>,
    point: &mut Point,
) -> Result<BTreeSet<ObjectId>> {
    let (mut used, mut terms, mut led, mut failure) = (BTreeSet::new(), Vec::new(), BTreeMap::new(), None);
    for catalog in catalogs {
        let Ok(catalog) = catalog.map_err(|error| failure = Some(error)) else { continue };
        used.extend(catalog.led.iter().flat_map(|(.., saved)| &saved.segments).map(|segment| segment.object));
        used.extend(catalog.others);
        terms.extend(catalog.terms);
        led.extend(catalog.led.into_iter().map(|(group, term, saved)| ((group, term), saved)));
    }
    let (terms, cut_terms) =
        (Terms::of(&terms), ends.iter().map(|it| (it.group, it.term)).lean_collect::<BTreeMap<_, _>>());
    for (group, term, producer, first) in &cut.open {
        led.get_mut(&(*group, *term)).into_iter().for_each(|saved| saved.open.push((*producer, *first)));
    }
    for topic in image.topics.values().filter(|topic| may_be_uploaded(topic)) {
        let mut partitions = Vec::new();
        for (info, index) in topic.partitions.iter().zip(0..) {
            let term = terms.current(info).filter(|term| cut_terms.get(&info.group.0).is_none_or(|it| it == term));
            let changed = || Error::Unavailable(format!("{}-{index} has no leader, or has changed it", topic.name));
            let saved = term.and_then(|term| led.remove(&(info.group.0, term)));
            partitions.push(saved.ok_or_else(|| failure.take().unwrap_or_else(changed))?);
        }
        let replication_factor = topic.partitions.first().map_or(1, |info| info.replication_factor());
        let (name, configs) = (topic.name.to_string(), topic.configs.clone());
        point.topics.push(SavedTopic { name, configs, replication_factor, partitions });
    }
    Ok(used)
}
