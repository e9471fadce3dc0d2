//! Spaces, accounts and delays with real clients, elections, links and restores.

use std::time::{Duration, Instant};

use serde_json::Value;
use thalweg_testkit::{Cluster, Options, eventually, operate, scratch_dir, try_operate};

use crate::cluster::client::leader;
use crate::links::{one_with, options};
use crate::remote::{await_cut, in_dir};
use crate::share_member::{Ack, Member, create_group};

#[test]
fn a_link_carries_the_spaces_of_its_mirrors_and_replaces_none() {
    let (_east_node, east) = one_with(options());
    let (_west_node, west) = one_with(options());
    east.run("topic create shop.orders bank.loans -p 3");
    east.run("space create shop --owner first --bound partitions=1..2");
    east.run("space create bank --owner east");
    east.run("space create idle");
    west.run("space create bank --owner west --max-partitions 1");

    west.run(&format!("link create east --from {} --topics .*", east.bootstrap));
    west.says("space list", "first");
    west.says("link status", "this cluster has another space `bank`");
    west.says("link status", "mirrors do not fit their spaces: Space `bank` has a budget of 1 partitions");
    east.run("space alter shop --owner second");
    let list = west.says("space list", "second");
    assert!(list.contains("west") && !list.contains("idle"), "{list}");

    west.run("space delete bank");
    west.says("space list", "east");
    west.run("space delete bank");
    west.says("space list", "east");
    west.run("space alter bank --owner mine");
    east.run("space delete bank");
    east.run("space delete shop");
    eventually(|| Some(west.run("space list")).filter(|list| !list.contains("shop")).ok_or_else(String::new));
    assert!(west.run("space list").contains("mine"));
    assert!(west.run("topic list").contains("bank.loans"));
}

#[test]
fn a_space_stays_with_the_team_that_has_moved() {
    let (_east_node, east) = one_with(options());
    let (_west_node, west) = one_with(options());
    east.run("topic create shop.orders bank.loans");
    east.run("space create shop --owner first");
    west.mirror(&east);
    west.says("space list", "first");
    west.run("link promote east --topics shop.orders");

    east.run("space alter shop --owner second");
    west.says("link status", "space `shop` is left alone");

    // A later link of the same name has not made the copy.
    west.run("topic delete shop.orders");
    west.says("space list", "second");
    west.run("link delete east --with-mirrors");
    east.run("topic create shop.carts");
    east.run("space alter shop --owner third");
    west.run(&format!("link create east --from {} --topics shop.carts", east.bootstrap));
    west.says("link status", "this cluster has another space `shop`");
}

#[test]
fn a_full_space_does_not_hold_up_a_failover() {
    let (mut east_node, east) = one_with(options());
    let (_west_node, west) = one_with(options());
    east.run("topic create shop.orders");
    let open = east.transactional("open");
    crate::links::site::transact(&open, &["shop.orders"], "undecided", None).unwrap();
    west.run("space create shop --max-bytes 1B");
    west.mirror(&east);
    west.await_cut();
    west.says("space describe shop", "The space is full");

    east_node.kill9();
    assert!(west.run("link failover east").contains("producers can write here, except to a full space"));
    assert_eq!(west.read("shop.orders.set-aside", 0), ["undecided"]);
}

#[test]
fn a_restore_brings_the_spaces_and_names_what_does_not_fit() {
    let dir = scratch_dir();
    let (node, old) = one_with(in_dir(dir.path()));
    old.run("topic create shop.orders -p 3");
    old.run("space create shop --max-partitions 4 --bound partitions=1..2 --protect");
    old.run("space create bank");
    await_cut(&old);
    let report = old.run("topic restore shop.orders --as shop.copy");
    assert!(report.contains("has a budget of 4 partitions, and will use 6"), "{report}");
    await_cut(&old);
    drop(node);

    let (_node, new) = one_with(in_dir(dir.path()));
    new.run("space create banking --prefix bank");
    new.refuses("cluster restore", "space bank");
    let report = new.run("cluster restore --accept unknown-settings");
    assert!(report.contains("Space `shop` bounds partitions to 1..2; topic `shop.orders` has 3."), "{report}");
    new.refuses("topic delete shop.orders", "Space `shop` protects");
}

#[test]
fn accounts_add_up_across_nodes_and_outlast_a_restart() {
    let mut cluster = Cluster::start::<3>(Options::default().cores(1));
    let bootstrap = cluster.bootstrap();
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    operate(&bootstrap, "topic create orders -p 3 -r 3");
    (0..3).for_each(|partition| drop(operate(&bootstrap, &format!("produce orders hello -p {partition}"))));

    let await_sum = || {
        eventually(|| {
            let usage: Value = serde_json::from_str(&try_operate(&bootstrap, "usage --by user --json")?).unwrap();
            let written: u64 =
                usage["usage"].as_array().unwrap().iter().map(|row| row["written_bytes"].as_u64().unwrap()).sum();
            (written == 3 * 73).then_some(()).ok_or_else(|| usage.to_string())
        });
    };
    await_sum();
    cluster.node(2).stop();
    let refusal = try_operate(cluster.get(1).bootstrap(), "usage").unwrap_err();
    assert!(refusal.contains("these nodes have not answered: 2"), "{refusal}");
    cluster.node(2).restart();
    await_sum();
}

#[test]
fn a_released_record_waits_also_at_the_next_leader() {
    const DELAY: Duration = Duration::from_secs(4);
    let settings = ["share.coordinator.state.topic.num.partitions=1", "offsets.topic.num.partitions=1"];
    let mut cluster = Cluster::start::<3>(Options::default().cores(1).settings(&settings));
    let bootstrap = cluster.bootstrap();
    (1..=3).for_each(|node| cluster.get(node).await_brokers(3));
    operate(&bootstrap, "topic create jobs -r 3");
    let sought = thalweg_client::metadata::request(Some(&["jobs"]));
    let topics = || crate::wire::Client::connect(cluster.get(1).bootstrap()).ask(12, &sought).topics;
    let id = thalweg_testkit::soon(|| Some(topics()[0].topic_id).filter(|id| !id.is_nil()));
    operate(&bootstrap, &format!("config set group work thalweg.share.redelivery.delay.ms={}", DELAY.as_millis()));
    create_group(cluster.get(1).bootstrap(), "work", "jobs");

    let mut number = 0;
    let mut take = |cluster: &Cluster, but: i32| {
        eventually(|| {
            number += 1;
            let node = leader(&bootstrap, "jobs", 0, but);
            let mut member = Member::connect(cluster.get(node).bootstrap(), "work", number, (id, 1))
                .map_err(|error| error.to_string())?;
            let delivered = member.fetch(1, 1_000, &[]).map_err(|lost| format!("{lost:?}"))?.delivered.pop();
            Ok((node, member, delivered.ok_or("nothing is delivered")?))
        })
    };
    let answer = |member: &mut Member, offset: i64, kind: i8| {
        assert_eq!(
            member.acknowledge(&[Ack { partition: 0, first: offset, last: offset, types: vec![kind] }]).unwrap()[&0],
            0
        );
    };

    operate(&bootstrap, "produce jobs failing");
    let (first_leader, mut member, _) = take(&cluster, -1);
    let released = Instant::now();
    answer(&mut member, 0, Ack::RELEASE);
    cluster.node(first_leader).kill9();

    let (_, _member, again) = take(&cluster, first_leader);
    assert_eq!((again.offset, again.count), (0, 2));
    assert!(released.elapsed() >= DELAY, "{:?}", released.elapsed());
}
