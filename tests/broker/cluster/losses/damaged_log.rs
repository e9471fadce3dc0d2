//! The write-ahead log of one core is damaged: the node says what to move away, and goes on without that.

use std::fs::{self, File};
use std::os::unix::fs::FileExt as _;
use std::path::Path;

use thalweg_testkit::{Cluster, Options};

use crate::cluster::client::{create_topic, leader, producer, read, send};
use crate::cluster::losses::damaged::lead;
use crate::cluster::moves::reassign::{await_replicas_of, reassign_topic};

/// On both cores.
const TOPICS: [&str; 4] = ["a", "b", "c", "d"];

#[test]
fn a_damaged_write_ahead_log_is_named_and_the_node_goes_on_without_it() {
    let options = Options::default().cores(2).property("thalweg.balance.enable", false);
    let mut cluster = Cluster::start::<3>(options);
    let bootstrap = cluster.bootstrap();
    let (writer, mut values) = (producer(&bootstrap), Vec::new());
    let mut write = |value: String| {
        for topic in TOPICS {
            send(&writer, topic, 0, &value);
        }
        values.push(value);
        values.clone()
    };
    for topic in TOPICS {
        create_topic(&bootstrap, topic, 1, 3);
        assert_eq!(reassign_topic(cluster.node(1), topic, Some(&[1, 2, 3])), 0);
    }
    // The first core has the metadata, too.
    for core in [1, 0] {
        (0..20).for_each(|number| drop(write(format!("{core}-{number}"))));
        let node = cluster.node(1);
        node.kill9();
        let dir = node.data_dir().join(format!("thalweg/core-{core}"));
        damage(&dir.join("wal"));
        let refused = node.try_restart().unwrap_err().to_string();
        assert!(refused.contains("write-ahead log is damaged"), "{refused}");
        assert!(refused.contains(&format!("move {} away and start again", dir.display())), "{refused}");
        TOPICS.iter().for_each(|topic| assert_ne!(leader(&bootstrap, topic, 0, 1), 1));
        write(format!("without core {core}"));

        fs::rename(&dir, dir.with_extension("damaged")).unwrap();
        cluster.node(1).restart();
        let values = write(format!("with core {core}"));
        for topic in TOPICS {
            await_replicas_of(cluster.node(1), topic, &[1, 2, 3]);
            lead(cluster.node(1), &bootstrap, topic);
            assert_eq!(read(&bootstrap, topic, 0), values, "{topic}");
        }
    }
    cluster.nodes.iter_mut().for_each(|node| node.stop());
}

/// The beginning of every file is gone.
fn damage(wal: &Path) {
    for file in fs::read_dir(wal).unwrap() {
        File::options().write(true).open(file.unwrap().path()).unwrap().write_all_at(&[0; 4096], 0).unwrap();
    }
}
