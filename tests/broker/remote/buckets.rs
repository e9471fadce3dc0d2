//! Stores as people have them: locked, basic, far away, or of another cloud.

use thalweg_testkit::{ObjectStore, Server, StoreFault, scratch_dir};

use super::*;

const UPLOAD_RATE: &str = "remote.log.manager.copy.max.bytes.per.second";

#[test]
fn a_bucket_may_demand_checksums_or_lack_them_and_bulk_deletion() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    store.set_fault(StoreFault::Basic);
    let settings = ["thalweg.remote.sse.kms.key.id=test", "thalweg.remote.storage.class=REDUCED_REDUNDANCY"];
    let (_node, site) = one_with(store.configure(options()).settings(&settings));
    site.says("remote check", "the store passes");
    await_cut(&site);
    let cut = stored(&store.root(), "cuts").remove(0);
    becomes(false, || cut.exists());

    store.set_fault(StoreFault::NeedsChecksums);
    site.run("topic create orders -c retention.ms=-1");
    fill(&site, "orders", 0..10);
    site.run("backup create first");
    site.says("backup verify first", "verified");

    for head in store.take_heads("PUT") {
        assert!(head.contains("x-amz-server-side-encryption-aws-kms-key-id: test"), "{head}");
        let has_class = head.contains("x-amz-storage-class: REDUCED_REDUNDANCY");
        assert_eq!(has_class, head.contains("/objects/") || head.contains("/checks/"), "{head}");
    }
}

#[test]
fn a_node_signs_with_the_default_profile_and_follows_its_file() {
    let Some(store) = ObjectStore::start(Server::Rclone) else { return };
    let dir = scratch_dir();
    let file = dir.path().join("credentials");
    let other = "aws_access_key_id = OTHER\naws_secret_access_key = other\n";
    std::fs::write(&file, format!("# owner=platform\n[admin]\n{other}[default]\n{}", ObjectStore::profile())).unwrap();

    let options = store.configure_without_credentials(options()).env("AWS_REGION", "eu-north-1");
    let (_node, site) = one_with(options.property("thalweg.remote.credentials.file", file.display()));
    site.says("remote check", "the store passes");
    for head in store.take_heads("PUT") {
        assert!(head.contains("/eu-north-1/s3/") && !head.contains("OTHER"), "{head}");
    }

    std::fs::write(&file, format!("[default]\n{other}")).unwrap();
    becomes(true, || store.take_heads("").iter().any(|head| head.contains("Credential=OTHER")));
}

#[test]
fn a_restore_needs_no_rights_to_a_third_clusters_folder() {
    const THIRD: &str = "00000000000000ff";
    let Some(store) = ObjectStore::start(Server::Rclone) else { return };
    std::fs::create_dir_all(store.root().join(THIRD)).unwrap();
    std::fs::write(store.root().join(THIRD).join("cluster"), "third").unwrap();
    store.set_fault(StoreFault::Forbids(THIRD));

    let options = store.configure(options()).settings(&[NO_CUTS]);
    let (mut old_node, old) = one_with(options.clone());
    old.run("topic create orders");
    old.write("orders", &numbers(0..3));
    old.run("backup create last");
    old_node.kill9();

    let (_node, site) = one_with(options);
    site.says("remote clusters", "(access denied)");
    site.run("cluster restore");
    assert_eq!(site.read("orders", 0), numbers(0..3));
}

#[test]
fn settings_that_no_store_can_follow_are_refused() {
    let options = options().env("NO_PROXY", "127.0.0.1").settings(&[
        "thalweg.remote.endpoint=http://127.0.0.1:1",
        "thalweg.remote.access.key.id=name",
        "thalweg.remote.secret.access.key=c2VjcmV0",
    ]);
    for (url, setting, reason) in [
        ("s3://bucket", "thalweg.remote.storage.class=GLACIER", "can be read at once"),
        ("az://container", "thalweg.remote.storage.class=Archive", "can be read at once"),
        ("az://container", "thalweg.remote.sse.kms.key.id=key", "needs an s3:// store"),
        ("s3://bucket", "thalweg.remote.endpoint=http://127.0.0.1:port", "endpoint is malformed"),
    ] {
        let options = options.clone().property("thalweg.remote.url", url).settings(&[setting]);
        let error = Broker::try_start(options).err().unwrap().to_string();
        assert!(error.contains(reason), "{error}");
    }
}

#[test]
fn no_wait_outlasts_the_upload_limit() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).property(UPLOAD_RATE, 1).settings(&[NO_CUTS]));
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    fill(&site, "orders", 0..100);
    // The first object takes hours to pay for.
    becomes(1, || stored(dir.path(), "objects").len());
    site.says("remote check", "the store passes");
    assert_eq!(stored(dir.path(), "objects").len(), 1);

    site.run(&format!("config set broker default {UPLOAD_RATE}=1000000000"));
    await_local_start(&site, "orders", 75);
}

/// Each full object takes longer than the timeout, even alone.
#[test]
#[ignore = "long form: .ci/full remote"]
fn a_backlog_crosses_a_narrow_link_without_a_repeated_upload() {
    let Some(store) = ObjectStore::start(Server::Minio) else { return };
    store.set_fault(StoreFault::Narrow { bytes_per_second: 1 << 20 });
    let settings = [NO_CUTS, "thalweg.remote.memory.bytes=134217728", "thalweg.remote.timeout.ms=6000"];
    let (node, site) = one_with(store.configure(options()).settings(&settings));
    site.run("topic create orders -c retention.ms=-1");
    fill(&site, "orders", 0..30_000);

    site.run("config set broker default thalweg.remote.upload.interval.ms=500");
    for count in 1..=4 {
        becomes(true, || stored(&store.root(), "objects").len() >= count);
    }
    await_cut(&site);
    assert_eq!(node.metric("thalweg_remote_failed_requests_total{operation=\"put\"}"), 0);
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_cluster_is_restored_from_azure() {
    restores_from(Server::Azurite, "Cool");
}

#[test]
#[ignore = "long form: .ci/full remote"]
fn a_cluster_is_restored_through_googles_interface() {
    restores_from(Server::RcloneAsGoogle, "NEARLINE");
}

fn restores_from(server: Server, class: &str) {
    let Some(store) = ObjectStore::start(server) else { return };
    let options = store.configure(options()).property("thalweg.remote.storage.class", class);
    let (mut node, site) = one_with(options.clone());
    site.says("remote check", "the store passes");
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    fill(&site, "orders", 0..100);
    await_local_start(&site, "orders", 75);
    site.run("backup create first");
    site.says("backup verify first", "verified");
    node.kill9();

    let (_node, site) = one_with(options);
    site.run("cluster restore");
    assert_eq!(site.read("orders", 0), values(0..100));
}

/// The steps of docs/operations/buckets.md.
#[test]
#[ignore = "long form: .ci/full remote"]
fn a_copy_of_the_store_takes_its_place() {
    let dir = scratch_dir();
    let old = dir.path().join("old");
    let copy = dir.path().join("copy");
    let (mut node, site) = one_with(in_dir(&old));
    site.run(&format!("topic create orders {TIERED} -c retention.ms=-1"));
    fill(&site, "orders", 0..100);
    await_local_start(&site, "orders", 75);
    site.run("backup create before");

    node.kill9();
    assert!(std::process::Command::new("cp").arg("-r").args([&old, &copy]).status().unwrap().success());
    std::fs::remove_dir_all(&old).unwrap();
    std::os::unix::fs::symlink(&copy, &old).unwrap();
    node.restart();

    await_cut(&site);
    site.says("backup verify before", "verified");
    assert_eq!(site.read("orders", 0), values(0..100));
    becomes(false, || site.run("remote status").contains('!'));
}
