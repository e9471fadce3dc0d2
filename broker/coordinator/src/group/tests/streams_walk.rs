//! Random walks of the threads of a Streams application that keep to the rules: no task is ever done by two of them, no process
//! has a task's state twice, a restart finds what was answered, and once things are quiet everything is done, with its copies.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use bytes::Bytes;
use thalweg_model::metadata::ClusterImage;
use thalweg_model::security::acl::Rights;
use thalweg_protocol::StrBytes;
use thalweg_protocol::messages::streams_group_heartbeat_response::TaskIds as ToldIds;
use thalweg_protocol::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::bench::string;
use super::consumer::put_topic;
use super::consumer_walk::group;
use super::streams::{task_ids, topology};
use crate::Now;
use crate::group::{
    AppendToken, Caller, Effect, ErrorCode, GroupConfig, GroupShard, MissingTopic, ReplyToken, Response, StreamsConfig,
};

const WALKS: u64 = 200;
const STEPS: usize = 300;

/// Three parts: one that hands on what it reads to one that keeps state, and one that keeps state by itself.
const TOPOLOGY: &str = "0/src:a/sink:g-r;1/rep:g-r/log:g-l;2/src:b/log:g-m";

/// Subtopology and partition.
type Task = (String, i32);

#[derive(Clone, Debug, Default)]
struct Client {
    process: &'static str,
    epoch: i32,
    joined: bool,
    /// What it does, and what it keeps copies for.
    active: BTreeSet<Task>,
    standby: BTreeSet<Task>,
    /// What it was told to.
    told: (BTreeSet<Task>, BTreeSet<Task>),
    /// The request whose answer is still to come.
    waits: Option<ReplyToken>,
}

impl Client {
    fn drop_all(&mut self) {
        *self = Self { process: self.process, ..Self::default() };
    }

    /// Gives up what it is not to have.
    fn settle(&mut self) {
        (self.active, self.standby) = self.told.clone();
    }
}

struct Walk {
    random: u64,
    seed: u64,
    shard: GroupShard,
    config: GroupConfig,
    image: ClusterImage,
    now: Now,
    asked: u64,
    clients: BTreeMap<String, Client>,
    client_next: u64,
    appends: VecDeque<(AppendToken, Bytes)>,
    log: Vec<Bytes>,
    seen: BTreeSet<String>,
}

fn tasks(told: Option<&Vec<ToldIds>>) -> BTreeSet<Task> {
    let of = |ids: &ToldIds| {
        let id = ids.subtopology_id.to_string();
        ids.partitions.iter().map(move |partition| (id.clone(), *partition)).collect::<Vec<_>>()
    };
    told.into_iter().flatten().flat_map(of).collect()
}

/// As scripts write them.
fn text(tasks: &BTreeSet<Task>) -> String {
    tasks.iter().map(|(id, partition)| format!("{id}:{partition}")).collect::<Vec<_>>().join(",")
}

impl Walk {
    fn new(seed: u64) -> Self {
        let mut image = ClusterImage::default();
        put_topic(&mut image, "a", 3);
        put_topic(&mut image, "b", 2);
        let delay_ms = if seed.is_multiple_of(2) { 0 } else { 3_000 };
        let streams = StreamsConfig {
            group_size_max: 6,
            initial_rebalance_delay_ms: delay_ms,
            num_standby_replicas: (seed % 3) as i32,
            ..StreamsConfig::default()
        };
        let config = GroupConfig { streams, ..GroupConfig::default() };
        let mut walk = Self {
            random: seed,
            seed,
            shard: GroupShard::new(config.clone(), seed),
            config,
            image,
            now: Now::at(1),
            asked: 0,
            clients: BTreeMap::new(),
            client_next: 0,
            appends: VecDeque::new(),
            log: Vec::new(),
            seen: BTreeSet::new(),
        };
        walk.show_image();
        walk.shard.loaded(walk.now);
        walk
    }

    fn show_image(&mut self) {
        self.shard.set_image(Arc::new(self.image.clone()));
    }

    /// SplitMix64.
    fn draw(&mut self, below: usize) -> usize {
        self.random = self.random.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((z ^ (z >> 31)) % below as u64) as usize
    }

    fn pick(&mut self) -> Option<String> {
        let names: Vec<String> = self.clients.keys().cloned().collect();
        if names.is_empty() { None } else { Some(names[self.draw(names.len())].clone()) }
    }

    fn step(&mut self) {
        match self.draw(20) {
            0..=1 => self.arrive(),
            2 => self.depart(),
            3 if self.draw(3) == 0 => self.grow(),
            4 if self.draw(4) == 0 => self.reconfigure(),
            5 if self.draw(6) == 0 => self.restart(),
            6 => {
                let long = 1 + self.draw(20_000) as i64;
                self.advance(long);
            }
            7..=8 => {
                let short = 1 + self.draw(1_500) as i64;
                self.advance(short);
            }
            9..=12 => self.report(),
            _ => {
                let late = self.draw(3) == 0;
                if let Some(name) = self.pick() {
                    self.beat(&name, late);
                }
            }
        }
        self.check_exclusive();
    }

    fn arrive(&mut self) {
        let name = format!("m{}", self.client_next);
        self.client_next += 1;
        let process = ["P", "Q", "R"][self.draw(3)];
        self.clients.insert(name.clone(), Client { process, ..Client::default() });
        self.beat(&name, false);
    }

    /// Without a word, or with one. It has stopped working before.
    fn depart(&mut self) {
        let Some(name) = self.pick() else { return };
        self.clients.remove(&name);
        if self.draw(3) > 0 {
            let request = StreamsGroupHeartbeatRequest::default().with_member_id(string(&name)).with_member_epoch(-1);
            self.ask(request);
        }
    }

    /// A source grows, or an internal topic by hand.
    fn grow(&mut self) {
        let name = ["a", "b", "g-r", "g-l", "g-m"][self.draw(5)];
        let size = self.image.topic(name).map_or(0, |topic| topic.partitions.len());
        if (1..5).contains(&size) {
            put_topic(&mut self.image, name, size + 1);
            self.show_image();
        }
    }

    fn reconfigure(&mut self) {
        self.config.streams.num_standby_replicas = self.draw(3) as i32;
        self.shard.set_config(self.config.clone());
    }

    /// What a thread sends that keeps to the rules: `late`, it has not given up yet what it was told to.
    fn beat(&mut self, name: &str, late: bool) {
        let token = ReplyToken(self.asked + 1);
        let Some(client) = self.clients.get_mut(name).filter(|client| client.waits.is_none()) else { return };
        if !late {
            client.settle();
        }
        let joins = !client.joined;
        client.waits = Some(token);
        let request = StreamsGroupHeartbeatRequest::default()
            .with_member_id(string(name))
            .with_member_epoch(if joins { 0 } else { client.epoch })
            .with_rebalance_timeout_ms(if joins { 30_000 } else { -1 })
            .with_topology(joins.then(|| topology(TOPOLOGY, 0)))
            .with_process_id(joins.then(|| string(client.process)))
            .with_active_tasks(Some(task_ids(&text(&client.active))))
            .with_standby_tasks(Some(task_ids(&text(&client.standby))))
            .with_warmup_tasks(Some(Vec::new()));
        assert_eq!(self.ask(request), token);
    }

    fn ask(&mut self, request: StreamsGroupHeartbeatRequest) -> ReplyToken {
        self.asked += 1;
        let token = ReplyToken(self.asked);
        let client_host = StrBytes::from_static_str("/127.0.0.1");
        let caller =
            Caller { token: token.into(), version: 0, client_id: string("c"), client_host, rights: Rights::default() };
        let effects = self.shard.streams_heartbeat(&request.with_group_id(group()), &caller, self.now);
        self.act(effects, false);
        token
    }

    /// `failed`: what is answered is that a write was lost. Now and then an answer is lost as well.
    fn act(&mut self, effects: Vec<Effect>, failed: bool) {
        for effect in effects {
            match effect {
                Effect::Append { token, batch } => self.appends.push_back((token, batch)),
                Effect::Errand(errand) => unreachable!("there are no transactions: {errand:?}"),
                Effect::Reply { token, response } => {
                    let Response::StreamsHeartbeat(beat) = *response else { unreachable!("{response:?}") };
                    self.make(beat.missing);
                    let waiting = self.clients.iter_mut().find(|(_, client)| client.waits == Some(token));
                    let Some((name, client)) = waiting else { continue };
                    client.waits = None;
                    let name = name.clone();
                    if !failed && self.draw(20) > 0 {
                        self.hear(&name, &beat.response);
                    }
                    // An answer may take longer than the session lasts.
                    self.forget_fenced();
                }
            }
        }
    }

    /// The handler's part; it does not always work out.
    fn make(&mut self, missing: Vec<MissingTopic>) {
        for topic in missing {
            if self.image.topic(&topic.name).is_none() && self.draw(2) == 0 {
                put_topic(&mut self.image, &topic.name, topic.partitions as usize);
                self.show_image();
            }
        }
    }

    fn hear(&mut self, name: &str, response: &StreamsGroupHeartbeatResponse) {
        let code = ErrorCode::from_code(response.error_code).unwrap();
        self.seen.insert(code.name().to_owned());
        self.seen.extend(response.status.iter().flatten().map(|status| format!("status {}", status.status_code)));
        let Some(client) = self.clients.get_mut(name) else { return };
        match code {
            ErrorCode::None => {
                (client.joined, client.epoch) = (true, response.member_epoch);
                if response.active_tasks.is_some() {
                    client.told = (tasks(response.active_tasks.as_ref()), tasks(response.standby_tasks.as_ref()));
                    client.active.extend(client.told.0.clone());
                    client.standby.extend(client.told.1.clone());
                }
            }
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId | ErrorCode::GroupIdNotFound => client.drop_all(),
            // Tasks that went with a source that grew: it has to give them up first.
            ErrorCode::InvalidRequest => client.drop_all(),
            ErrorCode::GroupMaxSizeReached => drop(self.clients.remove(name)),
            other => panic!("{other:?}: {response:?}"),
        }
    }

    fn report(&mut self) {
        // Now and then a write is lost, and in a log all that is behind it; what was to follow from it is undone.
        let lost = self.draw(25) == 0;
        while let Some((token, batch)) = self.appends.pop_front() {
            let result = if lost { Err(ErrorCode::NotEnoughReplicas) } else { Ok(()) };
            if !lost {
                self.log.push(batch);
            }
            let effects = self.shard.appended(token, result, self.now);
            self.act(effects, lost);
            if !lost {
                break;
            }
            self.forget_fenced();
        }
    }

    fn advance(&mut self, by_ms: i64) {
        let until = self.now.monotonic.plus(by_ms);
        while let Some(at) = self.shard.next_deadline().filter(|at| *at <= until) {
            self.now.pass_until(at);
            let effects = self.shard.tick(self.now);
            self.act(effects, false);
        }
        self.now.pass_until(until);
        self.forget_fenced();
    }

    /// Threads know as well when their time is over.
    fn forget_fenced(&mut self) {
        let known = self.shard.streams_members("g");
        for (name, client) in &mut self.clients {
            if client.joined && !known.contains(name) {
                let waits = client.waits;
                client.drop_all();
                client.waits = waits;
            }
        }
    }

    /// A new leader reads what is durable; whoever waits asks again.
    fn restart(&mut self) {
        self.appends.clear();
        self.seed += 1;
        self.shard = GroupShard::new(self.config.clone(), self.seed);
        self.show_image();
        self.log.iter().for_each(|batch| self.shard.load(batch).unwrap());
        let effects = self.shard.loaded(self.now);
        self.act(effects, false);
        self.clients.values_mut().for_each(|client| client.waits = None);
        self.forget_fenced();
    }

    fn check_exclusive(&self) {
        let mut doing: BTreeMap<&Task, &str> = BTreeMap::new();
        let mut kept: BTreeMap<(&str, &Task), &str> = BTreeMap::new();
        for (name, client) in &self.clients {
            for task in &client.active {
                let other = doing.insert(task, name);
                assert!(other.is_none(), "seed {}: {task:?} is done by {name} and {other:?}", self.seed);
            }
            // A member may go from one role to the other; nobody else of its process gets the state before it is given up.
            for task in client.active.iter().chain(&client.standby) {
                let other = kept.insert((client.process, task), name);
                assert!(
                    other.is_none_or(|other| other == name),
                    "seed {}: {task:?} is in {} twice, {name} and {other:?}",
                    self.seed,
                    client.process
                );
            }
        }
    }

    /// Nothing happens any more but heartbeats: longer than any session or rebalance takes.
    fn settle(&mut self) {
        for round in 0..80 {
            self.advance(2_000);
            if self.clients.is_empty() {
                self.arrive();
            }
            for name in self.clients.keys().cloned().collect::<Vec<_>>() {
                self.beat(&name, false);
            }
            while let Some((token, batch)) = self.appends.pop_front() {
                self.log.push(batch);
                let effects = self.shard.appended(token, Ok(()), self.now);
                self.act(effects, false);
            }
            self.check_exclusive();
            if round == 30 {
                self.mend_topics();
            }
        }
    }

    /// Internal topics become as the application needs them.
    fn mend_topics(&mut self) {
        for topics in [["a", "g-r", "g-l"].as_slice(), &["b", "g-m"]] {
            let size = |walk: &Self, name: &str| walk.image.topic(name).map_or(0, |topic| topic.partitions.len());
            let most = topics.iter().map(|name| size(self, name)).max().unwrap();
            let there: Vec<&str> = topics.iter().copied().filter(|name| size(self, name) > 0).collect();
            there.into_iter().for_each(|name| put_topic(&mut self.image, name, most));
        }
        self.show_image();
    }

    /// Every task is done by one, and its state kept by as many other processes as there are to be.
    fn check_settled(&self) {
        let size = |name: &str| self.image.topic(name).unwrap().partitions.len() as i32;
        let all = [("0", size("a")), ("1", size("a")), ("2", size("b"))];
        let processes: BTreeSet<&str> = self.clients.values().map(|client| client.process).collect();
        let copies = (self.config.streams.num_standby_replicas as usize).min(processes.len() - 1);
        for (id, count) in all {
            for partition in 0..count {
                let task = (id.to_owned(), partition);
                let done = self.clients.values().filter(|client| client.active.contains(&task)).count();
                assert_eq!(done, 1, "seed {}: {task:?} is done by {done}: {:#?}", self.seed, self.clients);
                let kept = self.clients.values().filter(|client| client.standby.contains(&task)).count();
                assert_eq!(kept, if id == "0" { 0 } else { copies }, "seed {}: copies of {task:?}", self.seed);
            }
        }
        let described = self.shard.describe_streams(&group(), false);
        assert_eq!(&*described.group_state, "Stable", "seed {}", self.seed);
        for member in &described.members {
            let client = &self.clients[&*member.member_id];
            let text_of = |tasks: &[thalweg_protocol::messages::streams_group_describe_response::TaskIds]| {
                let told = tasks.iter().flat_map(|ids| {
                    ids.partitions.iter().map(move |partition| (ids.subtopology_id.to_string(), *partition))
                });
                text(&told.collect())
            };
            assert_eq!(text(&client.active), text_of(&member.assignment.active_tasks), "seed {}", self.seed);
            assert_eq!(text(&client.standby), text_of(&member.assignment.standby_tasks), "seed {}", self.seed);
        }
    }
}

#[test]
fn threads_that_keep_to_the_rules_never_share_a_task() {
    let mut seen = BTreeSet::new();
    for seed in 0..WALKS {
        let mut walk = Walk::new(seed);
        for _ in 0..STEPS {
            walk.step();
        }
        walk.settle();
        walk.check_settled();
        let before = walk.shard.describe_streams(&group(), false);
        walk.restart();
        // But for the partitions of internal topics, which nobody has looked at yet.
        let after = walk.shard.describe_streams(&group(), false);
        assert_eq!((before.members, before.group_epoch), (after.members, after.group_epoch), "seed {seed}");
        seen.append(&mut walk.seen);
    }
    let expected = ["NONE", "FENCED_MEMBER_EPOCH", "GROUP_MAX_SIZE_REACHED", "status 2", "status 3", "status 5"];
    assert!(expected.iter().all(|what| seen.contains(*what)), "{seen:?}");
}
