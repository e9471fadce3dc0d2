//! The round trips and bytes of commands about many items, and the outcome of each item in a long list.

use serde_json::{Map, Value, json};
use thalweg_client::coordinator::Key;
use thalweg_client::security::Security;
use thalweg_client::{Cluster, Connector, text};
use thalweg_protocol::messages::{InitProducerIdRequest, TransactionalId};
use thalweg_testkit::{Broker, Options};

use crate::support::{Cost, Operator, Outcome, PATIENCE, Relayed, assert_says};

/// Every budget of round trips is far below this number, so a command that asks item by item exceeds it. The budgets
/// have about half as much again as the commands need, because a confirmation may have to ask more than once.
const ITEMS: usize = 100;

/// An operator whose commands pass the relay.
struct Bench {
    relayed: Relayed,
    operator: Operator,
    /// A line for each command that has exceeded its budget.
    excesses: Vec<String>,
}

impl Bench {
    fn start() -> Self {
        let class = "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer";
        let settings = [class, "super.users=User:ANONYMOUS", "offsets.topic.num.partitions=2"];
        let relayed = Relayed::start(Options::default().settings(&settings));
        let operator = Operator::new(Some(&relayed.bootstrap));
        Self { relayed, operator, excesses: Vec::new() }
    }

    /// Runs a command that must succeed, with a budget for [`ITEMS`] items. Returns its output.
    #[track_caller]
    fn within(&mut self, round_trips_max: usize, kib_max: usize, line: &str) -> String {
        self.relayed.take_cost();
        let output = self.operator.run(line).ok();
        let Cost { round_trips, bytes } = self.relayed.take_cost();

        let kib = bytes.div_ceil(1024);
        let report = format!("{line:.50}: {round_trips} of {round_trips_max} round trips, {kib} of {kib_max} KiB");
        println!("{report}");
        if round_trips > round_trips_max || kib > kib_max {
            self.excesses.push(report);
        }
        output
    }

    /// Like [`Self::within`], for `apply --prune` of one section. `changes` is the number that it must make.
    #[track_caller]
    fn apply_within(&mut self, round_trips_max: usize, kib_max: usize, what: &str, file: Value, changes: usize) {
        self.operator.save(what, file.to_string());
        let report = self.within(round_trips_max, kib_max, &format!("apply {what} --prune --json"));
        assert_eq!(length_of(&report, "changes"), changes, "{what}");
    }

    #[track_caller]
    fn finish(self) {
        assert!(self.excesses.is_empty(), "{}", self.excesses.join("\n"));
    }

    /// Group number N gets an offset in topic number N, or in the last one.
    fn save_offsets(&self, groups: usize, topics: usize) {
        let row = |number: usize| format!("group-{number},topic-{},0,0\n", number.min(topics - 1));
        self.operator.save("offsets.csv", (0..groups).map(row).collect::<String>());
        // The first commit waits for the coordinator.
        self.operator.run("group reset-offsets group-0 --from-file offsets.csv --execute").ok();
    }
}

fn names(prefix: &str, count: usize) -> Vec<String> {
    (0..count).map(|number| format!("{prefix}-{number}")).collect()
}

fn words(prefix: &str) -> String {
    names(prefix, ITEMS).join(" ")
}

/// A map from each name to this value.
fn each(prefix: &str, value: &Value) -> Value {
    names(prefix, ITEMS).into_iter().map(|name| (name, value.clone())).collect::<Map<_, _>>().into()
}

fn quotas(count: usize) -> Value {
    let quota = |user: String| json!({"user": user, "produce": "1MiB", "consume": "2MiB"});
    json!({"quotas": names("user", count).into_iter().map(quota).collect::<Value>()})
}

fn length_of(json: &str, list: &str) -> usize {
    serde_json::from_str::<Value>(json).unwrap()[list].as_array().unwrap().len()
}

#[test]
fn commands_about_groups_keep_their_budgets() {
    let mut bench = Bench::start();
    let groups = words("group");
    bench.operator.run(&format!("topic create {}", words("topic"))).ok();
    bench.save_offsets(ITEMS, ITEMS);

    bench.within(25, 65, &format!("group reset-offsets {groups} --from-file offsets.csv --execute"));
    bench.within(25, 65, &format!("group reset-offsets {groups} --all-topics --by-duration 1h"));
    assert_eq!(length_of(&bench.within(25, 80, "group lag --json"), "groups"), ITEMS);
    assert_eq!(length_of(&bench.within(15, 18, &format!("group describe --json {groups}")), "groups"), ITEMS);
    bench.within(15, 18, "group list");
    assert_eq!(length_of(&bench.within(15, 12, &format!("group delete --json {groups}")), "deleted"), ITEMS);

    let file = json!({"groups": each("group", &json!({"config": {"consumer.session.timeout.ms": 50_000}}))});
    bench.apply_within(30, 380, "settings-of-groups", file, ITEMS);
    bench.within(10, 170, "export --only groups");
    bench.apply_within(20, 190, "no-groups", json!({"groups": {}}), ITEMS);
    bench.finish();
}

#[test]
fn commands_about_topics_keep_their_budgets() {
    let mut bench = Bench::start();
    let topics = words("topic");
    bench.within(15, 300, &format!("topic create {topics}"));
    for topic in names("topic", ITEMS) {
        bench.operator.pipe("record\n", &format!("produce {topic}")).ok();
    }

    bench.within(25, 380, &format!("topic describe {topics}"));
    bench.within(10, 320, &format!("config diff topic {topics}"));
    bench.within(10, 320, "export --only topics");
    bench.within(10, 25, "txn hanging");
    bench.within(20, 15, "cluster health");

    let limits = json!({"retention.ms": 3_600_000, "retention.bytes": 1_000_000});
    bench.apply_within(40, 800, "settings", json!({"topics": each("topic", &json!({"config": limits}))}), 2 * ITEMS);
    bench.within(20, 100, &format!("remote resume-retention --dry-run {topics}"));
    bench.within(10, 15, &format!("remote resume-retention {topics}"));
    bench.apply_within(30, 50, "partitions", json!({"topics": each("topic", &json!({"partitions": 2}))}), ITEMS);
    bench.apply_within(35, 650, "other-topics", json!({"topics": each("other", &json!({}))}), 2 * ITEMS);
    bench.within(15, 20, &format!("topic delete {}", words("other")));
    bench.finish();
}

#[test]
fn commands_about_access_keep_their_budgets() {
    let mut bench = Bench::start();
    let users = json!({"users": each("user", &json!({"password": {"file": "password"}}))});
    bench.operator.save("password", "a-long-password");
    bench.apply_within(30, 140, "new-users", users.clone(), ITEMS);
    bench.apply_within(15, 120, "same-users", users.clone(), 0);
    bench.operator.save("password", "another-long-password");
    bench.apply_within(35, 250, "new-passwords", users, ITEMS);
    bench.apply_within(25, 45, "new-quotas", quotas(ITEMS), 2 * ITEMS);

    let rule = |user: String| json!({"principal": user, "allow": ["describe"], "topics": ["orders"]});
    let rules = json!({"rules": names("user", ITEMS).into_iter().map(rule).collect::<Value>()});
    bench.apply_within(25, 20, "new-rules", rules, ITEMS);
    bench.within(10, 20, "export --only users,quotas,rules");

    // One list of all rules would add more than 2 KiB.
    bench.within(15, 5, "acl grant alice --topic orders --operation read");
    assert!(bench.within(15, 3, "acl list alice").contains("User:alice"));
    bench.within(15, 4, "acl revoke alice --all");

    bench.apply_within(30, 55, "nobody", json!({"users": {}, "quotas": [], "rules": []}), 4 * ITEMS);
    bench.finish();
}

#[test]
fn a_description_of_transactions_keeps_its_budget() {
    let mut bench = Bench::start();
    let connector = Connector::new("test", Security::default());
    let mut cluster = Cluster::connect(connector, bench.relayed.broker.bootstrap(), PATIENCE).unwrap();
    for id in names("id", ITEMS) {
        let request = InitProducerIdRequest::default()
            .with_transactional_id(Some(TransactionalId(text(&id))))
            .with_transaction_timeout_ms(60_000);
        let response = cluster.call_coordinator(Key::Transaction(&id), &request, |it| it.error_code).unwrap();
        assert_eq!(response.error_code, 0);
    }

    let described = bench.within(10, 15, &format!("txn describe --json {}", words("id")));
    assert_eq!(length_of(&described, "transactions"), ITEMS);
    bench.finish();
}

#[test]
fn a_list_beyond_the_limits_of_one_request_is_sent_in_pieces() {
    let bench = Bench::start();
    let run = |line: &str| bench.operator.run(line).ok();
    bench.operator.save("quotas", quotas(1200).to_string());
    assert_eq!(length_of(&run("apply quotas --json"), "changes"), 2400);

    run("topic create topic-0");
    bench.save_offsets(600, 1);
    run(&format!("group reset-offsets {} --from-file offsets.csv --execute", names("group", 600).join(" ")));
    let lag: Value = serde_json::from_str(&run("group lag --json")).unwrap();
    let committed = lag["groups"].as_array().unwrap().iter().filter(|group| group["partitions"][0]["committed"] == 0);
    assert_eq!(committed.count(), 600);
}

#[test]
fn topics_beyond_the_quota_of_mutations_wait_for_it() {
    let broker = Broker::start(Options::default().property("controller.quota.window.num", 1));
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run("quota set --user * --mutations 60").ok();

    let file = json!({"topics": each("topic", &json!({}))});
    assert_eq!(length_of(&operator.pipe(file.to_string(), "apply - --json").ok(), "changes"), ITEMS);
}

#[test]
fn an_item_in_trouble_neither_fails_nor_hides_the_others() {
    let bench = Bench::start();
    let report_of = |outcome: &Outcome| serde_json::from_str::<Value>(&outcome.text()).unwrap();

    bench.operator.run("topic create topic-0").ok();
    bench.save_offsets(2, 1);
    bench.operator.run("group reset-offsets group-1 --from-file offsets.csv --execute").ok();
    let outcome = bench.operator.run("group delete group-0 missing group-1 --json");
    assert_says(outcome.failed(), &["there is no group `missing`"]);
    assert_eq!(report_of(&outcome)["deleted"], json!(["group-0", "group-1"]));

    // Only the broker knows the limit of a user's name.
    let login = "{password: {env: HOME}}";
    let file = format!("users:\n  ann: {login}\n  ? {}\n  : {login}\n  cy: {login}\n", "b".repeat(2000));
    let outcome = bench.operator.pipe(file, "apply - --json");
    assert_says(outcome.failed(), &["stdin:3: cannot change user `bbb", "too long"]);
    let report = report_of(&outcome);
    let changed: Vec<_> = report["changes"].as_array().unwrap().iter().map(|change| &change["name"]).collect();
    assert_eq!(changed, ["ann", "cy"]);
    assert_says(&bench.operator.run("user list").ok(), &["ann", "cy"]);
}
