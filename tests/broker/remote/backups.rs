//! Backups, and the return of one topic.

use thalweg_testkit::{ObjectStore, Server, scratch_dir};

use super::*;
use crate::links::pace;
use crate::links::site::{send, transact};

#[test]
fn a_backup_outlasts_retention_and_the_deletion_of_its_topic() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()));
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    fill(&site, "orders", 0..100);
    // Retention deletes whole remote segments. These records must not share one with the transaction's recent record.
    await_local_start(&site, "orders", 75);
    let uploaded = lookup(&site, "orders", EARLIEST_LOCAL).0;
    let open = site.transactional("open");
    transact(&open, &["orders"], "open at the cut", None).unwrap();
    fill(&site, "orders", 100..110);
    site.commit("readers", "orders", 42);
    // Its records are from 1970.
    site.run("topic alter orders --set thalweg.retention.paused=true --set retention.ms=100000");
    site.says("backup create monday", "created the backup monday");
    rdkafka::producer::Producer::commit_transaction(&open, PATIENCE).unwrap();
    site.refuses("backup create monday", "exists");
    site.refuses("backup create ../other", "letters");
    site.refuses("topic restore orders", "--as NAME");
    site.refuses("topic restore nothing", "has a topic `nothing`");
    site.run("topic delete orders");
    (0..5).for_each(|_| await_cut(&site));
    site.says("backup verify monday", "verified");

    assert!(
        site.run("topic restore orders --dry-run").contains("would restore")
            && !site.run("topic list").contains("orders")
    );
    let said = site.run("topic restore orders");
    assert!(said.contains("in the backup `monday`") && said.contains("are aborted"), "{said}");
    site.run("backup delete monday");
    (0..5).for_each(|_| await_cut(&site));
    assert_eq!((site.read("orders", 0), site.committed("readers", "orders")), (values(0..110), Some(42)));
    assert_eq!(send(&site.producer(&[]), "orders", 0, "goes on").unwrap(), 112);
    node.kill9();
    node.restart();
    assert_eq!(site.read("orders", 0).len(), 111);
    site.says("remote status", "retention is paused for 1 topic");
    site.says("remote resume-retention", "1 topic");
    becomes(true, || lookup(&site, "orders", EARLIEST).0 >= uploaded);
    site.says("audit", "topic.restore");
}

#[test]
fn verification_finds_a_changed_byte_and_a_missing_object() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..9));
    site.run("backup create one");
    let [object] = stored(dir.path(), "objects").try_into().unwrap();
    let mut bytes = std::fs::read(&object).unwrap();
    bytes[70] ^= 1;
    std::fs::write(&object, bytes).unwrap();
    site.says("backup verify one --quick", "verified");
    site.refuses("backup verify one", "orders-0, offsets 0 to 9");
    site.refuses(&format!("log dump {}", object.display()), "damaged");
    std::fs::remove_file(object).unwrap();
    site.refuses("backup verify one --quick", "the store has no object");
}

#[test]
fn a_schedule_keeps_its_newest_backups() {
    let dir = scratch_dir();
    let (_node, site) =
        one_with(in_dir(dir.path()).settings(&["thalweg.backup.interval.ms=1", "thalweg.backup.keep=2"]));
    site.run("backup create mine");
    let first =
        site.says("backup list", "scheduled-").lines().find(|line| line.contains("scheduled-")).unwrap().to_owned();
    becomes((false, true, 2), || {
        let list = site.run("backup list");
        (list.contains(&first), list.contains("mine"), list.matches("scheduled-").count())
    });
}

#[test]
fn a_schedule_keeps_its_last_whole_backup() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&["thalweg.backup.keep=1"]));
    let is_listed = |name: &str| site.run("backup list").contains(name);
    site.run("config set broker default thalweg.backup.interval.ms=86400000");
    let whole = last_scheduled(&site);

    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    fill(&site, "orders", 0..100);
    await_local_start(&site, "orders", 60);
    let away = scratch_dir();
    let objects = stored(dir.path(), "objects");
    let hidden = |object: &Path| away.path().join(object.file_name().unwrap());
    objects.iter().for_each(|object| drop(std::fs::rename(object, hidden(object))));

    site.run("config set broker default thalweg.backup.interval.ms=1");
    site.says("remote status --json", "is not whole: orders-0");
    let flawed = last_scheduled(&site);
    becomes(false, || is_listed(&flawed));
    assert!(is_listed(&whole));

    site.run("config set broker default thalweg.backup.interval.ms=86400000");
    node.restart();
    site.says("remote status --json", "is not whole: orders-0");

    objects.iter().for_each(|object| drop(std::fs::rename(hidden(object), object)));
    site.run("config set broker default thalweg.backup.interval.ms=1");
    becomes(false, || is_listed(&whole));
}

#[test]
fn quiet_partitions_share_their_objects() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    let (_node, site) = one_with(store.configure(options()).settings(&[NO_CUTS]));
    site.run("topic create wide -p 200");
    let producer = site.producer(&[]);
    for round in 0..5 {
        let sent = (0..200)
            .map(|index| producer.send(FutureRecord::<(), _>::to("wide").partition(index).payload("x"), PATIENCE));
        assert!(futures::executor::block_on(futures::future::join_all(sent)).iter().all(Result::is_ok));
        site.run(&format!("backup create b{round}"));
        assert_eq!(store.take_count("PUT"), 1);
    }
    site.run("topic restore wide --backup b4 --as copy");
    assert_eq!(site.read("copy", 199), ["x"; 5]);
}

#[test]
fn objects_are_encrypted_and_the_key_is_rotated() {
    let (dir, keys) = (scratch_dir(), scratch_dir());
    let (file, [old, new]) = (keys.path().join("keys"), ["a", "b"].map(|digit| digit.repeat(64)));
    std::fs::write(&file, &old).unwrap();
    let (_node, site) = one_with(in_dir(dir.path()).property("thalweg.remote.key.file", file.display()));
    site.run(&format!("topic create confidential {TIERED} -c retention.ms=-1"));
    fill(&site, "confidential", 0..60);
    // A cut's pieces are replaced by remote segments, so only a segment keeps the old key in use.
    await_local_start(&site, "confidential", 35);
    let first = site.run("backup create before");
    std::fs::write(&file, format!("{new}\n{old}\n")).unwrap();
    becomes(true, || site.try_run("remote check").is_ok_and(|said| said.contains(',')));
    fill(&site, "confidential", 60..120);
    let second = site.run("backup create after");
    let count = |said: &str| said.split("needs the keys").nth(1).unwrap().split(',').count();
    assert_eq!((count(&first), count(&second)), (1, 2));
    await_local_start(&site, "confidential", 95);
    assert_eq!(site.read("confidential", 0), values(0..120));
    let found =
        std::process::Command::new("grep").args(["-rlaE", r"confidential|\.{20}"]).arg(dir.path()).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&found.stdout), "");
    site.run("config set broker default thalweg.remote.upload.interval.ms=3600000");
    let dump = format!("log dump --records {}", stored(dir.path(), "objects")[0].parent().unwrap().display());
    // The last round may still be deleting objects.
    becomes(true, || site.try_run(&dump).is_err_and(|said| said.contains("--key-file")));
    site.says(&format!("{dump} --key-file {}", file.display()), "59....");
    one_with(in_dir(dir.path())).1.refuses("cluster restore", "thalweg.remote.key.file lacks");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_backlog_is_uploaded_at_its_pace_beside_a_producer() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).cores(1).settings(&[NO_CUTS, pace::SLOWEST]));
    pace::assert_paced(&site, &site, |topic| _ = site.run(&format!("backup create {topic}")));
}
