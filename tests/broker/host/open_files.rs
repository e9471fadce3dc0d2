//! The budget of file descriptors, and a process that runs out of them all the same.

use std::net::TcpStream;

use rustix::process::{Pid, Resource, Rlimit, getrlimit, prlimit, setrlimit};
use thalweg_model::limits::{FileNeeds, FileShares};
use thalweg_protocol::messages::FetchRequest;
use thalweg_testkit::{Broker, Options, free_ports, get};

use crate::consumer::{Consumer, FOR_EVER_MS, VERSION, fetch_request, records_bytes, write};
use crate::share_member::create_topic;
use crate::wire::{Client, PATIENCE};

const TOPIC: &str = "topic";
const RETRIES: &str = "thalweg_open_files_retries_total";

fn with_few_files() -> Options {
    Options::default().after_shell("ulimit -n 1024").property("thalweg.wal.file.bytes", 4 << 20)
}

#[test]
fn the_shares_fit_any_limit_and_none_is_empty() {
    for limit in [1024, 4096, 65_536, 1 << 20, usize::MAX] {
        for cores in [1, 8, 64, 256] {
            let needs = FileNeeds {
                cores,
                wal_files_per_core: 8,
                listeners_and_locks: 15,
                has_peers: true,
                has_registry: true,
                has_console: true,
                has_proxy: true,
                has_tables: true,
                has_store: true,
            };
            let shares = FileShares::new(limit, &needs);
            let files = shares.by_name().map(|(_, files)| files);
            assert!(files.iter().sum::<usize>() <= limit && !files.contains(&0), "{shares:?}");
            assert!(limit < 1 << 20 || shares.clients == limit / 2, "{shares:?}");
        }
    }
}

#[test]
fn idle_connections_on_every_listener_leave_storage_its_files() {
    const PARTITIONS: i32 = 200;
    let own = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: own.maximum, ..own }).unwrap();
    let [peers, console] = free_ports().map(|port| format!("127.0.0.1:{port}"));
    let options = with_few_files().cores(4).with_registry().property("thalweg.rpc.listener", &peers);
    let mut broker = Broker::start(options.property("thalweg.console.listener", &console));
    create_topic(broker.bootstrap(), TOPIC, PARTITIONS);
    let mut client = Client::connect(broker.bootstrap());

    let floods =
        [(broker.bootstrap(), 520), (broker.registry(), 130), (&console, 100), (broker.admin(), 100), (&peers, 260)];
    let mut idle = Vec::new();
    for (address, count) in floods {
        idle.extend((0..count).map(|_| TcpStream::connect(address).unwrap()));
    }
    (0..PARTITIONS).for_each(|partition| write(&mut client, TOPIC, partition, 70_000));

    assert_eq!(broker.admin_get("/ready").unwrap().0, 200);
    assert_eq!(get(broker.registry(), "/subjects").unwrap().0, 200);
    assert!(get(&console, "/").is_ok());
    assert_eq!(broker.metric(RETRIES), 0);

    broker.kill9();
    broker.restart();
    Consumer::new(broker.bootstrap(), TOPIC, PARTITIONS).read_up_to(&[1; PARTITIONS as usize]);
    assert_eq!(broker.metric(RETRIES), 0);
}

#[test]
fn storage_waits_while_the_process_has_no_descriptor() {
    let mut broker = Broker::start(with_few_files().cores(1).property("thalweg.scrub.interval.ms", 0));
    create_topic(broker.bootstrap(), TOPIC, 2);
    write(&mut Client::connect(broker.bootstrap()), TOPIC, 0, 70_000);
    broker.stop();
    broker.restart();
    let mut reader = Client::connect(broker.bootstrap());
    let mut writer = Client::connect(broker.bootstrap());
    write(&mut writer, TOPIC, 1, 10);

    let pid = Pid::from_raw(broker.pid().try_into().unwrap());
    let usual = prlimit(pid, Resource::Nofile, Rlimit { current: Some(3), maximum: Some(1024) }).unwrap();
    let writing = std::thread::spawn(move || (0..20).for_each(|_| write(&mut writer, TOPIC, 1, 900_000)));
    assert!(reader.request(VERSION, &fetch_request(TOPIC, [(0, 0)].into_iter()).with_max_wait_ms(FOR_EVER_MS)));
    let _unaccepted = [broker.bootstrap(); 3].map(|address| TcpStream::connect(address).unwrap());
    broker.await_log("storage waits for a file descriptor");
    broker.await_log("accepting a connection failed");
    prlimit(pid, Resource::Nofile, usual).unwrap();

    writing.join().unwrap();
    assert!(records_bytes(&reader.response::<FetchRequest>(VERSION, PATIENCE).unwrap()) > 70_000);
    Consumer::new(broker.bootstrap(), TOPIC, 2).read_up_to(&[1, 21]);
    assert!(broker.metric(RETRIES) > 0 && !broker.log().contains("damaged"), "{}", broker.log_tail());
    broker.stop();
}
