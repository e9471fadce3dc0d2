//! A topic fills the disk: producers are refused, and go on once retention has made room. Deleting has to write, too.

use std::fs::File;
use std::path::Path;
use std::time::{Duration, Instant};

use rustix::fs::FallocateFlags;
use thalweg_protocol::messages::IncrementalAlterConfigsRequest;
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_testkit::SmallDisk;
use thalweg_testkit::{Broker, Options};

use crate::asker::string;
use crate::records::{batch, create, produced};
use crate::wire::{Client, PATIENCE};

const DISK: &str = "size=300m";
const TOPIC: i8 = 2;
const KAFKA_STORAGE_ERROR: i16 = 56;

/// The replica is larger than one core's share of the room.
#[test]
fn a_full_drive_hands_a_replica_to_a_drive_with_room() {
    if !thalweg_testkit::have("full-disk", SmallDisk::NEEDS) {
        return;
    }
    let (small, large) = (thalweg_testkit::scratch_dir(), thalweg_testkit::scratch_dir());
    let _mounted = [SmallDisk::mount(small.path(), "size=60m"), SmallDisk::mount(large.path(), "size=140m")];
    let dirs = [large.path().join("data"), small.path().join("data")];
    let log_dirs = format!("{},{}", dirs[0].display(), dirs[1].display());
    let options =
        Options::default().cores(3).property("log.dirs", log_dirs).property("thalweg.wal.file.bytes", 4 << 20);
    let broker = Broker::start(options);
    let mut client = Client::connect(broker.bootstrap());
    let is_on_small = |topic: &&str| create(&mut client, topic) == 0 && dirs[1].join(format!("{topic}-0")).exists();
    let topic = ["a", "b", "c"].into_iter().find(is_on_small).unwrap();
    let (records, deadline) = (batch(&vec![7; 900_000]), Instant::now() + 2 * PATIENCE);
    for _ in 0..80 {
        while produced(&mut client, topic, records.clone()).0 != 0 {
            assert!(Instant::now() < deadline, "the node stays full:\n{}", broker.log_tail());
            std::thread::sleep(Duration::from_millis(100));
        }
    }
    assert_eq!(dirs.map(|dir| dir.join(format!("{topic}-0")).exists()), [true, false]);
}

pub(crate) fn run() {
    if !thalweg_testkit::have("full-disk", SmallDisk::NEEDS) {
        return;
    }
    let dir = thalweg_testkit::scratch_dir();
    let _small = SmallDisk::mount(dir.path(), DISK);
    let options = Options::default()
        .cores(1)
        .property("log.dirs", dir.path().join("data").display())
        .property("thalweg.wal.file.bytes", 8 << 20)
        .property("log.segment.bytes", 8 << 20)
        .property("log.segment.delete.delay.ms", 0)
        .property("log.retention.check.interval.ms", 500)
        .property("log.initial.task.delay.ms", 500);
    let mut broker = Broker::start(options);
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(create(&mut client, "big"), 0);
    let records = batch(&vec![7; 900_000]);
    let more_than_fit = 400;
    let written = (0..more_than_fit).take_while(|_| produced(&mut client, "big", records.clone()).0 == 0).count();
    assert!((100..more_than_fit).contains(&written), "{written} batches of 0.9 MB were taken on 300 MB");
    assert_eq!(produced(&mut client, "big", records.clone()).0, KAFKA_STORAGE_ERROR);

    let less = AlterableConfig::default().with_name(string("retention.bytes")).with_value(Some(string("20000000")));
    let topic = AlterConfigsResource::default().with_resource_type(TOPIC).with_resource_name(string("big"));
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![topic.with_configs(vec![less])]);
    assert_eq!(client.ask(1, &request).responses[0].error_code, 0);
    let deadline = Instant::now() + PATIENCE;
    // Files go one after the other, and the first room that they leave is soon used up.
    let is_half_free = || rustix::fs::statvfs(dir.path()).is_ok_and(|space| space.f_bavail > space.f_blocks / 2);
    while !is_half_free() || produced(&mut client, "big", records.clone()).0 != 0 {
        assert!(Instant::now() < deadline, "no room after retention was lowered:\n{}", broker.log_tail());
        std::thread::sleep(Duration::from_millis(100));
    }
    // There is room for more than a moment.
    for _ in 0..50 {
        assert_eq!(produced(&mut client, "big", records.clone()).0, 0);
    }
    broker.stop();
    change_cores_when_full(&mut broker, dir.path());
}

fn change_cores_when_full(broker: &mut Broker, drive: &Path) {
    let (space, ballast) = (rustix::fs::statvfs(drive).unwrap(), drive.join("ballast"));
    let size = space.f_bavail * space.f_frsize - (12 << 20);
    rustix::fs::fallocate(File::create(&ballast).unwrap(), FallocateFlags::empty(), 0, size).unwrap();
    *broker.options_mut() = broker.options_mut().clone().cores(2);
    broker.restart();
    broker.await_log("too full to change the number of cores");
    assert!(!broker.log().contains("moving every group"));
    std::fs::remove_file(ballast).unwrap();
    broker.restart();
    broker.await_log("moving every group");
    broker.stop();
}
