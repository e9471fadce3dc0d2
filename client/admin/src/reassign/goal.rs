//! The moves that reach an operator's goal.

use std::collections::{BTreeMap, BTreeSet};

use thalweg_client::Brokers;
use thalweg_client::metadata::Topic;
use thalweg_messages::admin::NodeState;

use super::planner::{Node, Planner};
use super::{Move, ongoing};
use crate::scope::{self, Scope};
use crate::sizes::Sizes;
use crate::{Error, Result, nodes};

/// Empty fields ask for nothing.
#[derive(Debug, Clone, Default)]
pub struct Goal {
    /// The partitions to place; by default, all.
    pub scopes: Vec<Scope>,
    /// The nodes that give up their replicas.
    pub from: Vec<i32>,
    /// The only nodes that may hold replicas.
    pub to: Vec<i32>,
    pub replication_factor: Option<u16>,
    /// The exact replicas of every partition; the first is the preferred leader.
    pub replicas: Vec<i32>,
    /// The exact replicas by topic and partition. These partitions are added to `scopes`.
    pub listed: BTreeMap<(String, i32), Vec<i32>>,
}

impl Goal {
    /// The partitions whose replicas would change. Changes nothing.
    pub async fn plan(&self, brokers: &mut impl Brokers) -> Result<Vec<Move>> {
        let mut scopes = self.scopes.clone();
        scopes.extend(self.listed.keys().map(|(topic, partition)| Scope::one(topic, *partition)));
        let all = brokers.topics().await?;
        let (mut planner, ongoing) = (self.planner(brokers, &all).await?, ongoing(brokers).await?);
        let (mut moves, mut moving) = (Vec::new(), Vec::new());
        for (name, info) in scope::select(&all, &scopes)? {
            let key = (name.to_owned(), info.index);
            let from = ongoing.get(&key).map_or(&info.replicas, |ongoing| &ongoing.to).clone();
            let to = match self.listed.get(&key).or(Some(&self.replicas).filter(|it| !it.is_empty())) {
                Some(replicas) => check_replicas(replicas, &planner).map(|()| replicas.clone()),
                None => self.place(&mut planner, &from),
            };
            let (topic, partition) = key;
            match to {
                Err(error) => return Err(Error::Placement { topic, partition, error: Box::new(error) }),
                Ok(to) if to == from => {}
                Ok(to) => {
                    moves.push(Move { topic, partition, from, to, size_bytes: None });
                    moving.push((name, info));
                }
            }
        }
        let sizes = Sizes::of_leaders(brokers, &moving).await?;
        moves.iter_mut().zip(moving).for_each(|(it, (topic, info))| it.size_bytes = sizes.on_leader(topic, info));
        Ok(moves)
    }

    async fn planner(&self, brokers: &mut impl Brokers, topics: &[Topic]) -> Result<Planner> {
        let ((_, all), states) = (nodes::all(brokers).await?, nodes::states(brokers).await?);
        let known: Vec<i32> = all.iter().map(|broker| broker.broker_id.0).collect();
        if let Some(&node) = self.from.iter().chain(&self.to).find(|id| !known.contains(id)) {
            return Err(Error::UnknownNode { node, known });
        }
        let nodes = all.iter().map(|broker| {
            let id = broker.broker_id.0;
            let keeps = !self.from.contains(&id) && (self.to.is_empty() || self.to.contains(&id));
            let is_active = states.get(&id).is_none_or(|state| *state == NodeState::Active);
            let partitions = topics.iter().flat_map(|topic| &topic.partitions);
            let replicas = partitions.filter(|partition| partition.replicas.contains(&id)).count();
            let rack = broker.rack.as_deref().map(str::to_owned);
            (id, Node { rack, replicas, keeps, receives: keeps && is_active && !broker.is_fenced })
        });
        Ok(Planner(nodes.collect()))
    }

    fn place(&self, planner: &mut Planner, current: &[i32]) -> Result<Vec<i32>> {
        let wanted = self.replication_factor.map_or(current.len(), usize::from);
        planner.place(current, wanted).ok_or_else(|| {
            let usable = planner.0.iter().filter(|(id, it)| it.receives || it.keeps && current.contains(id)).count();
            Error::TooFewNodes { wanted, usable }
        })
    }
}

fn check_replicas(replicas: &[i32], planner: &Planner) -> Result<()> {
    if let Some(&node) = replicas.iter().find(|id| !planner.0.contains_key(id)) {
        return Err(Error::UnknownNode { node, known: planner.0.keys().copied().collect() });
    }
    if replicas.is_empty() || replicas.iter().collect::<BTreeSet<_>>().len() < replicas.len() {
        return Err(Error::InvalidReplicas);
    }
    Ok(())
}
