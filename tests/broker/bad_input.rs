//! What a hostile or broken client, and a mistaken operator, meet: Kafka's error code, or a closed connection with one
//! line in the log; and everybody else is served meanwhile.

mod batches;
mod extremes;
mod frames;
mod long_lists;
mod nodes;
mod random;
mod recompression;
mod swollen;

use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::time::{Duration, Instant};

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use thalweg_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use thalweg_protocol::messages::metadata_request::MetadataRequestTopic;
use thalweg_protocol::messages::{
    AlterClientQuotasRequest, GroupId, IncrementalAlterConfigsRequest, JoinGroupRequest, ListOffsetsRequest,
    MetadataRequest, TopicName,
};
use thalweg_testkit::{Broker, Options, Stopwatch};

use crate::wire::{Client, PATIENCE, Reply, request_frame};

/// `thalweg.memory.bytes` where mutants are sent.
const MEMORY_BYTES: u64 = 128 << 20;
/// The most that the broker may have had resident at any time: twice that budget, and what it takes besides.
const PEAK_MAX_KIB: u64 = 384 << 10;
/// The longest that somebody else may take. Who claims memory for a request that never comes whole has it for 30 s.
const DISTURBED_MAX: Duration = Duration::from_secs(15);
const SEED: u64 = 0x7468_616c_7765_6721;

/// One broker, one client that behaves, and all the others.
#[test]
fn other_clients_do_not_notice() {
    let options = Options::default()
        .property("socket.request.max.bytes", frames::REQUEST_MAX_BYTES)
        .property("connections.max.idle.ms", 5000);
    beside_a_healthy_client(options, misbehave);
}

#[test]
fn no_field_is_trusted() {
    mutate_fields(crate::fields::newest_versions());
}

#[test]
#[ignore = "long form: .ci/full slow"]
fn no_field_of_any_version_is_trusted() {
    mutate_fields(crate::fields::every_version());
}

/// Requests that decode and make no sense. Connections are not reaped here: that would hide an answer that is lost.
fn mutate_fields(versions: impl Iterator<Item = (thalweg_protocol::messages::ApiKey, i16)> + Send) {
    let options = Options::default()
        .property("thalweg.memory.bytes", MEMORY_BYTES)
        // The allocator keeps freed memory until the process reaches the sum of its budgets.
        .property("thalweg.state.memory.bytes", MEMORY_BYTES)
        .property("thalweg.read.cache.bytes", 16 << 20)
        .property("group.initial.rebalance.delay.ms", 0)
        .property("group.min.session.timeout.ms", 100)
        .property("group.max.session.timeout.ms", 30_000)
        // Each mutant of a share session's request has a session of its own, and none is closed.
        .property("group.share.max.share.sessions", 100_000);
    beside_a_healthy_client(options, |broker| {
        crate::fields::well_formed(broker);
        let began = Instant::now();
        let mutants = crate::fields::mutants(broker, versions);
        println!("{mutants} mutants in {:?}", began.elapsed());
        random::absurd_counts(broker);
        let readable = random::mutations(broker, SEED);
        assert!(readable > 30, "{readable} % of the random mutations reach a handler");
        let peak = memory_kib(broker.pid(), "VmHWM:");
        println!("{peak} KiB resident at most");
        assert!(peak < PEAK_MAX_KIB, "{peak} KiB resident at most, and {PEAK_MAX_KIB} are allowed");
    });
}

#[test]
fn a_long_list_takes_memory_in_proportion_to_its_bytes() {
    let mut broker = Broker::start(Options::default());
    let mut client = Client::connect(broker.bootstrap());
    assert_eq!(crate::records::create(&mut client, "listed"), 0);
    let before = memory_kib(broker.pid(), "VmHWM:");
    let topic = ListOffsetsTopic::default()
        .with_name(TopicName(StrBytes::from_static_str("listed")))
        .with_partitions(vec![ListOffsetsPartition::default(); 20_000]);
    let answer = client.ask(6, &ListOffsetsRequest::default().with_topics(vec![topic]));
    assert_eq!(answer.topics[0].partitions.len(), 20_000);
    let grown = memory_kib(broker.pid(), "VmHWM:") - before;
    assert!(grown < 64 << 10, "a request of 340 kB took {grown} KiB");
    broker.kill9();
}

/// A rebalance takes as long as its slowest member: what the others have sent must not use up what others need.
#[test]
fn members_that_wait_keep_nobody_waiting() {
    const MEMBERS: usize = 100;
    // Of it, 4 MiB are for requests of this size.
    let options = Options::default().cores(1).property("thalweg.memory.bytes", 64 << 20);
    let mut broker = Broker::start(options.property("group.initial.rebalance.delay.ms", 60_000));
    crate::fields::find_coordinator(&mut Client::connect(broker.bootstrap()));
    let range = StrBytes::from_static_str("range");
    let protocol = JoinGroupRequestProtocol::default().with_name(range).with_metadata(vec![0; 60_000].into());
    let request = JoinGroupRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("large")))
        .with_session_timeout_ms(60_000)
        .with_rebalance_timeout_ms(60_000)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![protocol]);
    let join = request_frame(3, &request);
    let mut members: Vec<Client> = (0..MEMBERS).map(|_| Client::connect(broker.bootstrap())).collect();
    for member in &mut members {
        assert!(member.send(&join));
    }
    for _ in 0..10 {
        ask_beside_them(&broker);
    }
    assert!(matches!(members[0].reply(Duration::from_millis(10)), Reply::Silence), "the members still wait");
    broker.kill9();
}

/// Members of a group whose processes have died come back while their old connections still wait for the rebalance.
#[test]
fn clients_that_leave_while_they_wait_take_no_place() {
    const CONNECTIONS: usize = 50;
    let options = Options::default().cores(2).property("max.connections", CONNECTIONS + 10);
    let mut broker = Broker::start(options.property("group.initial.rebalance.delay.ms", 600_000));
    crate::fields::find_coordinator(&mut Client::connect(broker.bootstrap()));
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("large")))
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000)
        .with_protocol_type(StrBytes::from_static_str("consumer"))
        .with_protocols(vec![JoinGroupRequestProtocol::default().with_name(StrBytes::from_static_str("range"))]);
    assert_eq!(crate::records::create(&mut Client::connect(broker.bootstrap()), "quiet"), 0);
    let fetch = crate::records::fetch("quiet").with_min_bytes(1).with_max_wait_ms(600_000);
    let requests = [request_frame(3, &join), request_frame(12, &fetch)];
    for request in requests.iter().cycle().take(CONNECTIONS) {
        assert!(Client::connect(broker.bootstrap()).send(request));
    }
    let deadline = Instant::now() + PATIENCE;
    while broker.metric("thalweg_connections") > 2 {
        assert!(Instant::now() < deadline, "{} connections are left", broker.metric("thalweg_connections"));
        std::thread::sleep(Duration::from_millis(200));
    }
    broker.kill9();
}

/// A small request, and one that is as large as theirs.
fn ask_beside_them(broker: &Broker) {
    let mut client = Client::connect(broker.bootstrap());
    client.ask(9, &MetadataRequest::default().with_topics(None));
    let named = (0..600).map(|n| Some(TopicName(StrBytes::from_string(format!("{n:0100}")))));
    let topics = named.map(|name| MetadataRequestTopic::default().with_name(name)).collect();
    client.ask(9, &MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(false));
}

/// Other nodes are somebody else, too: one that behaves as none should does no harm.
#[test]
fn clients_do_not_notice_what_calls_for_other_nodes() {
    let _ = rustix::process::setrlimit(
        rustix::process::Resource::Nofile,
        rustix::process::Rlimit { current: Some(8192), maximum: Some(8192) },
    );
    let [port] = thalweg_testkit::free_ports();
    let rpc = format!("127.0.0.1:{port}");
    let options = Options::default().property("thalweg.rpc.listener", &rpc);
    beside_a_healthy_client(options, |broker| {
        let target = nodes::Target::new(broker, &rpc);
        let before = memory_kib(broker.pid(), "VmHWM:");
        nodes::strangers(&target);
        nodes::misconfigured(&target);
        nodes::twins(&target);
        nodes::those_who_do_not_belong_yet(&target);
        nodes::mad_members(&target);
        nodes::half_introductions(&target);
        nodes::flood(&target);
        let grown = memory_kib(broker.pid(), "VmHWM:") - before;
        assert!(grown < 64 << 10, "strangers and nodes took {grown} KiB");
        nodes::greedy(&target);
        let grown = memory_kib(broker.pid(), "VmHWM:") - before;
        println!("{grown} KiB more resident at most");
        assert!(grown < 256 << 10, "one who does not read took {grown} KiB");
    });
}

fn beside_a_healthy_client(options: Options, misbehave: impl FnOnce(&Broker)) {
    let mut broker = Broker::start(options.property("auto.create.topics.enable", false));
    let (over, rounds) = (AtomicBool::new(false), AtomicI64::new(0));
    std::thread::scope(|scope| {
        let healthy = scope.spawn(|| behave(broker.bootstrap(), &over, &rounds));
        let bad = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| misbehave(&broker)));
        // On a busy machine few rounds fit in between; the broker may have come to harm all the same.
        let deadline = Instant::now() + Duration::from_secs(30);
        while rounds.load(Ordering::Acquire) <= 10 && !healthy.is_finished() && Instant::now() < deadline {
            std::thread::sleep(Duration::from_millis(20));
        }
        over.store(true, Ordering::Release);
        healthy.join().unwrap();
        bad.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        let rounds = rounds.load(Ordering::Acquire);
        assert!(rounds > 10, "{rounds} rounds of the healthy client");
    });
    assert!(!broker.log().contains("panicked"), "{}", broker.log_tail());
    broker.stop();
}

fn misbehave(broker: &Broker) {
    frames::frames(broker);
    frames::unknown_apis(broker);
    frames::api_versions_of_the_future(broker);
    frames::slow_frames(broker);
    batches::records(&mut Client::connect(broker.bootstrap()), "records");
    batches::topic_names(&mut Client::connect(broker.bootstrap()));
    flood(broker);
    let peak = memory_kib(broker.pid(), "VmHWM:");
    assert!(peak < PEAK_MAX_KIB, "{peak} KiB resident at most, and {PEAK_MAX_KIB} are allowed");
}

/// Writes and reads until it is told to stop; how often.
fn behave(bootstrap: &str, over: &AtomicBool, rounds: &AtomicI64) {
    let mut client = Client::connect(bootstrap);
    assert_eq!(crate::records::create(&mut client, "healthy"), 0);
    free_of_quotas(&mut client);

    // The stopwatch limits a round. The broker's timeout would also count a stall of the machine.
    let timeout_ms = i32::try_from(PATIENCE.as_millis()).unwrap();
    let write = crate::records::produce("healthy", crate::records::batch(b"healthy")).with_timeout_ms(timeout_ms);
    while !over.load(Ordering::Acquire) {
        let (began, round) = (Stopwatch::start(), rounds.load(Ordering::Acquire));
        let answer = client.ask(9, &write);
        let written = &answer.responses[0].partition_responses[0];
        assert_eq!((written.error_code, written.base_offset), (0, round));

        let read = client.ask(12, &crate::records::fetch("healthy"));
        let partition = &read.responses[0].partitions[0];
        assert!(partition.records.as_ref().is_some_and(|records| !records.is_empty()), "round {round}: {partition:?}");
        assert!(began.elapsed() < DISTURBED_MAX, "a round took {:?}", began.elapsed());
        rounds.store(round + 1, Ordering::Release);
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Others may set quotas for all clients: one of its user's counts more.
fn free_of_quotas(client: &mut Client) {
    let text = StrBytes::from_static_str;
    let user = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("ANONYMOUS")));
    let keys = ["producer_byte_rate", "consumer_byte_rate", "request_percentage"];
    let rates = keys.map(|key| OpData::default().with_key(text(key)).with_value(1e12));
    let entry = EntryData::default().with_entity(vec![user]).with_ops(rates.to_vec());
    let answer = client.ask(1, &AlterClientQuotasRequest::default().with_entries(vec![entry]));
    assert_eq!(answer.entries[0].error_code, 0, "{answer:?}");
}

/// Many connections that claim large frames and send little of them: memory follows what was sent.
fn flood(broker: &Broker) {
    let before = memory_kib(broker.pid(), "VmRSS:");
    let mut clients: Vec<Client> = (0..300).map(|_| Client::connect(broker.bootstrap())).collect();
    for client in &mut clients {
        client.send(&[0, 0x3f, 0, 0, 0, 3, 0]);
    }
    std::thread::sleep(Duration::from_millis(300));
    let grown = memory_kib(broker.pid(), "VmRSS:").saturating_sub(before);
    assert!(grown < 128 << 10, "300 beginnings of frames took {grown} KiB");
}

/// `VmRSS:` is what is resident now, `VmHWM:` the most that ever was.
fn memory_kib(pid: u32, field: &str) -> u64 {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
    let line = status.lines().find(|line| line.starts_with(field)).unwrap();
    line.split_whitespace().nth(1).unwrap().parse().unwrap()
}

#[test]
fn requests_that_do_not_arrive_whole() {
    let receive_max = Duration::from_millis(700);
    let options = Options::default().property("thalweg.request.receive.max.ms", receive_max.as_millis());
    let mut broker = Broker::start(options);
    frames::frames_without_end(&broker, receive_max);
    broker.stop();
}

/// Closed by a limit, with a line, and served again once the others left.
#[test]
fn too_many_connections() {
    for (key, message) in [("max.connections", "connection refused"), ("max.connections.per.ip", "connection refused")]
    {
        let broker = Broker::start(Options::default().cores(1).property(key, 3));
        let mut taken: Vec<Client> = (0..3).map(|_| Client::connect(broker.bootstrap())).collect();
        for client in &mut taken {
            client.ask(3, &thalweg_protocol::messages::ApiVersionsRequest::default());
        }
        let mut refused = Client::connect(broker.bootstrap());
        assert!(matches!(refused.reply(PATIENCE), Reply::Closed));
        frames::one_line(&broker, &refused, message);
        drop(taken);
        recovers(&broker);
    }
}

/// A limit counts from the moment in which it is set, for those who come.
#[test]
fn too_many_connections_by_a_limit_of_today() {
    let broker = Broker::start(Options::default().cores(1));
    let mut first = Client::connect(broker.bootstrap());
    let limit = AlterableConfig::default()
        .with_name(StrBytes::from_static_str("max.connections"))
        .with_value(Some(StrBytes::from_static_str("3")));
    let brokers = AlterConfigsResource::default().with_resource_type(4).with_configs(vec![limit]);
    let answer = first.ask(1, &IncrementalAlterConfigsRequest::default().with_resources(vec![brokers]));
    assert_eq!(answer.responses[0].error_code, 0, "{answer:?}");
    let deadline = Instant::now() + PATIENCE;
    let mut taken = vec![first];
    loop {
        let mut client = Client::connect(broker.bootstrap());
        let versions = client.try_ask(3, &thalweg_protocol::messages::ApiVersionsRequest::default());
        if versions.is_err() {
            break;
        }
        // The change may not be everywhere yet.
        taken.truncate(2);
        taken.push(client);
        assert!(Instant::now() < deadline, "a fourth connection is served");
    }
    assert_eq!(taken.len(), 3);
}

fn recovers(broker: &Broker) {
    let deadline = Instant::now() + PATIENCE;
    let request = request_frame(3, &thalweg_protocol::messages::ApiVersionsRequest::default());
    loop {
        let mut client = Client::connect(broker.bootstrap());
        if client.send(&request) && matches!(client.reply(PATIENCE), Reply::Answer(_)) {
            return;
        }
        assert!(Instant::now() < deadline, "no connection is served again");
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Frames that are announced and never come hold no memory that somebody else waits for.
#[test]
fn announced_lengths_claim_nothing() {
    let broker = Broker::start(Options::default());
    let mut before = Client::connect(broker.bootstrap());
    let hold: Vec<Client> = (0..40)
        .map(|_| {
            let mut client = Client::connect(broker.bootstrap());
            assert!(client.send(&[0x06, 0x00, 0x00, 0x00, 0, 3, 0, 12]));
            client
        })
        .collect();
    std::thread::sleep(Duration::from_millis(200));
    let began = Stopwatch::start();
    for client in [&mut before, &mut Client::connect(broker.bootstrap())] {
        assert_eq!(crate::records::create(client, "a b"), 17);
    }
    assert!(began.elapsed() < DISTURBED_MAX, "others waited {:?}", began.elapsed());
    drop(hold);
}
