//! The rows of docs/operations/failures.md as operators see them: client errors, `cluster health`, metrics and the log.

use std::fs;
use std::thread;
use std::time::{Duration, Instant};

use serde_json::{Value, json};
use thalweg_testkit::{Cluster, FailingDrive, Options, SmallDisk, have};

use crate::support::{await_health, thalweg};

const PATIENCE: Duration = Duration::from_secs(30);
/// `EX_SOFTWARE`: a process that cannot go on.
const FATAL: i32 = 70;

fn await_that(what: &str, mut is_so: impl FnMut() -> bool) {
    let until = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < until, "{what}");
        thread::sleep(Duration::from_millis(50));
    }
}

fn lines(text: &str) -> Vec<&str> {
    let mut lines: Vec<&str> = text.lines().collect();
    lines.sort_unstable();
    lines
}

#[test]
fn the_replicas_of_a_host_that_stays_away_are_built_anew() {
    let settings = ["thalweg.balance.down.ms=3000", "thalweg.balance.interval.ms=300"].map(str::to_owned);
    let mut nodes = Cluster::start_with::<4>(Options::default().cores(1), |_| settings.to_vec());
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "kept", "-p", "4", "--replication-factor", "3"]).ok();
    run(&["produce", "kept", "before"]).ok();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    let under_replicated = |nodes: &Cluster| {
        (1..=3).map(|node| nodes.get(node).metric("thalweg_under_replicated_partitions")).sum::<u64>()
    };

    nodes.node(4).kill9();
    await_health(&bootstrap, |report| {
        report["nodes_down"] == json!([4]) && report["under_replicated"].as_array().unwrap().len() == 3
    });
    await_that("the metric does not tell", || under_replicated(&nodes) == 3);
    run(&["produce", "kept", "without it"]).ok();

    let replicas = || -> Vec<Value> {
        let topic = run(&["topic", "describe", "kept", "--json"]).json();
        let partitions = topic["topics"][0]["partitions"].as_array().unwrap();
        partitions.iter().flat_map(|partition| partition["replicas"].as_array().unwrap().clone()).collect()
    };
    await_that("its replicas are not made anew", || !replicas().contains(&json!(4)));
    let rebuilt = await_health(&bootstrap, |report| report["under_replicated"] == json!([]));
    assert_eq!((&rebuilt["nodes_down"], &rebuilt["healthy"]), (&json!([4]), &json!(false)));
    await_that("the metric does not fall", || under_replicated(&nodes) == 0);
    let log: String = (1..=3).map(|node| nodes.get(node).log()).collect();
    assert_eq!(log.lines().filter(|line| line.contains("balancing") && line.contains("reason=\"down\"")).count(), 3);
    assert_eq!(lines(&run(&["consume", "kept", "-e"]).ok()), ["before", "without it"]);

    run(&["node", "decommission", "4"]).ok();
    run(&["node", "forget", "4"]).ok();
    await_health(&bootstrap, |report| report["healthy"] == json!(true) && report["nodes"] == json!(3));
}

#[test]
fn partitions_that_refuse_writes_are_named() {
    let mut nodes = Cluster::start_with::<3>(Options::default().cores(1), |_| vec!["min.insync.replicas=3".to_owned()]);
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "strict", "--replication-factor", "3"]).ok();
    run(&["topic", "create", "lenient", "--replication-factor", "3", "--config", "min.insync.replicas=2"]).ok();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    let await_metrics = |nodes: &Cluster, up: usize, wanted: u64| {
        for name in ["thalweg_refusing_partitions", "thalweg_under_min_isr_partitions"] {
            await_that(name, || (1..=up).map(|node| nodes.get(node).metric(name)).sum::<u64>() == wanted);
        }
    };

    nodes.node(3).kill9();
    let reason = "2 replica(s) in sync cannot satisfy min.insync.replicas";
    await_health(&bootstrap, |report| {
        report["refusing_writes"] == json!([{"topic": "strict", "partition": 0, "reason": reason}])
    });
    let line = format!("refusing writes   1 (strict-0): {reason}");
    await_that("the text does not tell", || run(&["cluster", "health"]).text().contains(&line));
    await_metrics(&nodes, 2, 1);
    run(&["produce", "lenient", "taken"]).ok();
    let refused = run(&["produce", "strict", "refused", "--timeout", "2"]);
    assert_eq!(refused.code, Some(1), "{refused}");

    nodes.node(3).restart();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    await_metrics(&nodes, 3, 0);
    run(&["produce", "strict", "taken"]).ok();
    assert_eq!(lines(&run(&["consume", "strict", "-e"]).ok()), ["taken"]);
}

#[test]
fn a_node_ends_when_a_write_or_sync_fails_and_goes_on_with_its_data() {
    if !have("failing-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let own = [format!("log.dirs={}", drive.path().join("data").display()), "thalweg.wal.file.bytes=8388608".into()];
    let mut nodes =
        Cluster::start_with::<3>(Options::default().cores(1), |node| if node == 1 { own.to_vec() } else { Vec::new() });
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    run(&["topic", "create", "kept", "-p", "3", "--replication-factor", "3"]).ok();
    run(&["produce", "kept", "before"]).ok();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));

    drive.fail();
    run(&["produce", "kept", "meanwhile"]).ok();
    await_that("it goes on", || nodes.node(1).exit_code().is_some());
    assert_eq!(nodes.node(1).exit_code(), Some(FATAL));
    let log = nodes.get(1).log();
    let last: Vec<&str> = log.lines().rev().take(3).collect();
    assert!(last[0].contains("fatal: "), "{last:?}");
    assert!(last.iter().any(|line| line.contains(drive.path().to_str().unwrap())), "{last:?}");
    await_health(&bootstrap, |report| {
        report["nodes_down"] == json!([1]) && report["without_leader"] == json!([]) && !report["controller"].is_null()
    });
    await_that("the metric does not tell", || {
        (2..=3).map(|node| nodes.get(node).metric("thalweg_under_replicated_partitions")).sum::<u64>() == 3
    });

    drive.mend();
    nodes.node(1).restart();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    assert_eq!(lines(&run(&["consume", "kept", "-e"]).ok()), ["before", "meanwhile"]);
}

#[test]
fn a_node_starts_itself_anew_without_a_drive_that_dies_under_it() {
    if !have("failing-drive", FailingDrive::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let drive = FailingDrive::mount(dir.path());
    let log_dirs = format!("log.dirs={},{}", dir.path().join("data").display(), drive.path().join("data").display());
    // The second core has its write-ahead log on the drive.
    let own = [log_dirs, "thalweg.cores=2".into(), "thalweg.wal.file.bytes=8388608".into()];
    let mut nodes =
        Cluster::start_with::<3>(Options::default().cores(1), |node| if node == 1 { own.to_vec() } else { Vec::new() });
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let write = |value| ["0", "1"].map(|partition| run(&["produce", "kept", "--partition", partition, value]).ok());
    run(&["topic", "create", "kept", "-p", "2", "--replication-factor", "3"]).ok();
    write("before");
    await_health(&bootstrap, |report| report["healthy"] == json!(true));

    drive.fail();
    write("meanwhile");
    await_that("the log does not tell", || nodes.get(1).log().contains("this drive is dead: restarting without it"));
    await_that("it does not serve again", || nodes.get(1).log().matches("serving clients").count() == 2);
    await_health(&bootstrap, |report| {
        report["nodes_with_dead_drives"] == json!([1]) && report["under_replicated"] == json!([])
    });
    await_that("the metric does not tell", || nodes.get(1).metric("thalweg_dead_drives") == 1);
    assert_eq!(nodes.node(1).exit_code(), None);
    assert_eq!(lines(&run(&["consume", "kept", "-e"]).ok()), ["before", "before", "meanwhile", "meanwhile"]);
}

#[test]
fn a_vote_lost_with_the_only_drive_is_named_until_it_is_back() {
    const TRIES_MAX: usize = 30;
    let mut nodes = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let lost_votes = |nodes: &Cluster| nodes.get(1).metric("thalweg_metadata_lost_votes");
    await_that("the cluster has no level", || nodes.get(1).log().contains("the cluster is at level"));
    // The vote returns as soon as the node has caught up, so it must die right after it has joined.
    let is_caught = (0..TRIES_MAX).any(|_| {
        nodes.node(3).kill9();
        fs::remove_dir_all(nodes.get(3).data_dir()).unwrap();
        nodes.node(3).spawn();
        let identity = nodes.get(3).data_dir().join("meta.properties");
        let has_joined = |_| {
            std::thread::sleep(std::time::Duration::from_millis(1));
            fs::read_to_string(&identity).is_ok_and(|text| text.contains("thalweg.joined.at"))
        };
        assert!((0..60_000).any(has_joined), "{}", nodes.get(3).log_tail());
        nodes.node(3).kill9();
        let report = await_health(&bootstrap, |report| report["nodes_down"] == json!([3]));
        let text = run(&["cluster", "health"]).text();
        report["nodes_owed_votes"] == json!([3])
            && text.contains("without their votes on the metadata: 3")
            && lost_votes(&nodes) == 1
    });
    assert!(is_caught, "nothing tells of the lost vote");

    nodes.node(3).restart();
    await_health(&bootstrap, |report| report["healthy"] == json!(true));
    await_that("the metric does not fall", || lost_votes(&nodes) == 0);
    assert!(
        (1..=2).any(|node| nodes.get(node).log().contains("the controller's members changed node=3 standing=Voter"))
    );
    nodes.node(2).kill9();
    run(&["topic", "create", "decided-with-its-vote", "-r", "1"]).ok();
}

#[test]
fn full_and_dead_drives_damage_and_lost_majorities_are_named() {
    if !have("drive-reports", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let [first, second] = ["first", "second"].map(|name| dir.path().join(name));
    fs::create_dir(&second).unwrap();
    let drive = SmallDisk::mount(&second, "size=64m");
    let own = format!("log.dirs={},{}", first.display(), second.join("data").display());
    let scrub = "thalweg.scrub.interval.ms=1000".to_owned();
    let settings = [scrub, own];
    let mut nodes = Cluster::start_with::<3>(Options::default().cores(1), |node| {
        settings[..if node == 1 { 2 } else { 1 }].to_vec()
    });
    let bootstrap = nodes.bootstrap();
    let run = |arguments: &[&str]| thalweg(&bootstrap, arguments);
    let names = |nodes: &Cluster, field: &str, metric: &str, node: usize| {
        await_health(&bootstrap, |report| report[field] == json!([node]) && report["healthy"] == json!(false));
        await_that(&format!("{metric} does not tell"), || nodes.get(node).metric(metric) == 1);
    };
    let await_healthy = || drop(await_health(&bootstrap, |report| report["healthy"] == json!(true)));
    run(&["topic", "create", "kept", "-p", "4", "--replication-factor", "3"]).ok();
    run(&["topic", "create", "single", "--replication-factor", "1"]).ok();
    await_healthy();

    let filler = second.join("filler");
    fs::write(&filler, vec![0; 62 << 20]).unwrap();
    names(&nodes, "nodes_full", "thalweg_disk_full", 1);
    assert!(run(&["cluster", "health"]).text().contains("without room: 1"));
    run(&["produce", "kept", "without room"]).ok();
    fs::remove_file(&filler).unwrap();
    await_healthy();

    nodes.node(1).stop();
    drive.remount("remount,ro");
    nodes.node(1).restart();
    names(&nodes, "nodes_with_dead_drives", "thalweg_dead_drives", 1);
    assert!(run(&["cluster", "health"]).text().contains("with dead drives: 1"));
    assert!(nodes.get(1).log().contains("this drive is dead"));
    run(&["produce", "kept", "without a drive"]).ok();
    nodes.node(1).stop();
    drive.remount("remount,rw");
    nodes.node(1).restart();
    await_healthy();
    assert_eq!(lines(&run(&["consume", "kept", "-e"]).ok()), ["without a drive", "without room"]);

    let topic = run(&["topic", "describe", "single", "--json"]).json();
    let owner = usize::try_from(topic["topics"][0]["partitions"][0]["leader"].as_u64().unwrap()).unwrap();
    run(&["produce", "single", &"x".repeat(100_000)]).ok();
    nodes.node(owner).stop();
    let log_dirs = [first, second.join("data"), nodes.get(2).data_dir(), nodes.get(3).data_dir()];
    let files = log_dirs.map(|dir| dir.join("single-0/00000000000000000000.log"));
    let file = files.iter().find(|file| file.exists()).unwrap();
    let mut bytes = fs::read(file).unwrap();
    bytes[50_000] ^= 1;
    fs::write(file, bytes).unwrap();
    nodes.node(owner).restart();
    names(&nodes, "nodes_with_damage", "thalweg_damaged_partitions", owner);
    assert!(run(&["cluster", "health"]).text().contains(&format!("with damaged replicas: {owner}")));
    await_that("the log does not tell", || nodes.get(owner).log().contains(file.to_str().unwrap()));

    nodes.node(owner).kill9();
    await_health(&bootstrap, |report| report["without_leader"] == json!(["single-0"]));
    for node in (1..=3).filter(|node| *node != owner) {
        await_that("the metric does not tell", || nodes.get(node).metric("thalweg_leaderless_partitions") == 1);
    }
}

#[test]
fn a_report_that_lacks_a_coordinator_or_a_partition_is_no_success() {
    let settings = [
        "offsets.topic.num.partitions=3",
        "offsets.topic.replication.factor=1",
        "transaction.state.log.num.partitions=3",
        "transaction.state.log.replication.factor=1",
    ];
    let mut nodes = Cluster::start::<3>(Options::default().cores(1).settings(&settings));
    let bootstrap = nodes.get(1).bootstrap().to_owned();
    let run = |line: &str| thalweg(&bootstrap, &line.split(' ').collect::<Vec<_>>());
    run("topic create orders -p 3 -r 1").ok();
    // Each of these has a coordinator of its own.
    let groups = ["a", "b", "c"];
    for group in groups {
        run(&format!("group reset-offsets {group} --topic orders --to-earliest --execute --timeout 30")).ok();
    }
    assert!(run("txn describe unknown --timeout 30").failed().contains("txn list"));
    run("group lag").ok();

    nodes.node(3).kill9();
    let at_once = run("group list --timeout 2");
    assert!(at_once.failed().contains("groups may be missing"));
    assert_eq!(at_once.text().matches("Empty").count(), 2, "the other coordinators' groups are shown");

    assert!(run("txn list --timeout 2").failed().contains("transactions may be missing"));

    await_health(&bootstrap, |report| report["nodes_down"] == json!([3]));
    await_that("the list is whole", || run("group list").stderr.contains("groups may be missing"));
    assert!(run("group lag --json").text().contains("\"incomplete\""));
    assert!(run("txn list").failed().contains("transactions may be missing"));
    assert!(run("drive list").failed().contains("node 3 is down"));

    let lags = groups.map(|group| run(&format!("group lag {group}")));
    let partial = lags.iter().filter(|lag| lag.failed().contains("is unknown") && lag.text().contains("at least 0"));
    let offline = lags.iter().filter(|lag| lag.failed().contains("groups may be missing"));
    assert_eq!((partial.count(), offline.count()), (2, 1));

    let documents = groups.map(|group| run(&format!("group lag {group} --json")).text().to_owned());
    assert_eq!(documents.iter().filter(|document| document.contains("\"incomplete\"")).count(), 2);
}
