//! The client under a broker's limits.

use thalweg_testkit::{Broker, Options};

use crate::support::{Operator, broker, unique};

fn lines(count: usize) -> String {
    (0..count).map(|number| format!("{number:099}\n")).collect()
}

#[test]
fn a_batch_above_the_topics_limit_is_split() {
    let (broker, topic) = (broker(), unique("split"));
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run(&format!("topic create {topic} -p 1 -c max.message.bytes=5000")).ok();
    operator.save("input", lines(500));
    operator.run(&format!("produce {topic} -f input -X linger.ms=1000 --timeout 50")).ok();
    assert_eq!(operator.run(&format!("consume {topic} -e")).ok(), lines(500));
}

/// The throttle time exceeds the request timeout, so a batch that is sent meanwhile would be sent again.
#[test]
fn a_throttled_producer_writes_each_record_once() {
    let broker = Broker::start(Options::default().property("quota.window.num", 2));
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run("topic create slow -p 1").ok();
    operator.run("quota set --client-id thalweg --produce 10KiB").ok();
    operator.save("input", lines(700));
    let limits = "-X batch.num.messages=650 -X linger.ms=1000 -X request.timeout.ms=3000 -X retries=0";
    operator.run(&format!("produce slow -f input --acks 1 --timeout 50 {limits}")).ok();
    assert_eq!(operator.run("consume slow -e").ok(), lines(700));
}

#[test]
fn binary_lines_on_stdin_are_written_as_they_are() {
    let (broker, topic) = (broker(), unique("binary"));
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run(&format!("topic create {topic} -p 1")).ok();
    let inputs: [&[u8]; 5] =
        [b"a\0b\0c\0d\0\n", b"\xff\xfd\x01\x02\n", b"\xff\xfe\0\0x\n", b"\x1f\x8b\x08x\n", b"PK\x03\x04\n"];
    for input in inputs {
        operator.pipe(input, &format!("produce {topic} -X batch.size=0x1000")).ok();
    }
    operator.pipe(crate::support::utf16("from PowerShell\n"), &format!("produce {topic}")).ok();
    assert_eq!(
        operator.run(&format!("consume {topic} -e")).stdout,
        [&inputs.concat()[..], b"from PowerShell\n"].concat()
    );
    operator.run(&format!("produce {topic} v -X security.protocol=ssl -X ssl.ca.location=missing")).failed();
}
