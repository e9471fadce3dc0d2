//! A link loses and exposes nothing, unless the operator has accepted that kind of loss.

use futures::executor::block_on;
use rdkafka::producer::FutureRecord;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::CreateAclsRequest;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::records::BatchHeader;
use thalweg_testkit::Options;

use super::site::send;
use super::{PATIENCE, Site, becomes, numbers, one, one_with, options};
use crate::wire;

fn with_rules() -> Options {
    options()
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true)
}

fn deny(site: &Site, operation: &str, topic: &str) {
    site.run(&format!("acl grant ANONYMOUS --topic {topic} --operation all"));
    site.run(&format!("acl deny ANONYMOUS --topic {topic} --operation {operation}"));
}

/// Five records of `orders` have arrived, with a cut.
fn mirrored(source: &Site, standby: &Site) {
    source.run("topic create orders");
    source.write("orders", &numbers(0..5));
    standby.mirror(source);
    standby.await_equal(source, "orders", 0);
    standby.await_cut();
}

#[test]
fn a_mirror_keeps_everything_while_its_sources_settings_are_unknown() {
    let ((_east, east), (_west, west)) =
        (one_with(with_rules()), one_with(options().settings(&["log.cleanup.policy=compact"])));
    east.run("topic create ledger");
    east.run("topic create later -c retention.ms=111111111");
    deny(&east, "describe-configs", "ledger");

    let plan = west.mirror(&east);
    assert!(plan.contains("cleanup.policy=delete retention.bytes=-1 retention.ms=-1"), "{plan}");
    west.says("topic describe later", "111111111");
    deny(&east, "describe-configs", "later");
    becomes(false, || west.run("topic describe later").contains("111111111"));

    west.run("link promote east --quiet 0s");
}

#[test]
fn a_standbys_shorter_retention_needs_consent() {
    let ((mut source, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("topic alter orders --set retention.ms=1");

    west.refuses("link promote east", "(5 records); `--accept expired-records`");
    source.kill9();
    west.refuses("link failover east --force", "--accept expired-records");
    west.refuses("link failover east --accept removed-records", "--accept expired-records");
    assert!(west.run("link failover east --accept expired-records").contains("retention.ms=1"));
}

#[test]
fn a_failback_deletes_no_record_that_the_old_site_would_keep() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.run("topic trim orders --before 3");

    west.says("link failback east --dry-run", "removed-records");
    west.refuses("link failback east --accept live-source", "(3 records); `--accept removed-records`");
    east.refuses("link status east", "there is no link");
    assert_eq!(east.read("orders", 0), numbers(0..5));

    west.run("link failback east --accept live-source,removed-records");
    becomes(Some((3, 5)), || east.bounds("orders", 0));
}

#[test]
fn a_mirrors_own_shorter_retention_applies_only_with_consent() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link alter east --ignore settings");
    west.run("topic alter orders --set retention.bytes=1");

    west.refuses("link alter east --ignore log-start", "`--accept expired-records`");
    assert!(west.status().spec.follows.log_start);
    west.run("link alter east --ignore log-start --accept expired-records");
}

#[test]
fn an_archive_follows_the_log_start_only_with_consent() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link alter east --ignore log-start");
    west.run("link alter east --follow log-start");
    west.run("link alter east --ignore log-start");
    east.run("topic trim orders --before 3");

    west.refuses("link alter east --follow log-start", "(3 records); `--accept removed-records`");
    assert!(!west.status().spec.follows.log_start);
    assert_eq!(west.read("orders", 0), numbers(0..5));

    west.run("link alter east --follow log-start --accept removed-records");
    becomes(Some((3, 5)), || west.bounds("orders", 0));
}

#[test]
fn an_old_site_that_ignores_the_log_start_takes_no_shorter_retention() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("link failover east --rehearsal");
    west.run("topic alter orders --set retention.ms=11111 --set retention.bytes=22222 --set max.message.bytes=33333");

    west.run("link alter east --ignore log-start");
    west.run("link failback east --accept live-source");
    let described = east.says("topic describe orders", "33333");
    assert!(!described.contains("11111") && !described.contains("22222"), "{described}");
}

#[test]
fn a_mirror_that_ignores_the_log_start_keeps_what_the_old_and_the_new_policy_keep() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create log");
    east.run("topic create state -c cleanup.policy=compact");
    east.run("topic create lagging -c cleanup.policy=compact -c min.compaction.lag.ms=77777");
    west.run(&format!("link create east --from {} --topics .* --ignore log-start", east.bootstrap));
    west.says("topic describe lagging", "77777");
    west.says("topic describe state", "compact");
    west.says("topic describe log", "log");

    for (topic, changes, present, absent) in [
        ("log", "cleanup.policy=compact", "retention.ms=-1", "cleanup.policy=compact"),
        ("state", "cleanup.policy=delete", "retention.ms=-1", "cleanup.policy=compact"),
        ("lagging", "min.compaction.lag.ms=1 --set delete.retention.ms=1", "lag.ms=77777", "delete.retention.ms"),
    ] {
        east.run(&format!("topic alter {topic} --set {changes} --set max.message.bytes=33333"));
        let described = west.says(&format!("topic describe {topic}"), "max.message.bytes=33333");
        assert!(described.contains(present) && !described.contains(absent), "{described}");
    }
    west.refuses("link alter east --follow log-start", "topic `log`: as at the source, compaction");
}

#[test]
fn a_standbys_own_compaction_needs_consent() {
    let ((_east, east), (_west, west)) = (one(), one());
    mirrored(&east, &west);
    west.run("topic alter orders --set cleanup.policy=compact");

    west.refuses("link promote east", "unlike at the source, compaction");
}

#[test]
fn a_mirror_has_its_sources_pause_of_retention() {
    let ((_east, east), (_west, west)) = (one(), one());
    let paused = |site: &Site| site.run("remote resume-retention --dry-run");
    east.run("topic create orders resumed -c thalweg.retention.paused=true -c retention.ms=1 -c retention.bytes=1");
    east.write("orders", &numbers(0..5));
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    west.await_cut();

    west.says("remote resume-retention --dry-run", "resumed");
    east.run("remote resume-retention resumed");
    becomes(false, || paused(&west).contains("resumed"));

    west.run("link failover east --rehearsal");
    assert!(paused(&west).contains("orders"));
    west.run("topic trim orders --before 3");
    west.refuses("link failback east --accept live-source", "(3 records); `--accept removed-records`");
}

#[test]
fn a_failover_needs_consent_for_ignored_partitions_with_records() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    west.run(&format!("link create east --from {} --topics .* --ignore partitions", east.bootstrap));
    east.run("topic add-partitions orders --to 2");
    send(&east.producer(&[]), "orders", 1, "ignored").unwrap();
    west.await_cut();

    west.refuses("link failover east --rehearsal", "the link ignores partitions with records");
    west.run("link failover east --rehearsal --accept split-transactions");
}

#[test]
fn a_promotion_needs_consent_for_a_topic_that_its_user_cannot_see() {
    let ((_east, east), (_west, west)) = (one_with(with_rules()), one());
    east.run("topic create orders salaries");
    deny(&east, "all", "salaries");
    west.mirror(&east);
    west.says("link status", "the link's user cannot see it");

    west.refuses("link promote east", "the source's `salaries` would stay behind");
    west.run("link promote east --quiet 0s --accept removed-records");
}

#[test]
fn a_grant_waits_for_the_members_of_a_redpanda_role_that_it_must_not_reach() {
    let ((_east, east), (_west, west)) = (one_with(with_rules()), one_with(with_rules()));
    east.run("topic create orders");
    east.run("acl grant alice --topic salaries --operation read");
    east.run("acl grant bob --topic other --operation read");
    // Denies reading the topic of this literal name.
    let denial = AclCreation::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_static_str("salaries"))
        .with_resource_pattern_type(3)
        .with_principal(StrBytes::from_static_str("RedpandaRole:interns"))
        .with_host(StrBytes::from_static_str("*"))
        .with_operation(3)
        .with_permission_type(2);
    let request = CreateAclsRequest::default().with_creations(vec![denial]);
    assert_eq!(wire::Client::connect(&east.bootstrap).ask(2, &request).results[0].error_code, 0);

    west.run(&format!("link create east --from {} --topics orders --follow rules", east.bootstrap));
    west.says("role list", "interns");
    assert!(!west.says("acl list", "bob").contains("alice"));
    west.says("link status", "`thalweg role assign interns`");
    west.refuses("link promote east", "--accept unknown-settings");

    west.run("role assign interns carol");
    west.says("acl list", "alice");
    west.run("link promote east --quiet 0s");
}

#[test]
fn a_compacted_mirror_that_has_missed_a_tombstone_is_copied_again() {
    miss_a_tombstone("compact");
}

#[test]
fn a_mirror_that_has_missed_a_tombstone_is_copied_again_although_its_source_no_longer_compacts() {
    miss_a_tombstone("delete");
}

#[test]
fn a_failover_without_cuts_needs_consent_if_a_restart_has_lost_the_lag() {
    let ((mut source, east), (mut standby, west)) = (one_with(with_rules()), one());
    east.run("acl grant ANONYMOUS --cluster --operation all");
    east.run("acl deny ANONYMOUS --cluster --operation cluster-action");
    east.run("topic create orders");
    west.mirror(&east);
    east.write("orders", &numbers(0..5));
    west.await_equal(&east, "orders", 0);

    source.kill9();
    standby.stop();
    standby.restart();
    west.refuses("link failover east", "the lag of partition 0 is unknown");
    west.run("link failover east --force");
}

/// The topic has `policy` while the standby copies it. It is compacted while the standby is away.
fn miss_a_tombstone(policy: &str) {
    let ((_east, east), (mut node, west)) = (one_with(options().settings(&["log.cleaner.backoff.ms=100"])), one());
    let eager = "-c delete.retention.ms=100 -c segment.ms=100 -c min.cleanable.dirty.ratio=0";
    east.run(&format!("topic create table -c cleanup.policy={policy} {eager}"));
    east.write("table", &["erased", "kept"].map(String::from));
    west.mirror(&east);
    becomes(2, || west.read("table", 0).len());

    node.stop();
    east.run("topic alter table --set cleanup.policy=compact");
    let tombstone = FutureRecord::<str, str>::to("table").partition(0).key("erased");
    block_on(east.producer(&[]).send(tombstone, PATIENCE)).unwrap();
    becomes(false, || {
        east.write("table", &["busy".to_owned()]);
        let batches = east.batches("table", 0).unwrap_or_default();
        let mut headers = batches.iter().map(|batch| BatchHeader::parse(batch).unwrap());
        batches.is_empty() || headers.any(|header| header.base_offset.0 == 2 && header.records_count > 0)
    });

    east.run(&format!("topic alter table --set cleanup.policy={policy}"));
    node.restart();
    becomes(Some("kept".to_owned()), || west.read("table", 0).first().cloned());
}

/// Rehearses a failover of `table`, in which compaction removes the source's record of one key.
fn rehearse_with_compaction(east: &Site, west: &Site) {
    east.run("topic create table -c cleanup.policy=compact -c max.compaction.lag.ms=200");
    east.write("table", &["ann", "bob"].map(String::from));
    west.mirror(east);
    west.await_cut();
    becomes(2, || west.read("table", 0).len());

    west.run("link failover east --rehearsal");
    west.write("table", &["ann".to_owned()]);
    becomes(["bob", "ann"].map(String::from).to_vec(), || west.read("table", 0));
}

#[test]
fn a_table_that_follows_again_fails_over_only_after_its_new_copy() {
    let ((mut node, east), (_west, west)) = (one(), one_with(options().settings(&["log.cleaner.backoff.ms=100"])));
    rehearse_with_compaction(&east, &west);
    let large: Vec<String> = (0..60).map(|number| format!("{number}{}", "x".repeat(50_000))).collect();
    let producer = east.producer(&[]);
    large.iter().for_each(|value| _ = send(&producer, "table", 0, value).unwrap());
    west.run("link alter east --bandwidth 200KB");

    let plan = west.run("link follow east --force");
    assert!(plan.contains("may be emptied and copied again"), "{plan}");
    becomes(Some("ann".to_owned()), || west.read("table", 0).first().cloned());
    node.kill9();
    west.refuses("link failover east --force", "emptied for a new copy");
}

#[test]
fn an_archive_of_a_table_is_set_aside_before_its_new_copy() {
    let ((_east, east), (_west, west)) = (one(), one_with(options().settings(&["log.cleaner.backoff.ms=100"])));
    rehearse_with_compaction(&east, &west);
    west.run("link alter east --ignore log-start");
    west.run("link follow east --force");
    becomes(["ann", "bob"].map(String::from).to_vec(), || west.read("table", 0));
    assert_eq!(west.read("table.set-aside", 0), ["bob", "ann"]);
}

#[test]
fn a_topic_that_was_compacted_under_an_earlier_policy_gets_its_keys_back() {
    let ((_east, east), (_west, west)) = (one(), one_with(options().settings(&["log.cleaner.backoff.ms=100"])));
    rehearse_with_compaction(&east, &west);
    west.run("topic alter table --set cleanup.policy=delete");
    west.run("link follow east --force");
    becomes(["ann", "bob"].map(String::from).to_vec(), || west.read("table", 0));
}

#[test]
fn a_mirror_that_lacks_compacted_keys_knows_that_after_a_restart_without_its_source() {
    let (mut source, east) = one_with(with_rules().property("log.cleaner.backoff.ms", 100));
    let (mut standby, west) = one();
    east.run("acl grant ANONYMOUS --cluster --operation all");
    east.run("acl deny ANONYMOUS --cluster --operation cluster-action");
    east.run("topic create state -c cleanup.policy=compact -c segment.ms=100 -c min.cleanable.dirty.ratio=0");
    let producer = east.producer(&[]);
    let write = |key: &str, size_bytes: usize| {
        let value = vec![b'x'; size_bytes];
        block_on(producer.send(FutureRecord::to("state").key(key).payload(&value), PATIENCE)).unwrap();
    };
    write("first", 1);
    west.mirror(&east);
    west.await_equal(&east, "state", 0);

    // The only record of `moved` lies after more than the slow link can copy.
    west.run("link alter east --bandwidth 10KB");
    standby.stop();
    write("moved", 1);
    for number in 0..30 {
        write(&number.to_string(), 500_000);
    }
    write("moved", 1);
    becomes(false, || {
        write("busy", 1);
        let batches = east.batches("state", 0).unwrap();
        batches.iter().any(|batch| BatchHeader::parse(batch).unwrap().base_offset.0 == 1)
    });
    standby.restart();
    becomes(true, || west.bounds("state", 0).is_some_and(|(_, end)| end > 2));

    source.kill9();
    standby.stop();
    standby.restart();
    west.refuses("link failover east", "the copy of partition 0 has");
    becomes(true, || west.try_run("link failover east").unwrap_err().contains("partition 0 has not finished"));
}
