//! Files as people save them: each gives what a clean file gives, or a message that names the cause.

use std::process::Command;

use serde_json::{Value, json};
use thalweg_testkit::Program;

use crate::support::{Operator, broker, unique, utf16};

fn with_topic(test: impl FnOnce(&Operator, &str)) {
    let (broker, topic) = (broker(), unique("files"));
    let operator = Operator::new(Some(broker.bootstrap()));
    operator.run(&format!("topic create {topic} -p 1 -c max.message.bytes=500000 -c retention.ms=-1")).ok();
    test(&operator, &topic);
}

/// The records that a file adds, as `key=value[headers];`.
fn load(operator: &Operator, topic: &str, flags: &str, file: impl AsRef<[u8]>) -> String {
    operator.save("input", file);
    let summary = operator.run(format!("produce {topic} -f input --json {flags}").trim_end()).json();
    let from = &summary["partitions"][0]["first_offset"];
    operator.run(&format!("consume {topic} -e --from {from} -f %k=%s[%h];")).ok()
}

#[test]
fn line_ends_marks_and_encodings_make_no_difference() {
    let pretty = "[\n  {\n    \"key\": \"k\",\n    \"value\": \"\u{e4}\"\n  },\n  {\"value\": \"b\", \"headers\": {\"h\": \"1\"}}\n]\n";
    let cases = [
        ("", "\u{e4}bcd\n\nb\n", "NULL=\u{e4}bcd[];NULL=[];NULL=b[];"),
        ("-K :", "k:\u{e4}\n\nl:b\n", "k=\u{e4}[];l=b[];"),
        ("--json-lines", pretty, "k=\u{e4}[];NULL=b[h=1];"),
        ("--json-lines", "{\"key\":7,\"value\":{\"a\":1.10}}\n", "7={\"a\":1.10}[];"),
        ("--json-lines --ignore-unknown-fields", "{\"value\":\"v\",\"note\":1}\n", "NULL=v[];"),
        ("--json-values --key-field id", "[{\"id\":1},{\"id\":\"x\"}]\n", "1={\"id\":1}[];x={\"id\":\"x\"}[];"),
        ("--csv --key-field id", "id,a\n1,\"x,\"\"y\"\"\"\n,\n", r#"1={"id":"1","a":"x,\"y\""}[];"#),
        ("--csv", "\"a,b\";c;\n1,5;\u{e4};\n", "NULL={\"a,b\":\"1,5\",\"c\":\"\u{e4}\"}[];"),
        ("--csv", "n;a (net, EUR)\nAda;12,50\n", r#"NULL={"n":"Ada","a (net, EUR)":"12,50"}[];"#),
        ("--csv", "n,a;b\nAda,1\nBob,2\n", r#"NULL={"n":"Ada","a;b":"1"}[];NULL={"n":"Bob","a;b":"2"}[];"#),
        (
            "--csv",
            "id, n\n1, \"A, da\"\n  \n2, 5\" disk\n",
            r#"NULL={"id":"1","n":"A, da"}[];NULL={"id":"2","n":"5\" disk"}[];"#,
        ),
        ("--csv", "id,n\n1, x\n", r#"NULL={"id":"1","n":" x"}[];"#),
        ("--csv --skip-lines 2", "Title\n\na;b\n1;2\n", r#"NULL={"a":"1","b":"2"}[];"#),
        ("--csv", "a,b\n\"\"\"\" ,\"\"\n", r#"NULL={"a":"\"","b":""}[];"#),
        ("--csv", "sep=|\na|b\n1|2\n", r#"NULL={"a":"1","b":"2"}[];"#),
        ("--csv", "a\tb\n1\t2\n", r#"NULL={"a":"1","b":"2"}[];"#),
    ];
    with_topic(|operator, topic| {
        for (flags, clean, expected) in cases {
            let notepad = format!("\u{feff}{clean}\n").replace('\n', "\r\n");
            for file in [clean.into(), clean.trim_end().into(), notepad.into_bytes(), utf16(clean)] {
                assert_eq!(load(operator, topic, flags, &file), expected, "{flags}: {}", file.escape_ascii());
            }
        }
        assert_eq!(load(operator, topic, "--raw", "\u{feff}a\r\n\n"), "NULL=\u{feff}a\r[];NULL=[];");
        assert_eq!(load(operator, topic, "", "a\rb\r"), "NULL=a\rb\r[];");
        assert!(operator.run(&format!("produce {topic} -f input")).stderr.contains("carriage return alone"));
        assert_eq!(load(operator, topic, "--whole", "\u{feff}a\r\n"), "NULL=\u{feff}a\r\n[];");
        assert_eq!(load(operator, topic, "-k k --empty-is-null", "a\n\n"), "k=a[];k=NULL[];");
        let long = "x".repeat(200_000);
        assert_eq!(
            load(operator, topic, "--json-lines", json!([{"value": long}]).to_string()),
            format!("NULL={long}[];")
        );
    });
}

#[test]
fn a_mistake_in_a_file_is_named_and_writes_nothing() {
    let cases: [(_, &[u8], _); 17] = [
        ("-K :", b"a:1\r\n\r\nb\r\n", "input: line 3: there is no key separator"),
        ("--json-lines", b"{\"value\":\"a\"}\n{\"vaule\":\"b\"}\n", "did you mean `value`"),
        ("--json-lines", b"{\n\"value\":\"a\"}\n{\"partition\":1}", "line 3: topic"),
        ("--json-lines", b"[{\"value\":\"a\"},\n", "ends inside an array"),
        ("--json-lines", b"{\"value\":\"a\",\"value_hex\":\"00\"}", "more than one of value"),
        ("--json-lines", b"{\"value_base64\":\"?\"}", "value_base64 is not base64"),
        ("--json-lines", b"{\"partition\":-1}", "not negative"),
        ("--csv", b"a,b\r\n1,2\r\n3\r\n", "row 3: it has 1 cells"),
        ("--csv", b"a,b\n1,\"2\n3,4\n", "row 2: a quote is never closed"),
        ("--csv", b"a,b\n1,\"x\n2,y\n3,\"z\n", "text follows a closing quote in line 4"),
        ("--csv", b"Orders\n\na;b\n1;2\n", "--skip-lines 2"),
        ("--csv", b"Orders,,\na,b,c\n1,2,3\n", "looks like a title"),
        ("--csv", b"a\nM\xfcller\n", "CSV UTF-8"),
        (
            "--json-lines",
            b"{\"key\":\"k\",\n\"value\":\"M\xfcller\"}",
            "line 2 is not UTF-8 text: save the file as UTF-8",
        ),
        ("--csv", b"a\0,\0b\0\n\0", "save it as UTF-8"),
        ("--csv --key-field id", b"a,b\n1,2\n", "it has: a, b"),
        ("--csv", b"PK\x03\x04\x14\0\x06\0", "save it as CSV"),
    ];
    with_topic(|operator, topic| {
        for (flags, file, cause) in cases {
            operator.save("input", file);
            let outcome = operator.run(&format!("produce {topic} -f input {flags}"));
            assert!(outcome.failed().contains(cause) && outcome.stderr.contains("nothing was written"), "{outcome}");
        }
        assert_eq!(operator.run(&format!("consume {topic} -e")).ok(), "");
    });
}

#[test]
fn a_failure_after_the_first_records_says_how_to_go_on() {
    with_topic(|operator, topic| {
        let stopped = operator.pipe("a:1\nb:2\nc\nd:4\n", &format!("produce {topic} -K :"));
        assert!(
            stopped.failed().contains("2 records were written") && stopped.stderr.contains("--skip 2"),
            "{stopped}"
        );
        operator.pipe("a:1\nb:2\nc:3\nd:4\n", &format!("produce {topic} -K : --skip 2")).ok();
        assert_eq!(operator.run(&format!("consume {topic} -e")).ok(), "1\n2\n3\n4\n");

        // Only the broker can tell whether a compressed batch is too large.
        let noise: String =
            (0..200_000_u64).map(|n| format!("{:x}", n.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40)).collect();
        operator.save("input", format!("skipped\n5\n{noise}\n7\n"));
        let refused = operator.run(&format!("produce {topic} -f input --skip 1 -z lz4 -X batch.num.messages=1"));
        assert!(refused.failed().contains("max.message.bytes") && refused.stderr.contains("--skip 2"), "{refused}");

        let checked = operator.run(&format!("produce {topic} -f input"));
        assert!(
            checked.failed().contains("line 3: it takes") && checked.stderr.contains("nothing was written"),
            "{checked}"
        );
    });
}

#[test]
fn odd_records_go_around_unchanged() {
    let header = json!({"key": "\u{fffd}", "key_base64": "/w==", "value_base64": "/g=="});
    let records = [json!(0), Value::Null].map(|timestamp| {
        json!({"partition": 0, "timestamp": timestamp, "key": "", "value": "\u{feff}a\r\n", "headers": [header], "topic_partitions": 1})
    });
    with_topic(|operator, topic| {
        let lines = (0..).zip(records).map(|(offset, mut record)| {
            (record["topic"], record["offset"]) = (json!(topic), json!(offset));
            record
        });
        let lines: Vec<_> = lines.collect();
        operator.pipe(format!("{}\n{}\n", lines[0], lines[1]), &format!("produce {topic} --json-lines")).ok();
        operator.run(&format!("produce {topic} dated --timestamp 2023-11-14T22:13:20Z")).ok();
        let read = operator.run(&format!("consume {topic} -e --json")).json_lines();
        assert_eq!((&read[..2], &read[2]["timestamp"]), (&lines[..], &json!(1_700_000_000_000_i64)));
    });
}

#[test]
fn settings_and_offsets_may_be_utf_16() {
    with_topic(|operator, topic| {
        let check = |text| {
            operator.save("server.properties", utf16(text));
            let mut thalwegd = Command::new(Program::Broker.path());
            let output = thalwegd.arg("--check").arg(operator.path("server.properties")).output().unwrap();
            String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
        };
        assert_eq!(check("node.id=1\n"), "These settings are good.\n");
        assert!(check("node.id=1\nnum.partitions=x\n").contains("server.properties:2: Invalid value x"));

        operator.save("client.properties", utf16("security.protocol=TLS\n"));
        assert!(operator.run("topic list --command-config client.properties").refused().contains("=TLS is unknown"));
        operator.save("offsets.csv", utf16(&format!("{topic},0,0\n\n")));
        let plan = operator.run(&format!("group reset-offsets {topic} --from-file offsets.csv --json")).json();
        assert_eq!(plan["offsets"][0]["topic"], topic);
    });
}
