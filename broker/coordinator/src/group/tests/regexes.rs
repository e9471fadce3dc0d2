//! The work and the records that regular expressions cause.

use super::bench::Bench;
use crate::script;

fn run(bench: &mut Bench, line: &str) -> String {
    script::map_blocks(line, |command| bench.command(command))
}

/// A heartbeat with the member's current epoch.
fn beat(bench: &mut Bench, member: &str) -> String {
    let epoch = bench.shard.consumer_group("g").unwrap().member(member).unwrap().current.epoch;
    run(bench, &format!("beat member={member} epoch={epoch}"))
}

#[test]
fn a_heartbeat_resolves_one_expression_however_many_the_group_has() {
    const MEMBERS: usize = 50;
    let bench = &mut Bench::new();
    for number in 0..MEMBERS {
        run(bench, &format!("beat member=M{number} regex=common|own{number}"));
    }

    for (change, exists) in [("topics common=1", true), ("topic-gone topic=common", false)] {
        run(bench, change);
        run(bench, "advance ms=10001");
        for resolutions in [1, 0] {
            for number in 0..MEMBERS {
                // Each resolution writes one record.
                assert_eq!(beat(bench, &format!("M{number}")).matches("append g regex").count(), resolutions);
            }
        }

        let group = bench.shard.consumer_group("g").unwrap();
        assert!(group.resolved.values().all(|resolved| resolved.topics.len() == usize::from(exists)));
        assert_eq!(group.is_subscribed_to("common"), exists);
    }
}

#[test]
fn a_result_above_max_message_bytes_is_stored_and_assigned() {
    const TOPICS: usize = 200;
    let bench = &mut Bench::new();
    run(bench, "config batch=1000");
    run(bench, "beat member=A regex=topic-.*");
    for number in 0..TOPICS {
        run(bench, &format!("topics topic-{number}=1"));
    }

    run(bench, "advance ms=10001");
    beat(bench, "A");
    run(bench, "restart");

    let group = bench.shard.consumer_group("g").unwrap();
    assert_eq!(group.subscribed().len(), TOPICS);
    assert_eq!(group.member("A").unwrap().current.assigned.len(), TOPICS);
}
