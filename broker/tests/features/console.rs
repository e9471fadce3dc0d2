//! The console's pages. `services/console/tests/` tests them in a browser.

use thalweg_testkit::{Broker, Options, eventually, free_ports, get, operate};

#[test]
fn the_pages_show_a_topic_its_record_and_its_group() {
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let options =
        Options::default().settings(&["offsets.topic.num.partitions=1", "group.initial.rebalance.delay.ms=0"]);
    let broker = Broker::start(options.property("thalweg.console.listener", &address));

    operate(broker.bootstrap(), "topic create gauges -p 1");
    operate(broker.bootstrap(), "produce gauges <flood>");
    operate(broker.bootstrap(), "consume gauges -g hydrologists -n 1");

    for (path, expected) in
        [("/topics", "gauges"), ("/topics/gauges/records/0/0", "flood"), ("/groups", "hydrologists")]
    {
        eventually(|| {
            let (status, page) = get(&address, path).map_err(|error| error.to_string())?;
            assert!(!page.contains("<flood>"), "{path} does not escape the record");

            if status == 200 && page.contains(expected) { Ok(()) } else { Err(format!("{path}: {status} {page}")) }
        });
    }
}

#[test]
fn a_dead_letter_queue_has_the_masks_of_all_topics() {
    let [port] = free_ports();
    let address = format!("127.0.0.1:{port}");
    let options = Options::default().property("thalweg.console.masks", "payments:card");
    let broker = Broker::start(options.property("thalweg.console.listener", &address));

    for (topic, is_enabled, is_masked) in [("queue", true, true), ("east.dlq.a", false, true), ("other", false, false)]
    {
        let setting = format!("errors.deadletterqueue.group.enable={is_enabled}");
        operate(broker.bootstrap(), &format!("topic create {topic} -p 1 -c {setting}"));
        operate(broker.bootstrap(), &format!(r#"produce {topic} {{"card":"4000-1234","city":"Passau"}}"#));

        for rest in ["records", "records/0/0", "download?as=decoded", "download?as=csv"] {
            let path = format!("/topics/{topic}/{rest}");
            eventually(|| {
                let (status, page) = get(&address, &path).map_err(|error| error.to_string())?;
                let is_right = page.contains("Passau") && page.contains("4000-1234") != is_masked;
                assert!(!is_masked || !page.contains("4000-1234"), "{path} shows the card");

                if is_right { Ok(()) } else { Err(format!("{path}: {status} {page}")) }
            });
        }
        let (status, _) = get(&address, &format!("/topics/{topic}/download?as=lines")).unwrap();
        assert_eq!(status, if is_masked { 403 } else { 200 }, "{topic}");
    }
}
