//! The verdicts on JSON documents.

use thalweg_schema::wire::{Framed, SchemaKey};
use thalweg_schema::{Error, Format, Import, Result, Rigor, Schema};

const MODERN: &str = r#""$schema":"http://json-schema.org/draft/2020-12/schema#""#;
const FOURTH: &str = r#""$schema":"http://json-schema.org/draft-04/schema#""#;
const IMPORTS: [Import<'_>; 2] = [
    Import { name: "../types/count v1.json", text: r#"{"definitions":{"n":{"type":"integer"}}}"# },
    Import { name: "other", text: r#"{"$id":"https://example.com/text.json","type":"string"}"# },
];
const LIST: &str = r##"{"$id":"list","items":{"$dynamicRef":"#T"},"$defs":{"any":{"$dynamicAnchor":"T"}}}"##;

fn check(schema: &Schema, document: &str) -> Result<()> {
    schema.check(&Framed::from_body(SchemaKey::Id(1), document.as_bytes()))
}

#[test]
fn valid_documents_pass_and_others_do_not() {
    let codes: Vec<_> = (0..8000).map(|code| format!(r#"{{"const":"c{code}","title":"t"}}"#)).collect();
    let many = format!("[{}]", ["\"c7999\""; 20_000].join(","));
    let operator =
        |name| format!(r##"{{"type":"object","properties":{{"op":{{"const":"{name}"}},"of":{{"$ref":"#"}}}}}}"##);
    let operators = format!(r#""oneOf":[{{"type":"null"}},{}]"#, ["+", "-", "*", "/"].map(operator).join(","));
    let tree = |leaf| format!("{}{leaf}{}", r#"{"op":"/","of":"#.repeat(40), "}".repeat(40));
    let mut wrong = Vec::new();
    for (text, valid, invalid) in [
        (r#"{"pattern":"^.{1,255}$"}"#, r#""text""#, r#""""#),
        (r#"{"pattern":"^[\\p{L} ]{1,50}$"}"#, r#""Zoë""#, r#""1""#),
        (r#"{"pattern":"^(?!test-).+$"}"#, r#""live-1""#, r#""test-1""#),
        (r#"{"pattern":"(?i)^\\p{Alpha}++\\_a\\z"}"#, r#""x_A""#, r#""1_a""#),
        (r#"{"pattern":"^[\\w-.]+\\@x$"}"#, r#""a-b.c@x""#, r#""a b@x""#),
        (
            &format!(r#"{{{MODERN},"allOf":[{{"properties":{{"a":{{}}}}}}],"unevaluatedProperties":false}}"#),
            r#"{"a":1}"#,
            r#"{"b":1}"#,
        ),
        (&format!(r#"{{"items":{{"oneOf":[{}]}}}}"#, codes.join(",")), &many, r#"["c8000"]"#),
        (r#"{"oneOf":[{"const":"a"},{"enum":["a"]},{"const":1},{"const":"b"}]}"#, "1.0", r#""a""#),
        (
            r##"{"oneOf":[{"const":"a"},{"const":"b"},{"type":"array","items":{"$ref":"#/oneOf/1"}}]}"##,
            r#"["b"]"#,
            r#"["a"]"#,
        ),
        (r#"{"pattern":"^\\Q(a.\\E\\<\\d$"}"#, r#""(a.<1""#, r#""(a.<٣""#),
        (r#"{"dependencies":{"a":["b","b","b"]}}"#, r#"{"a":1,"b":1}"#, r#"{"a":1}"#),
        (r##"{"allOf":[{"$ref":"#"}],"type":"null"}"##, "null", "1"),
        (r#"{"maximum":9007199254740992}"#, "9007199254740992", "9007199254740993"),
        (r#"{"maximum":100000000000000000000}"#, "1e20", "100000000000000000001"),
        (r#"{"exclusiveMinimum":0.1}"#, "0.10000000000000000001", "0.100"),
        (r#"{"maximum":9007199254740992}"#, "9007199254740992.0", "9007199254740993.0"),
        (r#"{"minimum":0}"#, "1e-400", "-1e-400"),
        (r#"{"minimum":0}"#, r#""text""#, "-1e-9999999999"),
        (&format!(r#"{{{FOURTH},"maximum":1e20,"exclusiveMaximum":true}}"#), "99999999999999999999", "1e20"),
        (&format!(r#"{{{FOURTH},"type":"integer"}}"#), "100000000000000000001", "1.0"),
        (r#"{"type":"integer"}"#, "1e400", "100000000000000000000.5"),
        (r#"{"multipleOf":3}"#, "300000000000000000000003", "300000000000000000000001"),
        (r#"{"multipleOf":0.25}"#, "1e2000000000", "1e-2000000000"),
        (
            r#"{"const":{"a":[18446744073709551617]}}"#,
            r#"{"a":[18446744073709551617.0]}"#,
            r#"{"a":[18446744073709551616]}"#,
        ),
        (r#"{"enum":["a",0,18446744073709551617]}"#, "-0.0", "18446744073709551618"),
        (r#"{"anyOf":[{"const":9007199254740992},{"const":1}]}"#, "1.0", "9007199254740993.0"),
        (
            r#"{"uniqueItems":true}"#,
            "[18446744073709551617,18446744073709551618]",
            r#"[{"a":1,"b":2},{"b":2.0,"a":1}]"#,
        ),
        (r#"{"multipleOf":0.01}"#, "19.99", "19.995"),
        (r#"{"type":"string","format":"date","contentEncoding":"base64"}"#, r#""?""#, "1"),
        (&format!("{{{operators}}}"), &tree("null"), &tree("1")),
        (&format!("{{{MODERN},{operators}}}"), &tree("null"), &tree("1")),
        (&format!(r#"{{{MODERN},"anyOf":[{{"prefixItems":[{{}}]}}],"unevaluatedItems":false}}"#), "[1]", "[1,2]"),
        (
            &format!(r#"{{{MODERN},"$ref":"list","$defs":{{"a":{{"$dynamicAnchor":"T","type":"null"}},"b":{LIST}}}}}"#),
            "[null]",
            "[1]",
        ),
        (
            r#"{"examples":[[{"$id":"a"}]],"items":{"$ref":"a"},"definitions":{"a":{"$id":"a","type":"null"}}}"#,
            "[null]",
            "[1]",
        ),
        // Confluent's registry takes all of these.
        (r#"{"pattern":"^\\<a\\>$"}"#, r#""<a>""#, r#""a""#),
        (r#"{"not":{"$ref":"s.json"},"$defs":{"s":{"$id":"s.json","type":"null","format":null}}}"#, "1", "null"),
        (r##"{"$id":"my_app:a","$ref":"#s","definitions":{"100%":{"$anchor":"s","type":"null"}}}"##, "null", "1"),
        (r#"{"pattern":"^[a-z&&[^b]]\\p{XDigit}$"}"#, r#""aF""#, r#""bF""#),
        (
            r#"{"$schema":"mine","required":["a","a"],"examples":1,"definitions":{"x":{"$ref":"gone.json"}}}"#,
            r#"{"a":1}"#,
            "{}",
        ),
        (r##"{"items":{"$ref":"#/$defs/List<A, B>"},"definitions":{"List<A, B>":{"type":"null"}}}"##, "[null]", "[1]"),
        (&format!(r##"{{{MODERN},"items":[{{"$id":"#/items/0","type":"null"}}]}}"##), "[null]", "[1]"),
        (r#"{"$id":"urn:a","items":{"$ref":"../types/count v1.json#/definitions/n"}}"#, "[1]", "[1.5]"),
        (r#"{"$id":"https://example.com/a.json","items":{"$ref":"text.json"}}"#, r#"["a"]"#, "[1]"),
        (r#"{"$id":"com.shop.Order","items":{"$ref":"./other"}}"#, r#"["a"]"#, "[1]"),
    ] {
        let schema = Schema::parse(Format::Json, text, &IMPORTS, Rigor::New).unwrap();
        match (check(&schema, valid), check(&schema, invalid)) {
            (Ok(()), Err(Error::Payload(_))) => {}
            verdicts => wrong.push(format!("{text:.100}: {verdicts:?}")),
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn a_rule_that_cannot_be_checked_is_reported() {
    for text in [r#"{"multipleOf":0}"#, r#"{"pattern":"\\p{NoSuchClass}"}"#, r#"{"not":{"pattern":"^(a|aa)+\\1b"}}"#] {
        let verdict = check(&crate::parse(Format::Json, text).unwrap(), &format!("\"{}\"", "a".repeat(60)));
        assert!(matches!(verdict, Err(Error::Unchecked(_))), "{text}: {verdict:?}");
    }
}

#[test]
fn no_rule_is_ignored_under_an_unknown_meta_schema() {
    for (rules, keyword) in [
        (r#""unevaluatedProperties":false"#, "`unevaluatedProperties`"),
        (r#""properties":{"a":{"dependentRequired":{"b":["c"]}}}"#, "`dependentRequired`"),
        (r##""$ref":"#/$defs/a","required":["b"],"$defs":{"a":{}}"##, "`required`"),
    ] {
        let schema = crate::parse(Format::Json, &format!(r#"{{"$schema":"https://example.com/meta",{rules}}}"#));
        let verdict = check(&schema.unwrap(), "{}");
        assert!(matches!(&verdict, Err(Error::Unchecked(why)) if why.contains(keyword)), "{rules}: {verdict:?}");
    }
}
