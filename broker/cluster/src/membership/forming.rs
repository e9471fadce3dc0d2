//! Cluster formation: decides what a blank node does, from the bootstrap servers' responses. Sans-IO.
//!
//! A blank node joins an existing cluster if it finds one. A new cluster forms only when **every** bootstrap server
//! responds, is blank and lists the same servers. The node with the lowest id then founds it, and the others find it at
//! their next poll. A wiped founder therefore cannot form a second cluster: it either finds the first or waits.

use std::collections::BTreeMap;

use crate::identity::{ClusterIdentity, Founder};
use crate::requests::members::Hello;

/// The next action of a blank node.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Decision {
    /// Poll again later. Holds the reason, for the log.
    Wait(String),
    /// Found a cluster with these nodes.
    Found(Vec<Founder>),
    /// This node is a founder of the existing cluster.
    Sit(ClusterIdentity),
    /// Send a join request to `via`.
    Join { cluster: ClusterIdentity, via: String },
    /// A configuration error that waiting cannot fix.
    Refuse(String),
}

impl Hello {
    fn founder(&self) -> Founder {
        Founder { node_id: self.node_id, directory_id: self.directory_id, address: self.address.clone() }
    }
}

/// Decides for the blank node `me`. `answers` maps each bootstrap server's address to its response, if any.
pub fn decide(me: &Hello, answers: &BTreeMap<String, Option<Hello>>) -> Decision {
    let answered: Vec<(&String, &Hello)> =
        answers.iter().filter_map(|(address, answer)| Some((address, answer.as_ref()?))).collect();
    if let Some(problem) = same_id(me, &answered) {
        return Decision::Refuse(problem);
    }
    if let Some(decision) = met_cluster(me, &answered) {
        return decision;
    }
    let silent: Vec<&str> =
        answers.iter().filter(|(_, answer)| answer.is_none()).map(|(address, _)| address.as_str()).collect();
    if !silent.is_empty() {
        return Decision::Wait(format!("no response from {}", silent.join(", ")));
    }
    if let Some((address, other)) = answered.iter().find(|(_, other)| other.bootstrap != me.bootstrap) {
        return Decision::Wait(format!(
            "{address} lists {} as controller.quorum.bootstrap.servers, this node {}: they must be the same",
            other.bootstrap.join(","),
            me.bootstrap.join(",")
        ));
    }
    let mut founders: Vec<Founder> = answered.iter().map(|(_, answer)| answer.founder()).collect();
    founders.sort_by_key(|founder| founder.node_id);
    match founders.first() {
        Some(first) if first.directory_id == me.directory_id => Decision::Found(founders),
        Some(first) => Decision::Wait(format!("waiting for node {} to found the cluster", first.node_id)),
        None => Decision::Wait("no bootstrap server is listed".to_owned()),
    }
}

/// Detects duplicate node ids, which would break Raft's guarantees.
fn same_id(me: &Hello, answered: &[(&String, &Hello)]) -> Option<String> {
    for (at, (address, one)) in answered.iter().enumerate() {
        if one.node_id == me.node_id && one.directory_id != me.directory_id {
            return Some(format!("{address} is node {} already; give this node another node.id", me.node_id));
        }
        let twin = answered.iter().skip(at + 1).find(|(_, other)| other.node_id == one.node_id);
        if let Some((other, twin)) = twin {
            return Some(if twin.directory_id == one.directory_id {
                format!("{address} and {other} are the same node; list it once in controller.quorum.bootstrap.servers")
            } else {
                format!("{address} and {other} both have node.id {}; each needs its own", one.node_id)
            });
        }
    }
    None
}

/// Decides for an existing cluster. Picks the highest generation, because some nodes may have missed a recovery.
fn met_cluster(me: &Hello, answered: &[(&String, &Hello)]) -> Option<Decision> {
    let clusters = answered.iter().filter_map(|(address, answer)| Some((*address, answer.cluster.as_ref()?)));
    let newest = clusters.clone().reduce(|best, one| if one.1.generation > best.1.generation { one } else { best });
    let (via, cluster) = newest?;
    if let Some((other, another)) = clusters.clone().find(|(_, other)| other.id != cluster.id) {
        return Some(Decision::Refuse(format!(
            "{via} belongs to cluster {} and {other} to {}; list the servers of one cluster",
            cluster.id, another.id
        )));
    }
    let cluster = ClusterIdentity { joined_at: 0, ..cluster.clone() };
    // Founder status holds only in the first generation.
    Some(if cluster.generation.is_first() && cluster.founders.contains(&me.founder()) {
        Decision::Sit(cluster)
    } else {
        Decision::Join { cluster, via: via.clone() }
    })
}

#[cfg(test)]
mod tests {
    use thalweg_model::metadata::Generation;
    use uuid::Uuid;

    use super::*;

    fn hello(node_id: i32) -> Hello {
        Hello {
            node_id,
            directory_id: Uuid::from_u128(0x1000 + node_id as u128),
            address: address(node_id),
            bootstrap: (1..=3).map(address).collect(),
            cluster: None,
        }
    }

    fn address(node_id: i32) -> String {
        format!("10.0.0.{node_id}:9094")
    }

    fn answers(of: &[Hello]) -> BTreeMap<String, Option<Hello>> {
        let mut answers: BTreeMap<_, _> = (1..=3).map(|node| (address(node), None)).collect();
        answers.extend(of.iter().map(|one| (one.address.clone(), Some(one.clone()))));
        answers
    }

    fn formed() -> ClusterIdentity {
        ClusterIdentity::founded("c".into(), (1..=3).map(|node| hello(node).founder()).collect())
    }

    #[test]
    fn only_the_lowest_founds_and_only_when_all_are_blank_and_there() {
        let all: Vec<Hello> = (1..=3).map(hello).collect();
        let Decision::Found(founders) = decide(&hello(1), &answers(&all)) else { panic!("the lowest founds") };
        assert_eq!(founders, formed().founders);
        for other in [2, 3] {
            assert!(matches!(decide(&hello(other), &answers(&all)), Decision::Wait(why) if why.contains("node 1")));
        }
        for missing in 0..3 {
            let mut some = all.clone();
            some.remove(missing);
            for node in 1..=3 {
                assert!(
                    matches!(decide(&hello(node), &answers(&some)), Decision::Wait(why) if why.contains("no response"))
                );
            }
        }
    }

    #[test]
    fn a_founder_takes_its_seat_and_a_wiped_one_must_join() {
        let told = Hello { cluster: Some(formed()), ..hello(1) };
        assert_eq!(decide(&hello(2), &answers(std::slice::from_ref(&told))), Decision::Sit(formed()));
        let wiped = Hello { directory_id: Uuid::from_u128(7), ..hello(2) };
        let joined = Decision::Join { cluster: formed(), via: address(1) };
        assert_eq!(decide(&wiped, &answers(&[told.clone(), hello(3)])), joined);
        assert_eq!(decide(&hello(4), &answers(&[told])), joined);
    }

    #[test]
    fn a_blank_node_joins_where_the_metadata_went_on() {
        let old = Hello { cluster: Some(formed()), ..hello(2) };
        let recovered = ClusterIdentity { generation: Generation { date: 0, number: 1, node: 3 }, ..formed() };
        let kept = Hello { cluster: Some(recovered.clone()), ..hello(3) };
        let joined = Decision::Join { cluster: recovered, via: address(3) };
        assert_eq!(decide(&hello(1), &answers(&[old, kept])), joined, "also a founder that never took its seat");
    }

    #[test]
    fn a_wiped_founder_founds_nothing_while_anybody_remembers_or_is_silent() {
        let wiped = Hello { directory_id: Uuid::from_u128(7), ..hello(1) };
        assert!(matches!(decide(&wiped, &answers(&[wiped.clone(), hello(2)])), Decision::Wait(_)));
        let remembers = Hello { cluster: Some(formed()), ..hello(3) };
        assert!(matches!(decide(&wiped, &answers(&[wiped.clone(), hello(2), remembers])), Decision::Join { .. }));
    }

    #[test]
    fn what_no_waiting_mends_is_refused_with_the_reason() {
        let twin = Hello { directory_id: Uuid::from_u128(9), ..hello(2) };
        let refused = |me: &Hello, of: &[Hello]| match decide(me, &answers(of)) {
            Decision::Refuse(why) => why,
            other => panic!("{other:?}"),
        };
        assert!(refused(&hello(2), &[Hello { address: address(1), ..twin.clone() }]).contains("another node.id"));
        assert!(refused(&hello(1), &[hello(2), Hello { address: address(3), ..twin }]).contains("both have node.id 2"));
        let same = Hello { address: address(3), ..hello(2) };
        assert!(refused(&hello(1), &[hello(2), same]).contains("list it once"));
        let other = ClusterIdentity { id: "d".into(), ..formed() };
        let (one, two) = (Hello { cluster: Some(formed()), ..hello(1) }, Hello { cluster: Some(other), ..hello(2) });
        assert!(refused(&hello(3), &[one, two]).contains("one cluster"));
    }

    #[test]
    fn different_lists_found_nothing() {
        let mut all: Vec<Hello> = (1..=3).map(hello).collect();
        if let Some(last) = all.last_mut() {
            last.bootstrap.pop();
        }
        assert!(matches!(decide(&hello(1), &answers(&all)), Decision::Wait(why) if why.contains("must be the same")));
    }
}
