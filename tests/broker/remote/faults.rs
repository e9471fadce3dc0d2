//! A store that is slow, full, wrong or away costs only local space, and is told.

use thalweg_testkit::{ObjectStore, Server, StoreFault, scratch_dir};

use super::*;
use crate::records;

/// With situation 18.
#[test]
fn nothing_leaves_the_drive_while_uploads_fail_and_no_orphan_stays() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (mut node, site) = one_with(store.configure(options()).settings(&[NO_CUTS, "thalweg.remote.timeout.ms=3000"]));
    site.says("remote check", "the store passes");
    site.says("remote status", "(folder ");
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    for (round, (fault, told)) in [
        (StoreFault::Away, "the store fails"),
        (StoreFault::Full, "XMinioStorageFull"),
        (StoreFault::DropsWrites, "does not give it back"),
        (StoreFault::LosesAnswers, "the store fails"),
        (StoreFault::HangsOnce, ""),
    ]
    .into_iter()
    .enumerate()
    {
        store.set_fault(fault);
        fill(&site, "orders", 60 * round..60 * round + 60);
        if !told.is_empty() {
            eventually(|| {
                let status = site.try_run("remote status")?;
                status.lines().any(|line| line.contains("uploads:") && line.contains(told)).then_some(()).ok_or(status)
            });
            assert!(lookup(&site, "orders", EARLIEST_LOCAL).0 <= 60 * round as i64, "{fault:?}");
            store.set_fault(StoreFault::None);
        }
        await_local_start(&site, "orders", 60 * round as i64 + 35);
    }
    becomes(false, || site.run("remote status").contains('!'));
    assert!(node.metric("thalweg_remote_failed_requests_total{operation=\"put\"}") > 0);
    // A leader lists the store when it begins.
    node.restart();
    becomes(true, || node.metric("thalweg_remote_unnamed_objects") > 0);
    site.run("config set broker default thalweg.remote.unnamed.retention.ms=0");
    becomes(true, || stored(&store.root(), "objects").len() as u64 == node.metric("thalweg_remote_segments"));
    assert_eq!(site.read("orders", 0), values(0..300));
}

/// Situations 16 and 17.
#[test]
fn a_slow_or_lying_store_delays_only_its_own_partitions() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (mut node, site) = one_with(store.configure(options()).settings(&[NO_CUTS]));
    site.run(&format!("topic create first second {TIERED} -c retention.ms=-1"));
    site.run("topic create local");
    site.write("local", &numbers(0..1));
    for topic in ["first", "second"] {
        fill(&site, topic, 0..60);
        await_local_start(&site, topic, 35);
    }
    // After a crash, segments that have left the log since the last checkpoint are read from the drive again.
    node.stop();
    node.restart();
    let mut request = records::fetch("first");
    request.topics.extend(["second", "local"].map(|topic| records::fetch(topic).topics.remove(0)));
    let mut client = wire::Client::connect(&site.bootstrap);
    let mut fetch = |max_bytes| {
        let response = client.ask(12, &request.clone().with_max_bytes(max_bytes));
        let part = |at: usize| &response.responses[at].partitions[0];
        [0, 1, 2].map(|at| (part(at).error_code, part(at).records.as_ref().map_or(0, |it| it.len())))
    };
    store.set_fault(StoreFault::Away);
    let answers = fetch(1 << 20);
    assert!(matches!(answers, [(0, 0), (0, 0), (0, 1..)]), "{answers:?}");
    store.set_fault(StoreFault::ChangesReads);
    eventually(|| Some(fetch(1 << 20)).filter(|it| matches!(it, [(56, 0), _, (0, 1..)])).ok_or("no error".to_owned()));
    site.says("remote status", "differ from their checksum");
    // Each fetch waits for 10 ms.
    store.set_fault(StoreFault::Slow(Duration::from_millis(700)));
    eventually(|| Some(fetch(1 << 20)).filter(|it| it.iter().all(|(_, len)| *len > 0)).ok_or("not all".to_owned()));
    assert!(fetch(9000).iter().map(|(_, len)| len).sum::<usize>() <= 9000);
    assert_eq!(
        node.metric("thalweg_damaged_partitions{core=\"0\"}") + node.metric("thalweg_damaged_partitions{core=\"1\"}"),
        0
    );
}

#[test]
fn wrong_settings_are_refused_or_found_by_the_check() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let dir = scratch_dir();
    let without = options()
        .after_shell("unset AWS_ACCESS_KEY_ID AWS_PROFILE")
        .env("AWS_SHARED_CREDENTIALS_FILE", "/dev/null")
        .env("AWS_CONFIG_FILE", "/dev/null");
    std::fs::write(dir.path().join("keys"), "short").unwrap();
    for (options, reason) in [
        (without.clone(), "must name the remote store"),
        (
            without
                .property("thalweg.remote.url", "s3://bucket")
                .property("thalweg.remote.endpoint", "http://127.0.0.1:1"),
            "has no credentials",
        ),
        (in_dir(dir.path()).property("thalweg.remote.key.file", dir.path().join("keys").display()), "line 1 is no key"),
    ] {
        let error = Broker::try_start(options).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
    for (setting, reason) in [
        ("thalweg.remote.secret.access.key=wrong-secret", "SignatureDoesNotMatch"),
        ("thalweg.remote.url=s3://absent", "NoSuchBucket"),
    ] {
        let (node, site) = one_with(store.configure(options()).settings(&[setting]));
        site.refuses("remote check", reason);
        assert!(!node.log().contains("wrong-secret"));
    }
    let own = |node| vec![format!("thalweg.remote.url=file://{}/{node}", dir.path().display())];
    let cluster = Cluster::start_with::<2>(options().cores(1), own);
    Site::at(&cluster.bootstrap()).refuses("remote check", "cannot be relied on");
    one_with(crate::links::options()).1.refuses("backup list", "has no remote store");
}

#[test]
fn a_store_that_has_lost_everything_is_told_and_filled_again() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()));
    site.run("topic create orders -c retention.ms=-1");
    fill(&site, "orders", 0..6000);
    await_cut(&site);
    site.refuses("remote reset", "it is the one");
    let folder = stored(dir.path(), "cuts")[0].parent().unwrap().parent().unwrap().to_owned();
    std::fs::rename(folder, scratch_dir().path().join("gone")).unwrap();
    site.says("remote status", "thalweg remote reset");
    site.run("remote reset");
    site.run("backup create again");
    site.says("backup verify again", "verified");
}
