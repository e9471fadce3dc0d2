//! Names what no restore brings back, or what a setting has kept out of the cut. Neither needs consent. Sans-IO.

use thalweg_model::config::Config;

use crate::point::{Point, SavedTopic};

/// A remark names this many topics or links.
const NAMES_MAX: usize = 20;

pub(super) fn of(point: &Point, is_cluster: bool, config: &Config) -> Vec<String> {
    let mut remarks = of_records(point, config);
    if point.has_rival {
        remarks.push("two copies of the cluster wrote cuts at that time, and this one may be from either".to_owned());
    }
    if point.topics.iter().flat_map(|topic| &topic.partitions).any(|partition| !partition.open.is_empty()) {
        remarks.push("the transactions that were open at the cut are aborted".to_owned());
    }
    if is_cluster {
        let never_saved = "transactional ids apart from their last commits, producers' sequences, delegation tokens, links, the audit log and the nodes' own settings";
        remarks.push(format!("left out: {never_saved}"));
    }

    let Some(surroundings) = &point.surroundings else {
        let unknown =
            "share groups' offsets, and the settings that topics inherited from their nodes, such as retention";
        remarks.push(format!("left out, because the cut is in the format of release 0.3.0: {unknown}"));
        return remarks;
    };
    let groups = surroundings.share_groups.keys().collect();
    remarks.extend(naming("share groups whose acknowledgements after their start offsets are left out", groups));
    if is_cluster {
        remarks.extend(naming("links that must be created again", surroundings.links.iter().collect()));
        for (name, nodes) in &surroundings.passwords {
            remarks.push(format!("a password that must be set again: `{name}`, of the old nodes {nodes:?}"));
        }
    }
    remarks
}

/// The topics whose settings keep records out of the cut.
pub(in crate::lead) fn of_records(point: &Point, config: &Config) -> Vec<String> {
    let names_of = |fits: &dyn Fn(&SavedTopic) -> bool| {
        point.topics.iter().filter(|topic| fits(topic)).map(|topic| &topic.name).collect()
    };
    let unsaved = names_of(&|topic| {
        let config = config.topic_config(&topic.configs);
        !config.backup_enable && !config.remote_storage_enable
    });
    let partial = names_of(&|topic| topic.is_partial);

    let mut remarks = Vec::new();
    remarks.extend(naming("topics without their records, because of thalweg.backup.enable=false", unsaved));
    remarks.extend(naming("topics with only the records that tiering had uploaded", partial));
    remarks
}

pub(super) fn naming(subject: &str, names: Vec<&String>) -> Option<String> {
    let shown: Vec<_> = names.iter().take(NAMES_MAX).map(|name| format!("`{name}`")).collect();
    match names.len() {
        0 => None,
        1..=NAMES_MAX => Some(format!("{subject}: {}", shown.join(", "))),
        count => Some(format!("{subject}: {} and {} more", shown.join(", "), count - NAMES_MAX)),
    }
}
