//! A space on the operator's topics, whose budget holds at every node, and one on a linked topic, which the link carries.

use thalweg_messages::space::Space;
use thalweg_model::metadata::{ClusterImage, Command, SpaceChange};
use thalweg_replica::replication::ReplicaHost as _;
use thalweg_service::cluster::Cluster as _;
use uuid::Uuid;

use super::STORM_STEPS_MAX;
use crate::links::operator::world::tell;
use crate::links::sites::Sites;
use crate::links::{EAST, TOPICS, WEST};
use crate::model::Verdict;

const LINKED: &str = "linked";
const BUDGETED: &str = "budgeted";
const BUDGET: u64 = 2;

fn set(sites: &mut Sites, site: usize, space: Space) -> Verdict {
    change(sites, site, SpaceChange::Set { space: Box::new(space) })
}

pub(super) fn delete(sites: &mut Sites, site: usize) -> Verdict {
    change(sites, site, SpaceChange::Delete { name: LINKED.to_owned() })
}

fn change(sites: &mut Sites, site: usize, change: SpaceChange) -> Verdict {
    sites.operate(site, move |site| {
        let change = change.clone();
        async move { site.submit(vec![Command::ChangeSpace { change }]).await }
    })
}

/// Creations race for the last partition of a budget, while controllers change.
pub(super) fn bound_the_operator(sites: &mut Sites) -> Verdict {
    set(sites, EAST, Space { max_partitions: Some(BUDGET), ..Space::named(BUDGETED) })?;
    let used = |image: &ClusterImage| image.spaces.named(BUDGETED).map_or(0, |info| info.partitions as u64);

    let mut number = 0;
    let mut create = |sites: &Sites| {
        number += 1;
        let name = format!("{BUDGETED}.{number}");
        let id = Uuid::from_u64_pair(2, number);
        let configs = crate::operator::Cleanup::Never.configs(1000);
        tell(
            &sites.runs[EAST],
            Command::CreateTopic { name, id, internal: false, assignments: vec![vec![0, 1, 2]], configs },
        );
    };
    for _ in 0..4 {
        (0..2).for_each(|_| create(sites));
        sites.storm(STORM_STEPS_MAX / 2)?;
        check_budgets(sites)?;
    }
    sites.until("the budget is not used", |sites| {
        create(sites);
        used(&sites.runs[EAST].model.image()) >= BUDGET
    })?;
    sites.calm_rounds(20)?;
    check_budgets(sites)
}

fn check_budgets(sites: &Sites) -> Verdict {
    for image in sites.runs[EAST].cores().map(|core| core.metadata()) {
        let Some(info) = image.spaces.named(BUDGETED) else { continue };
        let partitions: usize = image.topics_in(&info.space).map(|topic| topic.partitions.len()).sum();
        if partitions != info.partitions || partitions as u64 > BUDGET {
            return Err(format!(
                "a space with a budget of {BUDGET} has {partitions} partitions, and counts {}",
                info.partitions
            ));
        }
    }
    Ok(())
}

/// The owner tells the versions of the linked topic's space apart.
pub(super) fn define(sites: &mut Sites, site: usize, owner: &str) -> Verdict {
    let space =
        Space { prefix: TOPICS[0].to_owned(), owner: owner.to_owned(), is_protected: true, ..Space::named(LINKED) };
    set(sites, site, space)
}

pub(super) fn await_copy(sites: &mut Sites, site: usize, owner: &str) -> Verdict {
    sites.storm(STORM_STEPS_MAX)?;
    sites.until(&format!("the link does not carry the {owner} version of a space"), |sites| {
        sites.runs[site].model.image().spaces.named(LINKED).is_some_and(|info| info.space.owner == owner)
    })?;
    match sites.runs[WEST].model.image().spaces.named(BUDGETED) {
        Some(_) => Err("the link has carried a space without a mirror".to_owned()),
        None => Ok(()),
    }
}

/// The protection holds at both sites, whichever node leads.
pub(super) fn try_deletions(sites: &mut Sites) -> Verdict {
    let id_at = |sites: &Sites, site: usize| sites.runs[site].model.image().topic(TOPICS[0]).map(|topic| topic.id);
    let before = [EAST, WEST].map(|site| id_at(sites, site));
    for is_stormy in [true, true, false] {
        for (run, id) in sites.runs.iter().zip(before) {
            tell(run, Command::DeleteTopic { id: id.unwrap() });
        }
        if is_stormy { sites.storm(STORM_STEPS_MAX) } else { sites.calm_rounds(20) }?;
        sites.calm_rounds(20)?;
        if [EAST, WEST].map(|site| id_at(sites, site)) != before {
            return Err("a protected topic is deleted".to_owned());
        }
    }
    check_budgets(sites)
}
