//! A topic that is deleted while a group has no coordinator leaves no offsets to the next topic of its name.

use thalweg_testkit::{Cluster, Options, eventually};

use crate::links::site::Site;

#[test]
fn a_new_topic_inherits_no_offsets_from_a_coordinator_that_was_down() {
    let options = Options::default().cores(1).property("thalweg.balance.enable", false);
    let options = options.property("offsets.topic.replication.factor", 1).property("offsets.topic.num.partitions", 1);
    let mut cluster = Cluster::start::<3>(options);
    let site = Site::at(&cluster.bootstrap());
    site.run("topic create orders kept -r 3");
    for topic in ["orders", "kept"] {
        site.write(topic, &["one".to_owned(), "two".to_owned()]);
        site.commit("billing", topic, 2);
    }

    let coordinator = site.leaders("__consumer_offsets").unwrap()[0];
    cluster.node(coordinator).stop();
    eventually(|| site.try_run("topic delete orders"));
    eventually(|| site.try_run("topic create orders -r 2"));
    cluster.node(coordinator).restart();
    assert_eq!([site.committed("billing", "orders"), site.committed("billing", "kept")], [None, Some(2)]);
}
