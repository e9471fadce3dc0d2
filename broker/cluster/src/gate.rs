//! The gate before cluster level 6, the oldest that this release serves at (ADR 0019). Sans-IO.
//!
//! A node whose metadata is below that level runs only the controller's group, until its leader has raised the level.
//! The node writes only formats that its previous release reads, so it can return to that release.
//!
//! **Invariant:** no other code compares a level below 6, except the replay of the controller's log.

use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use thalweg_model::metadata::{ClusterLevel, Command, KnownLevels, features};
use thalweg_protocol::NodeId;

/// Below the gate, a node waits this long after its start to hear of all other nodes.
const REPORTS_TIME_MAX: Duration = Duration::from_secs(5);

/// A refused node counts as running for this long. It calls every few seconds.
const OLD_PEER_SILENCE_MIN: Duration = Duration::from_secs(30);

/// Whether a node with metadata at this level may open its partitions.
pub(crate) fn is_open(level: ClusterLevel) -> bool {
    level >= ClusterLevel::OLDEST_SERVED
}

/// Whether these commands may be proposed. A log below the gate gets only those that lead through it.
pub(crate) fn admits(level: ClusterLevel, commands: &[Command]) -> bool {
    let leads_through = |command: &Command| {
        matches!(command, Command::RaiseLevel { .. } | Command::SetFeatures { .. } | Command::GoOnAlone { .. })
    };
    is_open(level) || commands.iter().all(leads_through)
}

/// The reason for which node `me` refuses a peer that has no level beyond the gate.
pub(crate) fn refuse_old_release(me: NodeId, peer: NodeId, known: KnownLevels) -> Option<String> {
    if is_open(known.newest) {
        return None;
    }
    Some(format!(
        "node {peer} runs a release before 0.4.0, which forms no cluster with the release of node {me}: stop all \
         nodes, install the release of node {me} on each, and start them. Until the cluster level has risen, \
         a node can return to its previous release"
    ))
}

/// The line for the operator of a node that waits at the gate. `None` if it is new, and has no metadata to upgrade.
pub(crate) fn upgrade_advice(level: ClusterLevel) -> Option<String> {
    if level == ClusterLevel::FIRST {
        return None;
    }
    Some(format!(
        "the metadata is at cluster level {level}, and this release serves from level {} on: waiting for a majority \
         of the controller's voters to raise it, which they do once no older release runs. To upgrade, stop all \
         nodes, install this release on each, and start them",
        ClusterLevel::OLDEST_SERVED
    ))
}

/// The level to which the controller's leader raises the cluster now, if any.
///
/// `reports` has the levels of each node, or `None` for a node that is down. Such a node holds back every level beyond
/// the gate, because it may return with 0.4.0. It does not hold back the gate: an older release is refused anyway.
///
/// A refused node looks like one that is down. It holds back the gate while it runs, because its replicas may still
/// acknowledge records, and the upgraded nodes would continue those partitions without them.
pub(crate) fn next_level(
    current: ClusterLevel,
    reports: &[Option<KnownLevels>],
    waited: Duration,
    old_peer: Option<NodeId>,
) -> Option<ClusterLevel> {
    // A new cluster has no records that such a node could hold.
    let is_held_back = old_peer.is_some() && current != ClusterLevel::FIRST;

    let level = if reports.iter().all(Option::is_some) {
        reports.iter().flatten().map(|known| known.newest).min()?
    } else if waited < REPORTS_TIME_MAX || is_held_back {
        return None;
    } else {
        ClusterLevel::OLDEST_SERVED
    };

    let suits_all = reports.iter().flatten().all(|known| known.contains(level));
    (level > current && suits_all).then_some(level)
}

/// The commands that raise a cluster from `current` to `level`.
pub(crate) fn commands_to_raise(current: ClusterLevel, level: ClusterLevel) -> Vec<Command> {
    let mut commands = Vec::new();
    // In an existing cluster, only operators raise feature levels. They come first, so that no crash skips them.
    if current == ClusterLevel::FIRST {
        commands.push(Command::SetFeatures { levels: features::of_new_cluster() });
    }
    commands.push(Command::RaiseLevel { level });
    commands
}

/// The last member that was heard with an old release, or with an unknown one. It looks dead to this node, but may lead the metadata or partitions.
#[derive(Default)]
pub struct OldPeer(Mutex<Option<(NodeId, Instant)>>);

impl OldPeer {
    pub(crate) fn note_handshake(&self, peer: NodeId, known: KnownLevels, now: Instant) {
        if !is_open(known.newest) {
            self.note_failed_handshake(peer, now);
        }
    }

    /// The member runs, and may have an old release. A change of TLS between the nodes hides which.
    pub(crate) fn note_failed_handshake(&self, peer: NodeId, now: Instant) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some((peer, now));
    }

    /// A member that runs an old release now.
    pub(crate) fn running(&self, now: Instant) -> Option<NodeId> {
        let (peer, heard_at) = (*self.0.lock().unwrap_or_else(PoisonError::into_inner))?;
        (now.duration_since(heard_at) < OLD_PEER_SILENCE_MIN).then_some(peer)
    }

    /// Checks that a recovery of metadata at `level` would not split a cluster that runs an old release.
    pub(crate) fn check_recovery(&self, level: ClusterLevel, now: Instant) -> Result<(), String> {
        match self.running(now) {
            Some(peer) if !is_open(level) => Err(format!(
                "node {peer} is not lost, but may run a release before 0.4.0: stop all nodes, install this release on \
                 each, and start them"
            )),
            _ => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use thalweg_model::metadata::Generation;

    use super::*;

    const DOWN: Option<KnownLevels> = None;
    const AT_ONCE: Duration = Duration::ZERO;

    const fn up_to(newest: u16) -> KnownLevels {
        KnownLevels { oldest: ClusterLevel::FIRST, newest: ClusterLevel(newest) }
    }

    fn next(current: u16, reports: &[Option<KnownLevels>], waited: Duration) -> Option<u16> {
        next_level(ClusterLevel(current), reports, waited, None).map(|level| level.0)
    }

    #[test]
    fn an_old_cluster_passes_the_gate_without_its_absent_nodes() {
        let ours = Some(up_to(7));
        for level in 2..=5 {
            assert_eq!(next(level, &[ours, ours, DOWN], AT_ONCE), None, "it may run an old release");
            assert_eq!(next(level, &[ours, ours, DOWN], REPORTS_TIME_MAX), Some(6));
            assert_eq!(next(level, &[ours, Some(up_to(6)), ours], AT_ONCE), Some(6));
            assert_eq!(next(level, &[ours, ours, ours], AT_ONCE), Some(7));
            assert_eq!(next(level, &[ours], AT_ONCE), Some(7));
        }
    }

    #[test]
    fn a_running_node_of_an_old_release_holds_back_the_gate() {
        let ours = Some(up_to(7));
        let after_a_refusal = |reports: &[_]| next_level(ClusterLevel(5), reports, Duration::MAX, Some(NodeId(3)));

        assert_eq!(after_a_refusal(&[ours, DOWN, DOWN]), None);
        assert_eq!(after_a_refusal(&[ours, ours, DOWN]), None);
        assert_eq!(after_a_refusal(&[ours, ours, ours]), Some(ClusterLevel(7)), "it was upgraded meanwhile");

        let of_new_cluster = next_level(ClusterLevel::FIRST, &[ours, ours, DOWN], Duration::MAX, Some(NodeId(3)));
        assert_eq!(of_new_cluster, Some(ClusterLevel(6)));
    }

    #[test]
    fn a_level_beyond_the_gate_needs_every_node() {
        let ours = Some(up_to(7));
        assert_eq!(next(6, &[ours, ours, DOWN], Duration::MAX), None);
        assert_eq!(next(6, &[ours, ours, Some(up_to(6))], Duration::MAX), None);
        assert_eq!(next(6, &[ours, ours, ours], AT_ONCE), Some(7));
        assert_eq!(next(7, &[ours, ours, DOWN], Duration::MAX), None);
        assert_eq!(next(7, &[ours, ours, ours], Duration::MAX), None);
    }

    #[test]
    fn a_new_cluster_is_founded_at_the_newest_level_of_all_its_founders() {
        let ours = Some(up_to(7));
        assert_eq!(next(1, &[ours, ours, ours], AT_ONCE), Some(7));
        assert_eq!(next(1, &[ours, ours, Some(up_to(6))], AT_ONCE), Some(6));
        assert_eq!(next(1, &[ours, ours, DOWN], AT_ONCE), None);
        assert_eq!(next(1, &[ours, ours, DOWN], REPORTS_TIME_MAX), Some(6), "a dead founder stops nothing");
    }

    #[test]
    fn no_level_is_chosen_that_a_live_node_lacks() {
        let later = Some(KnownLevels { oldest: ClusterLevel(7), newest: ClusterLevel(8) });
        assert_eq!(next(5, &[Some(up_to(7)), later, DOWN], Duration::MAX), None);
        assert_eq!(next(5, &[Some(up_to(6)), later], Duration::MAX), None);
    }

    #[test]
    fn only_a_new_cluster_gets_the_newest_features() {
        let level = ClusterLevel(7);
        let raise = Command::RaiseLevel { level };
        let features = Command::SetFeatures { levels: features::of_new_cluster() };
        assert_eq!(commands_to_raise(ClusterLevel::FIRST, level), [features, raise.clone()]);
        assert_eq!(commands_to_raise(ClusterLevel(3), level), [raise]);
    }

    #[test]
    fn a_log_below_the_gate_takes_only_a_raise_and_a_recovery() {
        let generation = Generation { date: 0, number: 1, node: 1 };
        let recovery = Command::GoOnAlone { generation, voted: Vec::new(), agreed_group: Some(0) };
        let other = Command::SetNodeFull { node_id: 1, is_full: true };

        for level in (1..=5).map(ClusterLevel) {
            assert!(admits(level, &commands_to_raise(level, ClusterLevel(6))));
            assert!(admits(level, std::slice::from_ref(&recovery)));
            assert!(!admits(level, &[recovery.clone(), other.clone()]));
        }
        assert!(admits(ClusterLevel(6), &[other]));
    }

    #[test]
    fn an_old_release_is_refused_with_the_steps() {
        let refusal = |newest| refuse_old_release(NodeId(1), NodeId(2), up_to(newest));
        for newest in 1..=5 {
            assert!(refusal(newest).is_some_and(|why| why.starts_with("node 2 ") && why.contains("stop all nodes")));
        }
        assert_eq!([refusal(6), refusal(7)], [None, None]);

        assert!(upgrade_advice(ClusterLevel(3)).is_some_and(|line| line.contains("stop all nodes")));
        assert_eq!(upgrade_advice(ClusterLevel::FIRST), None);
    }

    #[test]
    fn old_metadata_is_not_recovered_while_an_old_release_runs() {
        let old_peer = OldPeer::default();
        let now = Instant::now();
        old_peer.note_handshake(NodeId(3), up_to(6), now);
        assert_eq!(old_peer.check_recovery(ClusterLevel(5), now), Ok(()));

        old_peer.note_handshake(NodeId(2), up_to(5), now);
        assert!(old_peer.check_recovery(ClusterLevel(5), now).is_err_and(|why| why.starts_with("node 2 is not lost")));
        assert_eq!(old_peer.check_recovery(ClusterLevel(5), now + OLD_PEER_SILENCE_MIN), Ok(()));
        assert_eq!(old_peer.check_recovery(ClusterLevel(6), now), Ok(()), "that node has missed the raise");
    }
}
