//! Every API gets its largest, longest and most repetitive requests, under a cap of 1.3 times the node's budgets. Each
//! must get a clear answer, and none may hold a core.
//!
//! `THALWEG_TEST_APIS=Fetch,ListOffsets` selects APIs.

use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::create_acls_request::AclCreation;
use thalweg_protocol::messages::describe_configs_request::DescribeConfigsResource;
use thalweg_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use thalweg_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use thalweg_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use thalweg_protocol::messages::{
    ApiKey, CreateAclsRequest, DescribeConfigsRequest, DescribeGroupsRequest, GroupId, JoinGroupRequest,
    OffsetCommitRequest, OffsetFetchRequest, TopicName,
};
use thalweg_testkit::{Broker, ControlGroup, Options, Signal, eventually, skip};

use super::memory_kib;
use super::swollen::{Growth, Swelling};
use crate::every_api::{World, body, flexible, request};
use crate::fields::{self, Worlds};
use crate::wire::{CORRELATION, Client, PATIENCE, Reply, frame, header, request_frame};

const WIDE_TOPIC: &str = "wide";
const WIDE_PARTITIONS: i32 = 500;

#[derive(Clone, Copy)]
struct Form {
    /// `thalweg.memory.bytes`. The other two budgets have half as much each.
    memory_bytes: u64,
    /// The price of each request.
    price_bytes: usize,
}

const SHORT: Form = Form { memory_bytes: 128 << 20, price_bytes: 6 << 20 };
/// The highest price that the default memory of one core allows.
const LONG: Form = Form { memory_bytes: 256 << 20, price_bytes: 96 << 20 };

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Rights {
    All,
    None,
}

#[test]
fn no_extreme_request_harms_a_node() {
    sweep(SHORT, Rights::All, fields::newest_versions());
}

#[test]
fn no_extreme_request_without_rights_harms_a_node() {
    sweep(SHORT, Rights::None, fields::newest_versions());
}

#[test]
#[ignore = "long form: .ci/full extremes"]
fn no_request_at_the_limits_harms_a_node() {
    sweep(LONG, Rights::All, oldest_and_newest_versions());
}

#[test]
#[ignore = "long form: .ci/full extremes"]
fn no_request_at_the_limits_without_rights_harms_a_node() {
    sweep(LONG, Rights::None, oldest_and_newest_versions());
}

#[test]
fn a_request_beyond_the_budget_is_refused_with_its_reason() {
    let Some(mut node) = Node::start(LONG, Rights::All) else { return };
    let mut request = header(ApiKey::ListGroups, 0);
    request.resize(100 << 20, 0);

    assert!(matches!(node.send(&request), Reply::Closed));
    node.broker.await_log("bytes of memory, and thalweg.memory.bytes allows 100663296");
    assert_eq!(node.memory_excess(), None);
}

#[test]
fn large_responses_take_turns_and_arrive_whole() {
    const CLIENTS: usize = 100;
    let Some(mut node) = Node::start(SHORT, Rights::All) else { return };
    let group = GroupId(StrBytes::from_static_str("heavy"));
    commit_long_metadata(&mut node.client, &group);

    let all_offsets = OffsetFetchRequestGroup::default().with_group_id(group).with_topics(None);
    let fetch = request_frame(8, &OffsetFetchRequest::default().with_groups(vec![all_offsets]));
    std::thread::scope(|scope| {
        for _ in 0..CLIENTS {
            scope.spawn(|| {
                let mut client = Client::connect(node.broker.bootstrap());
                assert!(client.send(&fetch));
                let response = client.response::<OffsetFetchRequest>(8, PATIENCE).unwrap();
                assert_eq!(response.groups[0].topics[0].partitions.len(), WIDE_PARTITIONS as usize);
            });
        }
    });
    assert_eq!(node.memory_excess(), None);
}

#[test]
fn a_repeated_join_pays_for_the_members_in_its_response() {
    const CLIENTS: usize = 100;
    const MEMBERS: usize = 4;
    const METADATA_BYTES: usize = 3 << 20;
    let Some(mut node) = Node::start(SHORT, Rights::All) else { return };
    let protocol = JoinGroupRequestProtocol::default().with_name(StrBytes::from_static_str("range"));
    let join = JoinGroupRequest::default()
        .with_group_id(GroupId(StrBytes::from_static_str("heavy")))
        .with_protocol_type(StrBytes::from_static_str("other"))
        .with_session_timeout_ms(600_000)
        .with_rebalance_timeout_ms(600_000);

    // The leader's own metadata is short, and so is its request.
    let of_leader = join.clone().with_protocols(vec![protocol.clone()]);
    let joined = eventually(|| {
        let joined = node.client.ask(3, &of_leader);
        if joined.error_code == 0 { Ok(joined) } else { Err(format!("{joined:?}")) }
    });
    let of_leader = of_leader.with_member_id(joined.member_id);
    let of_member = join.with_protocols(vec![protocol.with_metadata(vec![0; METADATA_BYTES].into())]);
    let mut members: Vec<_> = (1..MEMBERS).map(|_| Client::connect(node.broker.bootstrap())).collect();
    for member in &mut members {
        assert!(member.request(3, &of_member));
    }
    // The leader's join ends the round, which must have all members by then.
    let describe = DescribeGroupsRequest::default().with_groups(vec![of_leader.group_id.clone()]);
    eventually(|| match node.client.ask(5, &describe).groups[0].members.len() {
        MEMBERS => Ok(()),
        count => Err(format!("{count} members")),
    });

    let mut clients: Vec<_> = (0..CLIENTS).map(|_| Client::connect(node.broker.bootstrap())).collect();
    for client in &mut clients {
        client.ask(5, &describe.clone().with_groups(Vec::new()));
    }
    node.broker.pause();
    for client in &mut clients {
        assert!(client.request(3, &of_leader));
    }
    node.broker.signal(Signal::Continue);
    // The others are slow meanwhile, and may lose their connections for that.
    for client in clients.iter_mut().rev() {
        match client.response::<JoinGroupRequest>(3, PATIENCE) {
            Ok(joined) => assert_eq!(joined.members.len(), MEMBERS),
            Err(reply) => assert!(matches!(reply, Reply::Closed), "{reply:?}"),
        }
    }
    assert_eq!(node.memory_excess(), None);
    assert_eq!(node.client.ask(3, &of_leader).members.len(), MEMBERS);
}

#[test]
fn a_response_that_can_never_fit_names_its_missing_items() {
    const POLICY_VIOLATION: i16 = 44;
    let Some(mut node) = Node::start(SHORT, Rights::All) else { return };
    let resource = DescribeConfigsResource::default()
        .with_resource_type(2)
        .with_resource_name(StrBytes::from_static_str(WIDE_TOPIC))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource; 5000]);

    assert!(node.client.request(4, &request.with_include_documentation(true).with_include_synonyms(true)));
    let Reply::Answer(answer) = node.client.reply_of_any_size(PATIENCE) else { panic!("no answer") };
    let results = thalweg_client::frame::decode::<DescribeConfigsRequest>(answer, 4, CORRELATION).unwrap().results;
    assert_eq!(results.len(), 5000);
    assert!(results.iter().all(|result| result.configs.is_empty() == (result.error_code == POLICY_VIOLATION)));
    assert_eq!([results[0].error_code, results[4999].error_code], [0, POLICY_VIOLATION]);
    assert_eq!(node.memory_excess(), None);
}

fn oldest_and_newest_versions() -> impl Iterator<Item = (ApiKey, i16)> {
    let apis = thalweg_server::dispatch::APIS.iter();
    let oldest = apis.filter(|api| api.versions.min < api.versions.max).map(|api| (api.key, api.versions.min));
    fields::newest_versions().chain(oldest)
}

/// One API's requests share a node. If they harm it, each is repeated on a fresh node. That names the request, and a
/// step that only the host has made long does not count.
fn sweep(form: Form, rights: Rights, versions: impl Iterator<Item = (ApiKey, i16)>) {
    let selected = std::env::var("THALWEG_TEST_APIS").ok();
    let is_selected = |key| selected.as_ref().is_none_or(|all| all.split(',').any(|name| name == format!("{key:?}")));
    let start = || Node::start(form, rights);
    let Some(mut node) = start() else { return };

    let (mut sent, mut harms) = (0, Vec::new());
    for (key, version) in versions.filter(|(key, _)| is_selected(*key)) {
        let swellings = Swelling::all(&body(key, version, &node.world));
        sent += swellings.len();
        if node.suffer(key, version, &swellings).is_none() {
            continue;
        }

        node = start().unwrap();
        for swelling in swellings.chunks(1) {
            let Some(harm) = node.suffer(key, version, swelling) else { continue };
            harms.push(format!("{key:?} version {version}, {:?}: {harm}", swelling[0]));
            println!("{}", harms.last().unwrap());
            node = start().unwrap();
        }
    }
    assert!(sent > 0, "no request was sent");
    assert!(harms.is_empty(), "of {sent} requests:\n{}", harms.join("\n"));
}

/// A node under its cap, with the things that requests name.
struct Node {
    broker: Broker,
    _cap: ControlGroup,
    form: Form,
    rights: Rights,
    client: Client,
    worlds: Worlds,
    world: World,
    wide_topic_id: [u8; 16],
}

impl Node {
    /// `None` skips the test.
    fn start(form: Form, rights: Rights) -> Option<Self> {
        let limit = &cap_bytes(form).to_string();
        let Ok(cap) = ControlGroup::create(("memory.limit_in_bytes", limit), ("memory.max", limit)) else {
            skip("control-groups", "without the right to make control groups");
            return None;
        };
        let broker = Broker::start(options(form).after_shell(&format!("echo $$ > '{}'", cap.members_file().display())));

        let mut client = Client::connect(broker.bootstrap());
        fields::find_coordinator(&mut client);
        let wide_topic_id = fields::create_with(&mut client, &StrBytes::from_static_str(WIDE_TOPIC), WIDE_PARTITIONS);
        let mut worlds = Worlds::default();
        let world = worlds.next(&mut client);
        if rights == Rights::None {
            deny_everything(&mut client);
        }
        Some(Self { broker, _cap: cap, form, rights, client, worlds, world, wide_topic_id })
    }

    /// Sends the requests, and returns the first harm.
    fn suffer(&mut self, key: ApiKey, version: i16, swellings: &[Swelling]) -> Option<String> {
        if self.rights == Rights::All && !swellings.is_empty() {
            self.world = self.worlds.next(&mut self.client);
        }
        (self.world.topic, self.world.topic_id) = (WIDE_TOPIC.to_owned(), self.wide_topic_id);

        for swelling in swellings {
            if self.rights == Rights::All {
                self.worlds.renew(&mut self.world, key, &mut self.client);
            }
            let swollen =
                swelling.apply(&body(key, version, &self.world), flexible(key, version), self.form.price_bytes);
            match self.send(&request(key, version, &swollen)) {
                Reply::Answer(answer) => assert_eq!(answer[..4], CORRELATION.to_be_bytes()),
                Reply::Closed if is_refused_by_closing(key, version, swelling.growth) && self.broker.is_running() => {}
                other => return Some(format!("{other:?}; the log ends with\n{}", self.broker.log_tail())),
            }
        }
        self.memory_excess().or_else(|| self.long_steps())
    }

    fn send(&mut self, request: &[u8]) -> Reply {
        let mut client = Client::connect(self.broker.bootstrap());
        if client.send(&frame(request)) { client.reply_of_any_size(PATIENCE) } else { Reply::Closed }
    }

    fn memory_excess(&self) -> Option<String> {
        let peak_bytes = memory_kib(self.broker.pid(), "VmHWM:") << 10;
        (peak_bytes > cap_bytes(self.form)).then(|| format!("a peak of {} MiB", peak_bytes >> 20))
    }

    fn long_steps(&self) -> Option<String> {
        let long = self.broker.long_steps();
        (!long.is_empty()).then(|| format!("steps of {long:?}"))
    }
}

/// The documented refusals that no response can carry.
const fn is_refused_by_closing(key: ApiKey, version: i16, growth: Growth) -> bool {
    match growth {
        Growth::TooMany => true,
        Growth::LongItems | Growth::UnderLongNames { .. } => matches!(key, ApiKey::Fetch) && version < 7,
        _ => false,
    }
}

const fn cap_bytes(form: Form) -> u64 {
    2 * form.memory_bytes * 13 / 10
}

fn options(form: Form) -> Options {
    Options::default()
        .cores(2)
        .property("thalweg.memory.bytes", form.memory_bytes)
        .property("thalweg.state.memory.bytes", form.memory_bytes / 2)
        .property("thalweg.read.cache.bytes", form.memory_bytes / 2)
        .property("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer")
        .property("allow.everyone.if.no.acl.found", true)
        .property("group.initial.rebalance.delay.ms", 0)
        .property("group.min.session.timeout.ms", 100)
}

fn deny_everything(client: &mut Client) {
    const RESOURCES: [(i8, &str); 4] = [(2, "*"), (3, "*"), (5, "*"), (4, "kafka-cluster")];
    const LITERAL: i8 = 3;
    const ALL: i8 = 2;
    const DENY: i8 = 2;

    let denial = AclCreation::default()
        .with_resource_pattern_type(LITERAL)
        .with_principal(StrBytes::from_static_str("User:*"))
        .with_host(StrBytes::from_static_str("*"))
        .with_operation(ALL)
        .with_permission_type(DENY);
    let deny =
        |(kind, name)| denial.clone().with_resource_type(kind).with_resource_name(StrBytes::from_static_str(name));
    let response = client.ask(3, &CreateAclsRequest::default().with_creations(RESOURCES.map(deny).to_vec()));
    assert!(response.results.iter().all(|result| result.error_code == 0), "{response:?}");
}

/// Offsets for the wide topic, of 2 MB in all.
fn commit_long_metadata(client: &mut Client, group: &GroupId) {
    let metadata = Some(StrBytes::from_string("m".repeat(4096)));
    for first in (0..WIDE_PARTITIONS).step_by(100) {
        let partition = OffsetCommitRequestPartition::default().with_committed_metadata(metadata.clone());
        let partitions = (first..first + 100).map(|index| partition.clone().with_partition_index(index));
        let topic = OffsetCommitRequestTopic::default().with_name(TopicName(StrBytes::from_static_str(WIDE_TOPIC)));
        let topics = vec![topic.with_partitions(partitions.collect())];
        let response = client.ask(8, &OffsetCommitRequest::default().with_group_id(group.clone()).with_topics(topics));
        assert!(response.topics[0].partitions.iter().all(|partition| partition.error_code == 0));
    }
}
