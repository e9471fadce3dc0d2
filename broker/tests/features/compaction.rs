//! A compacted topic.

mod decompression;

use thalweg_testkit::{Broker, Options, await_output, operate};

const READ: &str = "consume table -e -f %o:%k=%s,";
const COMPACTED: &str = "1:b=1,3:a=3,4:c=1,";

#[test]
fn the_last_value_of_each_key_keeps_its_offset_through_kill_9() {
    let settings = ["log.cleaner.backoff.ms=200", "log.cleaner.min.cleanable.ratio=0.01"];
    let mut broker = Broker::start(Options::default().settings(&settings));
    operate(broker.bootstrap(), "topic create table -p 1 -c cleanup.policy=compact -c segment.ms=1");
    operate(broker.bootstrap(), "produce table -K : a:1 b:1 a:2 a:3");

    // The active segment is not compacted, and this record seals it.
    operate(broker.bootstrap(), "produce table -K : c:1");
    await_output(broker.bootstrap(), READ, COMPACTED);

    broker.kill9();
    broker.restart();
    await_output(broker.bootstrap(), READ, COMPACTED);
}
