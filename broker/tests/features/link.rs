//! A link between two clusters. `tests/broker/links/` has the hard situations.

use thalweg_testkit::{Broker, Options, await_output, operate};

const READ: &str = "consume orders -e -f %o:%s,";

#[test]
fn a_mirror_follows_through_kill_9_and_takes_writes_once_it_is_promoted() {
    let options = Options::default().property("offsets.topic.num.partitions", 1);
    let east = Broker::start(options.clone());
    let mut west = Broker::start(options);

    operate(east.bootstrap(), "topic create orders -p 1");
    operate(east.bootstrap(), "produce orders a b");
    operate(west.bootstrap(), &format!("link create east --from {} --topics orders", east.bootstrap()));
    await_output(west.bootstrap(), READ, "0:a,1:b,");

    west.kill9();
    operate(east.bootstrap(), "produce orders c");
    west.restart();
    await_output(west.bootstrap(), READ, "0:a,1:b,2:c,");

    operate(west.bootstrap(), "link promote east --quiet 0s");
    operate(west.bootstrap(), "produce orders d");
    assert_eq!(operate(west.bootstrap(), READ), "0:a,1:b,2:c,3:d,");
}
