//! The choice of a restore's cut, what a restore brings back, and jobs beside each other.

use rdkafka::Message as _;
use rdkafka::consumer::{BaseConsumer, Consumer as _};
use serde_json::Value;
use thalweg_testkit::requests::share_member::{self, Ack, Member};
use thalweg_testkit::scratch_dir;

use super::*;

const CUTS_FOR_A_DAY: &str = "thalweg.remote.cut.retention.ms=86400000";

fn json(site: &Site, line: &str) -> Value {
    serde_json::from_str(&site.run(&format!("{line} --json"))).unwrap()
}

fn id_of(site: &Site, topic: &str) -> String {
    json(site, &format!("topic describe {topic}"))["topics"][0]["id"].as_str().unwrap().to_owned()
}

#[test]
fn a_deleted_topic_is_told_from_its_successor() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[CUTS_FOR_A_DAY]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..10));
    let deleted_id = id_of(&site, "orders");
    await_cut(&site);
    site.run("topic delete orders");
    let deleted_ms = std::time::UNIX_EPOCH.elapsed().unwrap().as_millis();
    await_cut(&site);
    site.run("topic create orders");
    site.write("orders", &numbers(10..11));
    (0..3).for_each(|_| await_cut(&site));

    site.refuses("topic restore orders --as rescued", &format!("--id {deleted_id} (offsets: 10,"));
    site.refuses("topic restore orders --as rescued --at -2h", "or earlier");
    site.run(&format!("topic restore orders --as by-id --id {deleted_id}"));
    site.run(&format!("topic restore orders --as by-time --at {deleted_ms}"));
    assert_eq!(site.read("by-id", 0), numbers(0..10));
    assert_eq!(site.read("by-time", 0), numbers(0..10));
    assert!(u128::from(json(&site, "remote cuts")[0]["taken_ms"].as_u64().unwrap()) < deleted_ms);

    // The operator has chosen this topic, so its name is enough from then on.
    site.run("topic delete orders");
    site.run(&format!("topic restore orders --id {deleted_id}"));
    site.write("orders", &numbers(10..12));
    await_cut(&site);
    let said = site.run("topic restore orders --as __again");
    assert!(said.contains(&format!("--id {deleted_id}")), "{said}");
    assert_eq!(site.read("__again", 0), numbers(0..12));
}

#[test]
fn running_consumers_continue_at_the_restored_offsets() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..3));
    site.commit("audit", "orders", 1);
    site.commit("billing", "orders", 2);
    site.commit("search", "orders", 3);
    site.run("backup create last");

    let join = |group, protocol, topics: &[&str]| {
        let settings = [
            ("group.id", group),
            ("group.protocol", protocol),
            ("auto.offset.reset", "latest"),
            ("enable.auto.commit", "false"),
            ("topic.metadata.refresh.interval.ms", "500"),
        ];
        let member: BaseConsumer = site.config(&settings).create().unwrap();
        member.subscribe(topics).unwrap();
        becomes(1, || {
            let _ = member.poll(Duration::from_millis(100));
            member.assignment().unwrap().count()
        });
        member
    };
    let [audit, billing, _search] = [
        join("audit", "classic", &["orders", "awaited"]),
        join("billing", "consumer", &["orders", "awaited"]),
        join("search", "consumer", &["^orders(-.*)?"]),
    ];

    site.run("topic restore orders --as again");
    assert_eq!(["audit", "billing"].map(|group| site.committed(group, "again")), [Some(1), Some(2)]);
    assert_eq!(site.committed("search", "again"), Some(3));

    site.run("topic restore orders --as awaited");
    let first_offsets = [audit, billing].map(|member| {
        eventually(|| match member.poll(Duration::from_millis(100)) {
            Some(Ok(message)) if message.topic() == "awaited" => Ok(message.offset()),
            other => Err(format!("{other:?}")),
        })
    });
    assert_eq!(first_offsets, [1, 2]);
}

#[test]
fn a_restore_stops_at_an_unreadable_cut() {
    let dir = scratch_dir();
    let (mut old_node, old) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    old.run("topic create orders");
    old.write("orders", &numbers(0..3));
    old.run("backup create first");
    old.write("orders", &numbers(3..6));
    old.run("backup create second");
    old_node.kill9();
    for file in stored(dir.path(), "cuts").into_iter().chain(stored(dir.path(), "backups").into_iter().max()) {
        std::fs::write(file, "damaged").unwrap();
    }

    let (_node, site) = one_with(in_dir(dir.path()));
    let refusal = site.try_run("cluster restore").unwrap_err();
    assert!(refusal.contains("later cuts cannot be read") && refusal.contains("`--at "), "{refusal}");
    site.run("cluster restore --accept removed-records");
    assert_eq!(site.read("orders", 0), numbers(0..3));
}

#[test]
fn a_lagging_replica_of_the_store_gives_its_newest_whole_cut_and_is_only_read() {
    let replica = scratch_dir();
    let (mut old_node, old) = one_with(in_dir(replica.path()).settings(&[NO_CUTS]));
    old.run("topic create orders");
    old.write("orders", &numbers(0..3));
    old.run("backup create replicated");
    let replicated = stored(replica.path(), "objects");
    old.write("orders", &numbers(3..6));
    old.run("backup create on-its-way");
    old_node.kill9();
    for object in stored(replica.path(), "objects").iter().filter(|object| !replicated.contains(object)) {
        std::fs::remove_file(object).unwrap();
    }
    let files = || std::process::Command::new("find").arg(replica.path()).arg("-ls").output().unwrap().stdout;
    let files_before = files();

    let own = scratch_dir();
    let source_url = format!("file://{}", replica.path().display());
    let (mut node, site) = one_with(in_dir(own.path()).property("thalweg.remote.source.url", source_url));
    site.refuses("cluster restore --backup on-its-way", "orders-0, offsets 3 to 6: the store has no object");
    for consent in ["--accept-loss", "--backup on-its-way --accept removed-records"] {
        let plan = json(&site, &format!("cluster restore {consent} --dry-run"));
        assert_eq!(plan["losses"][0]["subject"], "orders-0, offsets 3 to 6", "{plan}");
    }
    let refusal = site.try_run("cluster restore").unwrap_err();
    assert!(refusal.contains("`--accept removed-records,unprotected-records`"), "{refusal}");
    let (_, offered) = refusal.split_once("`--at ").unwrap();
    let restore = format!("cluster restore --at {}", offered.split('`').next().unwrap());
    site.refuses(&restore, "`--accept unprotected-records`");
    let said = site.run(&format!("{restore} --accept unprotected-records"));
    assert!(said.contains("the source is read-only"), "{said}");

    site.write("orders", &numbers(3..4));
    node.restart();
    assert_eq!(site.read("orders", 0), numbers(0..4));
    site.says("backup create afterwards", "created");
    let plan = site.says("topic restore orders --as copy --dry-run", "would restore");
    assert!(!plan.contains("unprotected-records"), "{plan}");
    await_cut(&site);
    becomes(Value::Array(Vec::new()), || json(&site, "remote status")["nodes"][0]["problems"].clone());
    assert!(files() == files_before, "the source has changed");
}

/// Connects a member of the share group `workers`, and returns the first offset that it gets of `tasks`.
fn first_task(site: &Site) -> (Member, i64) {
    let topic = uuid::Uuid::from_bytes(thalweg_protocol::parse_uuid(&id_of(site, "tasks")).unwrap());
    share_member::create_group(&site.bootstrap, "workers", "tasks");
    eventually(|| {
        let mut member = Member::connect(&site.bootstrap, "workers", 1, (topic, 1)).unwrap();
        let fetched = member.fetch(100, 500, &[]).map_err(|lost| format!("{lost:?}"))?;
        Ok((member, fetched.delivered.first().ok_or("no record")?.offset))
    })
}

#[test]
fn share_groups_and_inherited_retention_return() {
    let dir = scratch_dir();
    let options = || in_dir(dir.path()).settings(&[NO_CUTS, "share.coordinator.state.topic.num.partitions=2"]);
    let (mut old_node, old) = one_with(options().property("log.retention.hours", -1));
    old.run("topic create tasks");
    old.run("topic create scratch -c thalweg.backup.enable=false");
    fill(&old, "tasks", 0..10);
    let (mut member, _) = first_task(&old);
    member.acknowledge(&[Ack { partition: 0, first: 0, last: 3, types: vec![Ack::ACCEPT] }]).unwrap();
    old.says("backup create last", "created");
    old_node.kill9();

    let (_node, site) = one_with(options());
    let plan = site.run("cluster restore --dry-run");
    for remark in
        ["the default of retention.ms was -1", "`workers`", "=false: `scratch`", "left out: transactional ids"]
    {
        assert!(plan.contains(remark), "{plan}");
    }
    site.run("cluster restore");
    assert_eq!(first_task(&site).1, 4);
    site.run("backup create here");
    site.refuses("topic restore scratch --as empty", "`--accept stale-partitions`");

    // The records are from 1970.
    site.says("remote resume-retention --dry-run", "up to 0 offsets by age");
    site.run("topic alter tasks --set retention.ms=1000 --set retention.bytes=1000");
    let preview = &json(&site, "remote resume-retention --dry-run")[0];
    assert_eq!(preview["expired_offsets"], 10);
    assert!((8000..10_000).contains(&preview["excess_bytes"].as_u64().unwrap()), "{preview}");
    site.says("remote status", "retention is paused for 1 topic");
}

#[test]
fn share_groups_that_are_switched_off_fail_no_backup_and_get_no_offsets() {
    let dir = scratch_dir();
    let options = || in_dir(dir.path()).settings(&[NO_CUTS, "share.coordinator.state.topic.num.partitions=2"]);
    let (_old_node, old) = one_with(options());
    old.run("topic create tasks");
    fill(&old, "tasks", 0..10);
    first_task(&old);
    old.run("backup create first");

    old.run("cluster features --set share.version=0 --downgrade");
    old.run("backup create last");

    let (_node, site) = one_with(options());
    site.refuses("cluster restore --backup last", "share.version=0");
    let report = site.says("cluster restore --backup last --accept missing-offsets", "workers,tasks,0,0");
    assert!(report.contains("--share --from-file"), "{report}");
}

#[test]
fn the_listed_time_of_a_backup_chooses_it() {
    let dir = scratch_dir();
    let (_node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create orders");
    site.run("backup create monday");
    fill(&site, "orders", 0..5);
    site.run("backup create tuesday");

    let listing = site.run("backup list");
    let time = listing.split_whitespace().last().unwrap();
    site.run(&format!("topic restore orders --as rescued --at {time}"));
    assert_eq!(lookup(&site, "rescued", LATEST).0, 5);
}

#[test]
fn a_verification_blocks_no_restore_and_can_be_cancelled() {
    let dir = scratch_dir();
    let (mut node, site) = one_with(in_dir(dir.path()).settings(&[NO_CUTS]));
    site.run("topic create orders");
    site.write("orders", &numbers(0..3));
    site.run("backup create early");
    let early_objects = stored(dir.path(), "objects");
    site.run("topic create slow");
    site.write("slow", &numbers(0..3));
    site.run("backup create late");
    site.run("topic delete slow");
    // A link to itself fails every read in a way that may pass, so the verification keeps trying.
    for object in stored(dir.path(), "objects").iter().filter(|object| !early_objects.contains(object)) {
        std::fs::remove_file(object).unwrap();
        std::os::unix::fs::symlink(object, object).unwrap();
    }

    std::thread::scope(|scope| {
        scope.spawn(|| site.refuses("backup verify late", "the job was cancelled"));
        site.says("remote jobs", "backup verify");
        site.run("topic restore orders --backup early --as copy");

        let cancel = format!("remote cancel {}", json(&site, "remote jobs")[0]["job"]);
        site.run(&cancel);
        site.refuses(&cancel, "no job");
    });
    assert_eq!(site.read("copy", 0), numbers(0..3));
    site.says("audit", "backup.cancel_job");

    std::thread::scope(|scope| {
        scope.spawn(|| site.refuses("backup verify late --timeout 5", "the job may go on"));
        site.says("remote jobs", "backup verify");
        node.kill9();
    });
}

#[test]
fn a_restore_lifts_no_denial_without_consent() {
    let dir = scratch_dir();
    let guarded = in_dir(dir.path())
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true);
    let (node, site) = one_with(guarded);
    site.run("topic create sales.salaries");
    site.write("sales.salaries", &numbers(0..3));
    site.run("acl grant ANONYMOUS --topic sales.* --operation all");
    site.run("acl deny mallory --topic sales.salaries --operation read");
    await_cut(&site);

    site.refuses("topic restore sales.salaries --as sales.old", "unknown-settings");
    site.refuses("topic restore sales.salaries --as unguarded", "unknown-settings");
    site.run("acl deny mallory --topic sales.old --operation read");
    site.run("topic restore sales.salaries --as sales.old");
    await_cut(&site);
    drop(node);

    let (_node, open) = one_with(in_dir(dir.path()));
    open.refuses("cluster restore", "this cluster has no authorizer");
    open.run("cluster restore --accept unknown-settings");
    assert_eq!(open.read("sales.salaries", 0), numbers(0..3));
}

#[test]
fn a_topics_restore_heeds_the_denials_in_its_cut() {
    let dir = scratch_dir();
    let guarded = in_dir(dir.path())
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("super.users", "User:ANONYMOUS");
    let (node, site) = one_with(guarded);
    site.run("topic create salaries");
    site.run("acl grant mallory --topic * --operation read");
    site.run("acl deny mallory --topic salaries --operation read");
    await_cut(&site);

    site.run("topic delete salaries");
    site.run("acl revoke mallory --topic salaries --operation read --denials");
    site.refuses("topic restore salaries", "unknown-settings");
    drop(node);

    let (_node, open) = one_with(in_dir(dir.path()));
    let clusters: serde_json::Value = serde_json::from_str(&open.run("remote clusters --json")).unwrap();
    let other = clusters.as_array().unwrap().iter().find(|cluster| cluster["is_own"] == false).unwrap();
    open.refuses(
        &format!("topic restore salaries --cluster={}", other["folder"].as_str().unwrap()),
        "this cluster has no authorizer",
    );
}
