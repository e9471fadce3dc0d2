//! Decides which of a cut's spaces are restored, and names the topics that do not fit their spaces. Sans-IO.

use std::collections::BTreeMap;

use thalweg_messages::loss::{Loss, LossKind, Losses};
use thalweg_messages::space::{PARTITIONS, REPLICAS, Space};
use thalweg_messages::topics::RETENTION_PAUSED;
use thalweg_model::config::Config;
use thalweg_model::metadata::{ClusterImage, ClusterLevel, ImageRecord};
use thalweg_model::space_rules::{TopicRules, Violation, check_definition};

use crate::point::{Point, SavedTopic};

/// A report names this many misfits.
const NAMED_MAX: usize = 20;

/// Takes the spaces that are not restored out of the point. Returns remarks. A topic is restored even if it does not fit.
pub(super) fn fit(
    point: &mut Point,
    is_cluster: bool,
    image: &ClusterImage,
    config: &Config,
    losses: &mut Losses,
) -> Vec<String> {
    let mut remarks = Vec::new();
    let mut restored = Vec::new();
    point.records.retain(|record| {
        let ImageRecord::Space { space, .. } = record else { return true };
        if let Some(own) = image.spaces.named(&space.name) {
            if is_cluster && *own.space != *space {
                remarks
                    .push(format!("space `{}` stays as this cluster has it, which differs from the cut", space.name));
            }
        } else if !is_cluster {
            let unruled =
                point.topics.iter().find(|topic| space.contains(&topic.name) && image.spaces.of(&topic.name).is_none());
            remarks.extend(unruled.map(|topic| {
                format!("topic `{}` was in space `{}`, which this cluster lacks", topic.name, space.name)
            }));
        } else if let Err(why) = check_new(space, image, config) {
            losses.push(Loss::new(
                LossKind::UnknownSettings,
                format!("space {}", space.name),
                format!("it is left out: {why}"),
            ));
        } else {
            restored.push(space.clone());
            return true;
        }
        false
    });

    let mut misfits = misfits(&point.topics, &restored, image, config).into_iter();
    remarks
        .extend(misfits.by_ref().take(NAMED_MAX).map(|misfit| format!("{misfit} The restore goes on all the same.")));
    if misfits.len() > 0 {
        remarks.push(format!(
            "{} further topics do not fit their spaces; `thalweg space describe` lists them",
            misfits.len()
        ));
    }
    remarks
}

fn check_new(space: &Space, image: &ClusterImage, config: &Config) -> Result<(), String> {
    if image.level < ClusterLevel::SAFEGUARDS {
        return Err("spaces need cluster level 7".to_owned());
    }
    check_definition(space, &config.layers).map_err(|why| why.to_string())?;
    image.spaces.check_room_for(space).map_err(|why| why.to_string())
}

/// A sentence for each budget of partitions that is exceeded, and for each topic's first broken bound.
fn misfits(topics: &[SavedTopic], restored: &[Space], image: &ClusterImage, config: &Config) -> Vec<String> {
    let mut violations = Vec::new();
    let mut partitions = BTreeMap::<&str, (&Space, usize)>::new();
    for topic in topics {
        let present = image.spaces.of(&topic.name).map(|info| (&*info.space, info.partitions));
        let new = || restored.iter().find(|space| space.contains(&topic.name)).map(|space| (space, 0));
        let Some((space, used)) = present.or_else(new) else { continue };

        partitions.entry(&space.name).or_insert((space, used)).1 += topic.partitions.len();
        violations.extend(check(topic, TopicRules { space, topic: &topic.name, layers: &config.layers }).err());
    }

    let excesses = partitions.into_values().filter_map(|(space, used)| {
        let max = space.max_partitions.filter(|max| used as u64 > *max)?;
        Some(format!("Space `{}` has a budget of {max} partitions, and will use {used}.", space.name))
    });
    excesses.chain(violations.iter().map(ToString::to_string)).collect()
}

fn check(topic: &SavedTopic, rules: TopicRules<'_>) -> Result<(), Violation> {
    // The restore itself pauses retention.
    let mut configs = topic.configs.clone();
    configs.remove(RETENTION_PAUSED);

    rules.check_count(PARTITIONS, topic.partitions.len())?;
    rules.check_count(REPLICAS, topic.replication_factor)?;
    rules.check_settings(None, &configs)
}
