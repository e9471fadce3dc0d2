#![expect(clippy::unwrap_used, clippy::indexing_slicing, reason = "tests")]

use super::*;

fn parse(text: &str) -> Result<File> {
    File::parse(Path::new("f.yaml"), text)
}

#[test]
fn a_mistake_is_told_with_its_line() {
    for (text, expected) in [
        ("# nothing\n", "1: the file is empty"),
        ("topics:\n\nusers: {}", "1: expected names with values, or {} for none"),
        ("topics:\n  a:\n    partition: 1", "3: unknown key `partition`"),
        ("topics:\n  a:\n    partitions: 0", "3: `0`: expected a whole number"),
        ("topics:\n  a: {}\n  a: {}", "3: `a` stands twice"),
        ("topics:\n  a: {}\n\0  b: {}", "3: the file has a zero byte"),
        ("topics:\n  a b: {}", "2: invalid topic name"),
        ("topics: {}\n---\nusers: {}", "3: a second document"),
        ("topics: !include a.yaml", "1: tags"),
        ("users:\n  ann:\n    password: hunter2", "3: a password never stands in this file"),
        ("rules:\n- {principal: a, allow: [write], groups: [g]}", "2: none of the operations applies"),
        ("rules:\n- {principal: 'group:a', deny: [read], groups: [g]}", "2: `group:a`: expected NAME"),
        ("rules:\n- {principal: a, allow: [read], topics: [t], hosts: []}", "2: the list of hosts is empty"),
        ("rules:\n- principal: *\n", "2: "),
        ("quotas:\n- {user: a, produce: 1}\n- {user: a, consume: 1}", "3: the same clients have a quota at f.yaml:2"),
        ("quotas:\n- {user: a, connections: 1}", "2: `connections` needs `ip`"),
        ("schemas:\n  a:\n    versions: [{type: avro}]", "3: a version has either"),
        ("keep:\n  topics: ['connect-.*']", "2: `connect-.*`: this is no regular expression"),
        ("keep:\n  topics: ['ledger-a, ledger-b']", "2: `ledger-a, ledger-b`: no topic has `,`"),
        ("keep:\n  users: ['^svc-.+']", "2: `^svc-.+`: this is no regular expression"),
        ("rules:\n- {principal: a, deny: [read], topics: ['secret-.*']}", "2: topic secret-.*: this is no regular"),
        ("rules:\n- {principal: 'svc-*', deny: [read], topics: [t]}", "2: `User:svc-*` is no pattern"),
        ("roles:\n  r: {members: ['svc-*']}", "2: `svc-*`: `User:svc-*` is no pattern"),
        ("quotas:\n- {client_id: 'app-.*', produce: 1}", "2: `app-.*` would be one name"),
        ("groups:\n  billing-*: {config: {}}", "2: `billing-*` would be one name"),
        ("schemas:\n  orders-*: {compatibility: full}", "2: `orders-*` would be one name"),
        (
            "schemas:\n  a:\n    versions: [{schema: x, references: [{name: n, subject: b, label: l}]}]",
            "3: exactly one",
        ),
        (&"[".repeat(40), "1: "),
    ] {
        let message = parse(text).err().unwrap().to_string();
        assert!(
            message.starts_with(&format!("f.yaml:{expected}")) && !message.contains("hunter2"),
            "{text}: {message}"
        );
    }
}

#[test]
fn aliases_merge_and_cannot_multiply_without_end() {
    let text =
        "x-big: &big {partitions: 9, config: {retention.ms: 6.048e+08}}\ntopics:\n  no: {<<: *big, partitions: 2}";
    let topic = parse(text).unwrap().topics.unwrap().remove("no").unwrap();
    assert_eq!(topic.partitions, Some(2));
    assert_eq!(topic.config.unwrap()["retention.ms"].value, "604800000");

    let doublings: String =
        (0..40).map(|level| format!("x-{level}: &a{} [*a{level}, *a{level}]\n", level + 1)).collect();
    let failure = parse(&format!("x-: &a0 x\n{doublings}")).err().unwrap();
    assert!(failure.to_string().contains("values"), "{failure}");
}

#[test]
fn any_text_comes_back_as_it_was_written() {
    for text in [
        "a",
        "null",
        "*",
        "a: b #c",
        "\"q\"",
        "a\n\n b\n",
        "a\n\n",
        " a\nb",
        "\n",
        "a\r\nb",
        "\u{1b}[2J\u{85}é😀",
        "a\n \n\tb",
    ] {
        let mut map = Map::default();
        map.put(text, text);
        let node = yaml::parse("f", &map.yaml()).unwrap();
        let member = &node.members().unwrap()[0];
        assert_eq!([member.key.as_str(), member.node.text().unwrap()], [text; 2], "{}", map.yaml());
    }
}

#[test]
fn odd_rules_of_kafkas_tools_come_back_exactly() {
    let text = r#"rules:
      - {principal: a, allow: [read, write], topics: ["t*", "*"], groups: [g], hosts: ["::1", 10.0.0.1]}
      - {principal: "User:Group:a", deny: [all], cluster: true, token_owners: [b]}
      - {principal: a, allow: [read], topics: ["star*"], pattern: literal}
      - {principal: a, deny: [read], topics: ["secret-."], pattern: prefixed}
      - {principal: "Team:x", allow: [write], groups: [g], hosts: [laptop], pattern: prefixed}"#;
    let read = |text: &str| parse(text).unwrap().rules.unwrap().value;

    let mut written = Map::default();
    written.nest("rules", rules::write(read(text).iter()));
    assert_eq!(read(text).len(), 15);
    assert_eq!(read(&written.yaml()), read(text));
}

#[test]
fn an_entry_of_keep_that_is_meant_as_an_expression_is_refused() {
    let kept = parse("keep: {topics: ['connect.*']}").unwrap().keep.topics;
    let failure = kept.check_meaning(&["connect-offsets"], &["connect-offsets"]).unwrap_err();
    assert!(failure.to_string().contains("`connect-offsets` would go"), "{failure}");
    assert!(kept.check_meaning(&["connect.offsets", "connector"], &["connector"]).is_ok());
    assert!(kept.check_meaning(&["orders"], &["orders"]).is_ok());
}
