#![expect(clippy::unwrap_used, reason = "tests")]

use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};

use super::Filter;
use crate::records::fuzzing::with_record;
use crate::records::masks::Masks;

const VALUE: &str = r#"{"id": 9007199254740993, "price": 12345678901234567890.10, "zip": "007", "ok": true, "none": null,
    "user": {"name": "A\u006en", "card_number": "4111"}, "items": [{"sku": "a"}, {"sku": "b"}], "a.b": -0.5}"#;

fn matches(text: &str, masked: &[&str]) -> Result<bool, String> {
    let headers = [(&b"trace.id"[..], Some(&b"t-1"[..])), (b"Card-Number", Some(b"4111")), (b"empty", None)];
    let filter = Filter::parse(text, 1_700_000_060_000).map_err(|flaw| flaw.problem)?;
    Ok(with_record(Masks::new(masked, None), b"42", VALUE.as_bytes(), &headers, |record| filter.matches(record)))
}

#[test]
fn the_text_and_the_tree_of_a_value_give_the_same_verdicts() {
    #[rustfmt::skip]
    let cases = [
        ("key = 42", true), ("key=42.0", false), ("key > 5", true), ("key starts 4 and key ends '2'", true),
        ("value.id = 9007199254740993", true), ("value.id = 9007199254740992", false),
        ("value.id == \"9007199254740993\"", true), ("value.price = 12345678901234567890.1", true),
        ("value.price > 12345678901234567890.09", true), ("value.price >= 1.3e19", false),
        ("value[\"a.b\"] < 0 and value['a.b'] > -0.51", true),
        ("value.zip = 007", true), ("value.zip = 7", false), ("value.ok = true", true), ("value.none = null", true),
        ("value.none = 'null'", false), ("value.gone = null", false), ("value.gone != 1", true),
        ("value.user.name = Ann", true), ("value.user.name < B", true), ("value.user.name.first exists", false),
        ("value.items[1].sku = b", true), ("value.items[2] exists", false), ("value.items contains sku", true),
        ("header.trace.id = t-1", true), ("header['empty'] = null", true), ("header.gone exists", false),
        ("partition = 3 AND offset <= 0", true), ("timestamp > -2m", true), ("timestamp > '2023-11-15 00:00'", false),
        ("key = 1 and key = 2 or key = 42", true), ("key = 1 and (key = 2 or key = 42)", false),
        ("not (key = 1)", true), ("t-1", true), ("\"sku\" and not \"gone\"", true), ("keyboard", false),
        ("key lime pie", false), ("not found", false),
    ];
    for (text, expected) in cases {
        // A mask makes the lens build a tree.
        assert_eq!((matches(text, &[]), matches(text, &["other"])), (Ok(expected), Ok(expected)), "{text}");
    }
}

#[test]
fn no_search_finds_a_masked_value() {
    for text in [
        "4111",
        "value contains 4111",
        "value.user.card_number starts 4",
        "value.user contains 4111",
        "header.Card-Number < 5000",
    ] {
        assert_eq!((matches(text, &[]), matches(text, &["user.cardnumber"])), (Ok(true), Ok(false)), "{text}");
    }
}

#[test]
fn a_mistake_in_a_comparison_is_named() {
    let (deep, long) = (format!("key = 1 and {}", "(".repeat(900)), vec!["key = 1"; 17].join(" or "));
    for (text, words) in [
        ("key =", "a value at its end"),
        ("value.a ~ b", "`exists` at `~ b`"),
        ("key = 'a", "a closing quote"),
        ("key = a b", "`and` or `or` at `b`"),
        ("offset > ten", "a number at `ten`"),
        ("timestamp > soon", "a time"),
        ("(key = 1", "`)`"),
        (&deep, "less nesting"),
        (&long, "at most 16"),
    ] {
        assert!(matches(text, &[]).unwrap_err().contains(words), "{text}");
    }
}

#[test]
fn no_text_makes_it_panic() {
    let pieces: Vec<_> =
        r#"key|value|header|.|[|]|0|-1e999999999999|"|'|\|ä| |(|)|=|>|not|and|timestamp"#.split('|').collect();
    let mut random = rand::rngs::StdRng::seed_from_u64(1);
    for _ in 0..5000 {
        let text: String = (0..random.random_range(0..12)).map(|_| *pieces.choose(&mut random).unwrap()).collect();
        let _ = matches(&text, &[]);
    }
}
