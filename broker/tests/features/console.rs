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
