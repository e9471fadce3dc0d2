//! The archived clusters of three nodes open whole, with their remote stores and links.

use std::io::ErrorKind;
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fs, thread};

use tempfile::TempDir;
use thalweg_testkit::{Broker, Cluster, Release, scratch_dir};

use super::{
    archives, assert_backup_restores, assert_replays, assert_transacts, await_newest_level, options, released_versions,
    replay, store, unpack,
};

const STOPPED: &str = "stopped.tar.gz";
const KILLED: &str = "killed.tar.gz";

/// The port that a test binds while it uses an archive's addresses. No node listens on it.
const CLAIM_PORT: u16 = 19_096;
const CLAIM_INTERVAL: Duration = Duration::from_millis(50);

/// An archive's nodes, which are not started yet.
struct ArchivedCluster {
    cluster: Cluster,
    transcript: String,
    /// Has the remote store and the link's source.
    unpacked: TempDir,
    /// The last field, so that the nodes end before another test takes their addresses.
    _claim: TcpListener,
}

impl ArchivedCluster {
    fn unpack(version: &str, archive: &str) -> Self {
        let unpacked = scratch_dir();
        unpack(&folder(version).join(archive), unpacked.path());

        let peers = fs::read_to_string(folder(version).join("peers.txt")).unwrap();
        let peers: Vec<String> = peers.trim().split(',').map(str::to_owned).collect();
        let claim = claim_host_of(&peers[0]);

        let cluster = Cluster::prepare_at(peers, options(store(unpacked.path()).as_deref()));
        for (id, node) in (1..).zip(&cluster.nodes) {
            move_data(&unpacked.path().join(format!("node-{id}")), node);
        }

        Self { cluster, transcript: transcript(version), unpacked, _claim: claim }
    }

    /// Starts the source of the cluster's link, if its release had links.
    fn start_source(&self) -> Option<Broker> {
        let archived = self.unpacked.path().join("source");
        if !archived.exists() {
            return None;
        }

        let mut source = Broker::prepare(options(None));
        move_data(&archived, &source);
        source.restart();
        Some(source)
    }

    /// Whether the nodes can tell that their files are a copy, as they can from 0.4.0 on.
    fn detects_copies(&self) -> bool {
        self.cluster.get(1).data_dir().join("thalweg/place").exists()
    }
}

fn folder(version: &str) -> PathBuf {
    archives().join(version).join("cluster")
}

fn transcript(version: &str) -> String {
    fs::read_to_string(folder(version).join("reads.txt")).unwrap()
}

fn move_data(archived: &Path, node: &Broker) {
    fs::rename(archived.join("data-0"), node.data_dir()).unwrap();
}

/// Waits until no other test, in any process, runs the cluster that has this peer address.
///
/// Nodes find each other only at the addresses in their metadata, so these cannot be chosen freely like all others.
/// Each release's cluster has loopback addresses of its own.
fn claim_host_of(peer: &str) -> TcpListener {
    let (host, _) = peer.rsplit_once(':').unwrap();
    loop {
        match TcpListener::bind((host, CLAIM_PORT)) {
            Ok(claim) => return claim,
            Err(error) => assert_eq!(error.kind(), ErrorKind::AddrInUse, "{host}: {error}"),
        }
        thread::sleep(CLAIM_INTERVAL);
    }
}

/// The clusters mostly wait, so all releases run at once. A failure names its release as the thread.
fn for_each_release(test: impl Fn(&str) + Sync) {
    let versions = released_versions();
    thread::scope(|scope| {
        for version in &versions {
            thread::Builder::new().name(format!("release {version}")).spawn_scoped(scope, || test(version)).unwrap();
        }
    });
}

fn start(nodes: &mut [Broker]) {
    nodes.iter_mut().for_each(Broker::spawn);
    for node in nodes {
        node.await_ready().unwrap_or_else(|error| panic!("{error}"));
    }
}

/// The link copies further records from its source's new address, and its promotion fences that source.
fn assert_link_goes_on(standby: &Broker, source: &Broker) {
    let current = Release::current();
    current.ok(standby, &format!("thalweg link alter east --from {}", source.bootstrap()));
    current.ok(source, "seq 11 20 | thalweg produce clicks");
    assert_eq!(current.ok(standby, "thalweg consume clicks -n 20"), current.ok(standby, "seq 20"));

    current.ok(standby, "thalweg link promote east");
    current.ok(standby, "thalweg produce clicks accepted");
    let refusal = current.refusal(source, "thalweg produce clicks refused --timeout 2");
    assert!(refusal.contains("the topic is fenced"), "{refusal}");
}

fn opens_whole(version: &str, archive: &str) {
    let current = Release::current();
    let mut archived = ArchivedCluster::unpack(version, archive);

    start(&mut archived.cluster.nodes);
    archived.cluster.nodes.iter().for_each(await_newest_level);
    for id in 1..=3 {
        current.with_sole_leader(&archived.cluster, id, |leader| assert_replays(leader, &archived.transcript));
    }

    // The second start reads the checkpoints that this checkout has made from the release's.
    archived.cluster.nodes.iter_mut().for_each(Broker::stop);
    start(&mut archived.cluster.nodes);
    current.with_sole_leader(&archived.cluster, 1, |leader| {
        assert_replays(leader, &archived.transcript);
        assert_transacts(leader);
    });

    if store(archived.unpacked.path()).is_some() {
        assert_backup_restores(archived.cluster.get(1));
    }
    if let Some(source) = archived.start_source() {
        assert_link_goes_on(archived.cluster.get(1), &source);
    }

    for node in &mut archived.cluster.nodes {
        node.stop();
        current.ok(node, "thalweg log verify data-0");
    }
}

#[test]
fn the_archive_of_a_stopped_cluster_opens_whole() {
    for_each_release(|version| opens_whole(version, STOPPED));
}

#[test]
fn the_archive_of_a_killed_cluster_opens_whole() {
    for_each_release(|version| opens_whole(version, KILLED));
}

#[test]
fn an_archive_opens_without_one_node_which_catches_up_later() {
    for_each_release(|version| {
        let current = Release::current();
        let mut archived = ArchivedCluster::unpack(version, KILLED);

        // A copy votes only after all its peers have checked its age, so such a cluster loses the node after its start.
        if archived.detects_copies() {
            start(&mut archived.cluster.nodes);
            current.await_ok(archived.cluster.get(1), "thalweg cluster health");
            archived.cluster.nodes.iter_mut().for_each(Broker::kill9);
        }

        start(&mut archived.cluster.nodes[..2]);
        let present = archived.cluster.get(1);
        assert_replays(present, &archived.transcript);

        current.ok(present, "seq 100 | sed 's/.*/&:missed/' | thalweg produce plain -K :");
        current.ok(present, "thalweg consume plain -g readers -n 50");
        let with_missed_writes = replay(present, &archived.transcript);
        assert_ne!(with_missed_writes, archived.transcript);

        archived.cluster.node(3).restart();
        archived.cluster.nodes.iter().for_each(await_newest_level);
        current.with_sole_leader(&archived.cluster, 3, |leader| assert_replays(leader, &with_missed_writes));
    });
}

#[test]
fn an_empty_node_restores_an_archived_cluster_from_its_newest_cut() {
    for_each_release(|version| {
        let unpacked = scratch_dir();
        unpack(&folder(version).join(KILLED), unpacked.path());
        let Some(store) = store(unpacked.path()) else { return };

        // The store's only backup lacks the last records, so only the cut satisfies the transcript.
        let restored = Broker::start(options(Some(&store)));
        Release::current().ok(&restored, "thalweg cluster restore");
        assert_replays(&restored, &transcript(version));
    });
}
