//! Subscription requests and pushes, with a manual clock.

#![expect(clippy::unwrap_used, reason = "tests")]

use prost::Message as _;
use thalweg_coordinator::MonotonicMs;
use thalweg_protocol::records::compression::compress;

use super::*;
use crate::telemetry::otlp::{
    AnyValue, Data, Gauge, KeyValue, Metric, MetricsData, Number, NumberPoint, Resource, ResourceMetrics, Scalar,
    ScopeMetrics, Sum, Temporality,
};

const START: MonotonicMs = MonotonicMs(1_000_000);

fn after(ms: i64) -> MonotonicMs {
    MonotonicMs(START.0 + ms)
}

fn id(number: u128) -> Uuid {
    Uuid::from_u128(0xabcd_0000 + number)
}

fn about(number: u128, client_id: &str) -> About {
    About::new(id(number), client_id, ("apache-kafka-java", "4.3.1"), "10.0.0.1:999".parse().unwrap())
}

fn subscription(metrics: &str, interval_ms: &str, matches: &str) -> Subscription {
    let pairs = [("metrics", metrics), ("interval.ms", interval_ms), ("match", matches)];
    Subscription::parse(&pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).into()).unwrap()
}

fn push<'a>(number: u128, wanted: &Wanted, metrics: &'a [u8]) -> Push<'a> {
    Push {
        id: id(number),
        subscription_id: wanted.subscription_id,
        terminating: false,
        compression: 0,
        metrics,
        size_max_bytes: 10_000,
    }
}

fn point(value: Number, topic: &str) -> NumberPoint {
    let text = AnyValue { value: Some(Scalar::Text(topic.to_owned())) };
    NumberPoint { attributes: vec![KeyValue { key: "topic".to_owned(), value: Some(text) }], value: Some(value) }
}

/// A gauge of 1.5, and `count` counted since the last push.
fn metrics(count: i64) -> Vec<u8> {
    let gauge = Data::Gauge(Gauge { points: vec![point(Number::Double(1.5), "a\"b")] });
    let temporality = Temporality::Delta as i32;
    let sum = Data::Sum(Sum { points: vec![point(Number::Int(count), "t")], temporality, is_monotonic: true });
    let metrics = [("org.apache.kafka.lag", gauge), ("org.apache.kafka.sent", sum)];
    let metrics = metrics.map(|(name, data)| Metric { name: name.to_owned(), data: Some(data) });
    let scope = ScopeMetrics { metrics: metrics.into() };
    MetricsData { resources: vec![ResourceMetrics { resource: None, scopes: vec![scope] }] }.encode_to_vec()
}

fn page(clients: &Clients) -> String {
    crate::telemetry::page::render(clients)
}

#[test]
fn what_is_wanted_comes_from_every_subscription_that_fits() {
    let subscriptions = [
        subscription("a.,b.", "5000", "client_id=one"),
        subscription("b.,c.", "9000", ""),
        subscription("*", "7000", "client_software_version=9.*"),
    ];
    let mut clients = Clients::default();
    let one = clients.get(id(1), about(1, "one"), &subscriptions, START).unwrap();
    assert_eq!((one.metrics, one.interval_ms), (Arc::new(["a.", "b.", "c."].map(str::to_owned).into()), 5000));
    let two = clients.get(id(2), about(2, "two"), &subscriptions, START).unwrap();
    assert_eq!((two.metrics, two.interval_ms), (Arc::new(["b.", "c."].map(str::to_owned).into()), 9000));
    let three = clients.get(id(3), about(3, "three"), &[], START).unwrap();
    assert_eq!((three.metrics.len(), three.interval_ms), (0, INTERVAL_MS_DEFAULT));
    let all = [subscription("x", "5000", ""), subscription("*", "6000", "")];
    let four = clients.get(id(4), about(4, "four"), &all, START).unwrap();
    assert_eq!(*four.metrics, BTreeSet::from(["*".to_owned()]));
}

#[test]
fn clients_share_their_list_of_metrics_and_old_lists_are_freed() {
    let mut clients = Clients::default();
    for metric in ["a.", "b.", "c.", "d."] {
        let subscriptions = [subscription(metric, "5000", "")];
        let [one, two] =
            [1, 2].map(|number| clients.get(id(number), about(number, "c"), &subscriptions, START).unwrap());
        assert!(Arc::ptr_eq(&one.metrics, &two.metrics));
        assert!(clients.lists.0.len() <= 2);
    }
}

#[test]
fn who_comes_too_early_is_throttled() {
    let subscriptions = [subscription("*", "1000", "")];
    let mut clients = Clients::default();
    let wanted = clients.get(id(1), about(1, "c"), &subscriptions, START).unwrap();
    let early = clients.get(id(1), about(1, "c"), &subscriptions, after(999));
    assert_eq!(early, Err(ErrorCode::ThrottlingQuotaExceeded));
    let bytes = metrics(1);
    let send =
        |clients: &mut Clients, ms, push: Push<'_>| clients.push(about(1, "c"), &push, &subscriptions, after(ms));
    // The first push may follow the question at once; the next is a whole interval later.
    assert_eq!(send(&mut clients, 999, push(1, &wanted, &bytes)), Ok(()));
    assert_eq!(send(&mut clients, 1998, push(1, &wanted, &bytes)), Err(ErrorCode::ThrottlingQuotaExceeded));
    assert_eq!(send(&mut clients, 1999, push(1, &wanted, &bytes)), Ok(()));
    // The last one may come early, and nothing after it.
    let last = Push { terminating: true, ..push(1, &wanted, &bytes) };
    assert_eq!(send(&mut clients, 2000, last), Ok(()));
    assert_eq!(send(&mut clients, 9000, push(1, &wanted, &bytes)), Err(ErrorCode::InvalidRequest));
}

#[test]
fn who_knows_an_old_subscription_asks_again_at_once() {
    let mut clients = Clients::default();
    let before = [subscription("a.", "1000", "")];
    let old = clients.get(id(1), about(1, "c"), &before, START).unwrap();
    let now = [subscription("b.", "1000", "")];
    let refused = clients.push(about(1, "c"), &push(1, &old, &metrics(1)), &now, after(10));
    assert_eq!(refused, Err(ErrorCode::UnknownSubscriptionId));
    let new = clients.get(id(1), about(1, "c"), &now, after(20)).unwrap();
    assert_ne!(new.subscription_id, old.subscription_id);
    assert_eq!(clients.push(about(1, "c"), &push(1, &new, &metrics(1)), &now, after(1010)), Ok(()));
    assert_eq!(clients.get(id(1), about(1, "c"), &now, after(1020)), Err(ErrorCode::ThrottlingQuotaExceeded));
}

#[test]
fn bad_pushes_get_kafkas_codes_and_keep_what_was_there() {
    let subscriptions = [subscription("*", "100", "")];
    let mut clients = Clients::default();
    let wanted = clients.get(id(1), about(1, "c"), &subscriptions, START).unwrap();
    let (good, large, garbage) = (metrics(1), vec![0; 10_001], vec![0xff; 50]);
    let bomb = compress(Compression::Zstd.into(), &vec![0; 1 << 20]).unwrap();
    assert_eq!(clients.push(about(1, "c"), &push(1, &wanted, &good), &subscriptions, START), Ok(()));
    let before = page(&clients);
    let base = |metrics| push(1, &wanted, metrics);
    let cases = [
        (Push { id: Uuid::nil(), ..base(&good) }, ErrorCode::InvalidRequest),
        (Push { subscription_id: 0, ..base(&good) }, ErrorCode::UnknownSubscriptionId),
        (Push { compression: 9, ..base(&good) }, ErrorCode::UnsupportedCompressionType),
        (base(&large), ErrorCode::TelemetryTooLarge),
        (base(&garbage), ErrorCode::InvalidRecord),
        (Push { compression: 4, ..base(&garbage) }, ErrorCode::InvalidRecord),
        (Push { compression: 4, ..base(&bomb) }, ErrorCode::InvalidRecord),
    ];
    for (at, (push, code)) in (1..).zip(cases) {
        assert_eq!(clients.push(about(1, "c"), &push, &subscriptions, after(at * 1000)), Err(code), "{push:?}");
    }
    assert_eq!(page(&clients), before);
}

#[test]
fn sums_add_up_and_gauges_follow_in_every_compression() {
    let subscriptions = [subscription("*", "100", "")];
    let mut clients = Clients::default();
    let wanted = clients.get(id(1), about(1, "c\n"), &subscriptions, START).unwrap();
    for (at, compression) in (0..).zip(Compression::ALL) {
        let bytes = compress(compression.into(), &metrics(10)).unwrap();
        let push = Push { compression: compression.id() as i8, ..push(1, &wanted, &bytes) };
        assert_eq!(clients.push(about(1, "c\n"), &push, &subscriptions, after(at * 100)), Ok(()), "{compression:?}");
    }
    let who = format!(
        "client_id=\"c\\n\",client_instance_id=\"{}\",client_software_name=\"apache-kafka-java\",client_software_version=\"4.3.1\"",
        thalweg_protocol::uuid_text(id(1).as_bytes())
    );
    let expected = format!(
        "# HELP thalweg_client_org_apache_kafka_lag Pushed by clients.\n\
         # TYPE thalweg_client_org_apache_kafka_lag gauge\n\
         thalweg_client_org_apache_kafka_lag{{{who},topic=\"a\\\"b\"}} 1.5\n\
         # HELP thalweg_client_org_apache_kafka_sent_total Pushed by clients.\n\
         # TYPE thalweg_client_org_apache_kafka_sent_total counter\n\
         thalweg_client_org_apache_kafka_sent_total{{{who},topic=\"t\"}} 50\n"
    );
    assert_eq!(page(&clients), expected);
    clients.expire(after(400 + SILENCE_MS_MIN));
    assert_eq!(page(&clients), expected);
    clients.expire(after(401 + SILENCE_MS_MIN));
    assert_eq!((page(&clients), clients.series_count), (String::new(), 0));
}

/// A scrape fails as a whole where a name has two types, or a series two values.
#[test]
fn metrics_that_come_to_one_name_share_it() {
    let subscriptions = [subscription("*", "100", "")];
    let mut clients = Clients::default();
    let gauge = |name: &str, value: i64, topic: &str| {
        let points = vec![point(Number::Int(value), topic)];
        Metric { name: name.to_owned(), data: Some(Data::Gauge(Gauge { points })) }
    };
    let points = vec![point(Number::Int(1), "t")];
    let sum = Sum { points, temporality: Temporality::Delta as i32, is_monotonic: true };
    let counter = Metric { name: "app.requests".to_owned(), data: Some(Data::Sum(sum)) };
    let metrics =
        vec![counter, gauge("app.requests.total", 2, "u"), gauge("lag.now", 3, "t"), gauge("lag-now", 4, "t")];
    let scopes = vec![ScopeMetrics { metrics }];
    let bytes = MetricsData { resources: vec![ResourceMetrics { resource: None, scopes }] }.encode_to_vec();
    let wanted = clients.get(id(1), about(1, "c"), &subscriptions, START).unwrap();
    assert_eq!(clients.push(about(1, "c"), &push(1, &wanted, &bytes), &subscriptions, START), Ok(()));
    let page = page(&clients);
    let types: Vec<&str> = page.lines().filter(|line| line.starts_with("# TYPE")).collect();
    let expected = ["# TYPE thalweg_client_app_requests_total untyped", "# TYPE thalweg_client_lag_now gauge"];
    assert_eq!(types, expected);
    let values: Vec<&str> = page.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(
        matches!(values[..], [a, b, c] if a.ends_with("t\"} 1") && b.ends_with("u\"} 2") && c.ends_with("} 4")),
        "{page}"
    );
}

#[test]
fn only_what_is_wanted_is_shown() {
    let mut clients = Clients::default();
    let mut shown = |subscriptions: &[Subscription], at: i64| {
        let wanted = clients.get(id(1), about(1, "c"), subscriptions, after(at)).unwrap();
        let pushed = clients.push(about(1, "c"), &push(1, &wanted, &metrics(1)), subscriptions, after(at));
        assert_eq!(pushed, Ok(()));
        (page(&clients).lines().filter(|line| !line.starts_with('#')).count(), clients.series_count)
    };
    assert_eq!(shown(&[], 0), (0, 0));
    assert_eq!(shown(&[subscription("*", "100", "")], 1), (2, 2));
    assert_eq!(shown(&[subscription("org.apache.kafka.la", "100", "")], 2), (1, 1));
    assert_eq!(shown(&[], 3), (0, 0));
}

#[test]
fn memory_is_bounded_whatever_is_pushed() {
    let subscriptions = [subscription("*", "100", "")];
    let mut clients = Clients::default();
    let metric = |at: usize| {
        let data = Some(Data::Gauge(Gauge { points: vec![point(Number::Int(1), "t")] }));
        Metric { name: format!("m{at}"), data }
    };
    let scope = ScopeMetrics { metrics: (0..3000).map(metric).collect() };
    let bytes =
        MetricsData { resources: vec![ResourceMetrics { resource: None, scopes: vec![scope] }] }.encode_to_vec();
    for number in 0..40 {
        let wanted = clients.get(id(number), about(number, "c"), &subscriptions, START).unwrap();
        let push = Push { size_max_bytes: 1 << 20, ..push(number, &wanted, &bytes) };
        assert_eq!(clients.push(about(number, "c"), &push, &subscriptions, START), Ok(()));
    }
    assert_eq!(clients.series_count, TELEMETRY_SERIES_MAX);
    assert_eq!(clients.iter().map(|client| client.series.len()).sum::<usize>(), TELEMETRY_SERIES_MAX);
    for number in 40..TELEMETRY_CLIENTS_MAX as u128 + 10 {
        clients.get(id(number), about(number, "c"), &subscriptions, START).unwrap();
    }
    assert_eq!((clients.by_id.len(), clients.order.len()), (TELEMETRY_CLIENTS_MAX, TELEMETRY_CLIENTS_MAX));
    assert!(clients.by_id.contains_key(&id(10)) && !clients.by_id.contains_key(&id(9)));
}

#[test]
fn labels_that_no_page_may_have_and_names_that_are_too_long_are_left_out() {
    let subscriptions = [subscription("*", "100", "")];
    let mut clients = Clients::default();
    let attribute = |key: &str, text: &str| KeyValue {
        key: key.to_owned(),
        value: Some(AnyValue { value: Some(Scalar::Text(text.to_owned())) }),
    };
    let metric = |name: &str, attributes: Vec<KeyValue>| {
        let points = vec![NumberPoint { attributes, value: Some(Number::Int(1)) }];
        Metric { name: name.to_owned(), data: Some(Data::Gauge(Gauge { points })) }
    };
    let metrics = vec![
        metric("kept", vec![attribute("", "a"), attribute("__name__", "b"), attribute("label", "c")]),
        metric("long", vec![attribute("label", &"x".repeat(2000))]),
        metric("many", vec![attribute("", ""); 2000]),
    ];
    // Nothing of a resource that has too many itself.
    let crowded = Resource { attributes: vec![attribute("", ""); 100_000] };
    let points = vec![NumberPoint { attributes: Vec::new(), value: Some(Number::Int(1)) }; 100_000];
    let crowd = vec![Metric { name: "crowd".to_owned(), data: Some(Data::Gauge(Gauge { points })) }];
    let resources = vec![
        ResourceMetrics { resource: Some(crowded), scopes: vec![ScopeMetrics { metrics: crowd }] },
        ResourceMetrics { resource: None, scopes: vec![ScopeMetrics { metrics }] },
    ];
    let bytes = MetricsData { resources }.encode_to_vec();
    let wanted = clients.get(id(1), about(1, "c"), &subscriptions, START).unwrap();
    let push = Push { size_max_bytes: 8 << 20, ..push(1, &wanted, &bytes) };
    assert_eq!(clients.push(about(1, "c"), &push, &subscriptions, START), Ok(()));
    assert_eq!(clients.series_count, 1);
    assert!(page(&clients).contains("\",label=\"c\"} 1\n"), "{}", page(&clients));
}
