//! The records, settings and offsets that a running link copies.

use std::time::Instant;

use super::site::{send, transact};
use super::{becomes, eventually, numbers, one, one_with, options, three};
use crate::{records, wire};

#[test]
fn a_mirror_has_the_sources_batches_and_refuses_producers() {
    let ((_east, east), (mut node, west)) = (one(), one());
    east.run("topic create orders -p 2 -c retention.ms=123456789");
    east.write("orders", &numbers(0..20));
    let producer = east.transactional("writer");
    for commits in [true, false, true] {
        transact(&producer, &["orders"], &commits.to_string(), Some(commits)).unwrap();
    }
    east.run("topic trim orders:0 --before 5");
    let plan = west.run(&format!("link create east --from {} --topics orders --dry-run", east.bootstrap));
    assert!(plan.contains("retention.ms=123456789") && plan.contains("gives out no passwords"), "{plan}");
    assert!(plan.contains("a node with the same id"), "{plan}");
    assert!(west.run("link status").contains("has no links") && !west.run("topic list").contains("orders"));

    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    assert_eq!(west.read("orders", 0), [numbers(5..20), vec!["true".to_owned(); 2]].concat());
    let response = wire::Client::connect(&west.bootstrap).ask(9, &records::produce("orders", records::batch(b"no")));
    let reason = response.responses[0].partition_responses[0].error_message.clone().unwrap();
    assert!(reason.contains("read-only mirror of link `east`"), "{reason:?}");
    west.refuses("topic trim orders:0 --before 7", "cannot be trimmed: it is a mirror");
    west.refuses("topic add-partitions orders --to 3", "mirror");
    west.refuses("link delete east", "still a mirror");

    node.kill9();
    east.write("orders", &numbers(20..25));
    node.restart();
    west.await_equal(&east, "orders", 0);
    becomes(true, || {
        node.admin_get("/metrics").unwrap().1.contains("link_lag_records{link=\"east\",topic=\"orders\"} 0")
    });
    west.run("link delete east --with-mirrors");
    assert!(!west.run("topic list").contains("orders"));
}

/// With situations 4 and 7.
#[test]
fn topics_partitions_settings_and_log_starts_are_followed() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create emptied");
    east.write("emptied", &numbers(0..9));
    east.run("topic trim emptied --before end");
    east.commit("readers", "emptied", 9);
    west.mirror(&east);
    becomes(Some((9, 9)), || west.bounds("emptied", 0));
    becomes(Some(9), || west.committed("readers", "emptied"));

    east.run("topic create later -c max.message.bytes=2000000");
    east.write("later", &numbers(0..9));
    west.await_equal(&east, "later", 0);
    east.run("topic add-partitions later --to 2");
    east.run("topic alter later --set retention.ms=987654321 --unset max.message.bytes");
    send(&east.producer(&[]), "later", 1, "added").unwrap();
    west.await_equal(&east, "later", 1);
    assert!(!west.says("topic describe later", "987654321").contains("2000000"));
    east.run("topic trim later:0 --before 4");
    becomes(Some((4, 9)), || west.bounds("later", 0));
}

/// Situation 3.
#[test]
fn a_groups_offset_never_passes_the_copy_and_the_bandwidth_holds() {
    let ((_east, east), (_west, west)) = (one(), one());
    east.run("topic create slow");
    let (producer, value) = (east.producer(&[]), "x".repeat(5000));
    (0..200).for_each(|_| _ = send(&producer, "slow", 0, &value).unwrap());
    east.commit("ahead", "slow", 200);
    let began = Instant::now();
    west.run(&format!("link create east --from {} --topics slow --bandwidth 400kB", east.bootstrap));
    becomes(Some(200), || {
        let committed = west.committed("ahead", "slow");
        assert!(committed <= eventually(|| west.bounds("slow", 0).ok_or_else(String::new)).1.into());
        committed
    });
    assert!(began.elapsed().as_secs() >= 4, "2 MB took {:?}", began.elapsed());
}

#[test]
fn links_in_both_directions_make_no_loops() {
    let ((_east, east), (_west, west)) = (one(), one());
    for (site, other, name) in [(&east, &west, "west"), (&west, &east, "east")] {
        site.run("topic create orders");
        site.write("orders", &[format!("not {name}")]);
        site.run(&format!("link create {name} --from {} --topics .* --prefix {name}.", other.bootstrap));
    }
    // Each link has looked at the other's mirror by the time that it has found these.
    for (site, other, name) in [(&east, &west, "west"), (&west, &east, "east")] {
        other.run("topic create later");
        site.says("topic list", &format!("{name}.later"));
    }
    becomes(vec!["not west".to_owned()], || west.read("east.orders", 0));
    let names = |list: String| list.lines().skip(1).filter_map(|it| it.split(' ').next()).collect::<Vec<_>>().join(" ");
    assert_eq!(names(east.run("topic list")), "later orders west.later west.orders");
    assert_eq!(names(west.run("topic list")), "east.later east.orders later orders");
}

#[test]
fn the_copy_goes_on_through_kills_and_moves_at_both_sites() {
    let ((mut easts, east), (mut wests, west)) = (three(), three());
    east.run("topic create orders -p 3");
    west.mirror(&east);
    let producer = east.producer(&[]);
    let write =
        |round: usize| (0..30).for_each(|at| _ = send(&producer, "orders", at % 3, &round.to_string()).unwrap());
    for node in 1..=3 {
        for cluster in [&mut easts, &mut wests] {
            write(node);
            cluster.node(node).kill9();
            write(node);
            cluster.node(node).restart();
        }
    }
    // Node 3 loses its replicas, and gets them again from leaders whose terms differ from their batches' epochs.
    for replicas in ["1,2", "3,2", "3"] {
        eventually(|| west.try_run(&format!("reassign start --topic orders --replicas {replicas}")));
        write(0);
    }
    (0..3).for_each(|partition| west.await_equal(&east, "orders", partition));
}

#[test]
fn a_topic_prefers_leaders_in_its_racks() {
    let (mut cluster, site) = three();
    site.run("topic create near -p 3 -c thalweg.leader.racks=rack-2,rack-3");
    let leaders = || site.leaders("near");
    becomes(Some(vec![2; 3]), leaders);
    assert!(site.run("elect near").contains("every partition has its preferred leader"));
    site.refuses("elect near --to 1", "is not in the rack that should lead");
    cluster.node(2).kill9();
    becomes(Some(vec![3; 3]), leaders);
    cluster.node(2).restart();
    becomes(Some(vec![2; 3]), leaders);
}

#[test]
fn mistakes_are_refused_with_their_reason() {
    let ((_east, east), (_west, west)) = (one(), one());
    let [closed] = thalweg_testkit::free_ports();
    let create = |name: &str, from: &str, topics: &str| format!("link create {name} --from {from} --topics {topics}");
    west.refuses(&create("east", &west.bootstrap, ".*"), "is this cluster");
    west.refuses(&create("east", &format!("127.0.0.1:{closed}"), ".*"), "cannot read the source");
    west.refuses(&create("east", &east.bootstrap, "(orders"), "(orders");
    west.refuses(&create("e/st", &east.bootstrap, ".*"), "a link's name");
    west.refuses("link promote east", "there is no link `east`");
    [&east, &west].iter().for_each(|site| _ = site.run("topic create both"));
    assert!(west.mirror(&east).contains("`both` is not mirrored: this cluster has a topic `both`"));
    west.refuses(&create("east", &east.bootstrap, ".*"), "already exists");
    west.refuses("link failback east", "must be promoted or failed over first");
}

#[test]
fn a_source_with_redpandas_versions_is_mirrored_and_promoted() {
    let (source, (_west, west)) = (thalweg_testkit::OlderVersions::start(super::options()), one());
    let east = super::Site::at(&source.bootstrap);
    east.run("topic create orders -c retention.ms=123456789");
    east.write("orders", &numbers(0..9));
    east.commit("readers", "orders", 4);
    west.mirror(&east);
    west.says("link promote east --quiet 0s", "promoted 1 partition");
    assert_eq!((west.read("orders", 0), west.committed("readers", "orders")), (numbers(0..9), Some(4)));
    west.says("topic describe orders", "123456789");
    assert_eq!(source.refused(), 0);
}

#[test]
fn a_node_with_more_cores_copies_on_more_threads() {
    let ((_east, east), (node, west)) = (one(), one_with(options().cores(5)));
    let threads = || {
        let tasks = std::fs::read_dir(format!("/proc/{}/task", node.pid())).unwrap().flatten();
        let names = tasks.filter_map(|task| std::fs::read_to_string(task.path().join("comm")).ok());
        names.filter(|name| name.starts_with("links")).count()
    };
    east.run("topic create orders -p 8");
    let producer = east.producer(&[]);
    let copy = |value| {
        (0..8).for_each(|partition| _ = send(&producer, "orders", partition, value).unwrap());
        (0..8).for_each(|partition| west.await_equal(&east, "orders", partition));
    };
    assert_eq!(threads(), 1);

    west.mirror(&east);
    becomes(3, threads);
    copy("first");
    west.run("link alter east --bandwidth 1MB");
    copy("limited");

    // Both need the reports of all threads.
    west.await_cut();
    west.run("link promote east --quiet 0s");
    let producer = west.producer(&[]);
    (0..8).for_each(|partition| assert_eq!(send(&producer, "orders", partition, "west"), Ok(2)));
}

#[test]
fn the_positions_of_many_groups_share_their_requests() {
    const GROUPS: u64 = 200;
    let ((source, east), (_west, west)) = (one(), one());
    east.run("topic create orders");
    east.write("orders", &numbers(0..3));
    let groups: Vec<_> = (0..GROUPS).map(|number| format!("group-{number}")).collect();
    let file = source.dir().join("offsets.csv");
    std::fs::write(&file, groups.iter().map(|group| format!("{group},orders,0,2\n")).collect::<String>()).unwrap();
    eventually(|| {
        east.try_run(&format!("group reset-offsets {} --from-file {} --execute", groups.join(" "), file.display()))
    });
    west.mirror(&east);
    west.await_equal(&east, "orders", 0);
    eventually(|| west.try_run("link promote east --dry-run"));

    // The link's own requests go on meanwhile, so the cheapest of several plans counts.
    let requests_of_a_plan = |_| {
        let before = source.metric("thalweg_requests_total");
        west.run("link promote east --dry-run");
        source.metric("thalweg_requests_total") - before
    };
    let least = (0..5).map(requests_of_a_plan).min().unwrap();
    assert!(least < GROUPS, "{least} requests");
}
