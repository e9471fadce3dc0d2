//! Java's properties syntax, case by case.

use thalweg_protocol::java_text::decode_properties;
use thalweg_protocol::unicode::{self, TextError};

use crate::config::properties::parse;

/// Text, and the `(line, key, value)`s that `java.util.Properties` reads from it.
type Case = (&'static str, &'static [(usize, &'static str, &'static str)]);
const CASES: &[Case] = &[
    ("", &[]),
    ("# a\n! b\n\n   \t\n  # c", &[]),
    ("a=1", &[(1, "a", "1")]),
    ("a:1", &[(1, "a", "1")]),
    ("a 1", &[(1, "a", "1")]),
    ("a\t:\t1", &[(1, "a", "1")]),
    ("  a = 1", &[(1, "a", "1")]),
    ("a==1", &[(1, "a", "=1")]),
    ("a= :1", &[(1, "a", ":1")]),
    ("a", &[(1, "a", "")]),
    ("a=", &[(1, "a", "")]),
    ("=1", &[(1, "", "1")]),
    ("a=1 ", &[(1, "a", "1 ")]),
    ("a=b#c", &[(1, "a", "b#c")]),
    ("a=1\r\nb=2\r\n", &[(1, "a", "1"), (2, "b", "2")]),
    ("# c\ra=1\rb=2\\\r 3\r\r\nc=4", &[(2, "a", "1"), (3, "b", "23"), (6, "c", "4")]),
    ("a=1\u{85}b=2\u{2028}c", &[(1, "a", "1\u{85}b=2\u{2028}c")]),
    ("\\\n# c\n\\\n\na=1", &[(5, "a", "1")]),
    ("a=1\\\n\nb=2", &[(1, "a", "1"), (3, "b", "2")]),
    ("a=1\nb=2\na=3", &[(1, "a", "1"), (2, "b", "2"), (3, "a", "3")]),
    ("a=1,\\\n   2,\\\n\t3\nb=4", &[(1, "a", "1,2,3"), (4, "b", "4")]),
    ("a=1\\\n# not a comment", &[(1, "a", "1# not a comment")]),
    ("# a comment does not go on \\\na=1", &[(2, "a", "1")]),
    ("a=1\\\\\nb=2", &[(1, "a", "1\\"), (2, "b", "2")]),
    ("a=1\\", &[(1, "a", "1")]),
    ("a\\ b\\=c\\:d=1", &[(1, "a b=c:d", "1")]),
    ("a=\\t\\n\\r\\f\\q\\\\", &[(1, "a", "\t\n\r\u{c}q\\")]),
    ("a=\\u0041\\u00e9", &[(1, "a", "A\u{e9}")]),
    ("a=\\ud83c\\udf0a", &[(1, "a", "\u{1f30a}")]),
    ("a=\\ud83c!", &[(1, "a", "\u{fffd}!")]),
    ("\u{e9}=\u{1f30a}", &[(1, "\u{e9}", "\u{1f30a}")]),
];

#[test]
fn text_is_read_as_java_reads_it() {
    for (text, expected) in CASES {
        let properties = parse(text).unwrap();
        let found: Vec<_> = properties.iter().map(|it| (it.line, it.key.as_str(), it.value.as_str())).collect();
        assert_eq!(found, *expected, "{text:?}");
    }
}

#[test]
fn a_broken_escape_names_its_line() {
    for text in ["a=1\nb=\\u12", "a=1\n\\u00zz=1", "a=1\nb=\\u", "a=1\nb=\\\n\\u+123"] {
        assert_eq!(parse(text).unwrap_err().line, 2, "{text:?}");
    }
}

#[test]
fn only_comments_may_hold_undecodable_bytes() {
    let text = decode_properties(b"\xef\xbb\xbf# gepr\xfcft\na=r\xc3\xa9gion\n ! \xff").unwrap();
    assert_eq!(parse(&text).unwrap()[0].value, "r\u{e9}gion");

    for bytes in [&b"# \xfc\na=r\xe9gion"[..], b"\r\xe9=1", b"a=1,\\\n# \xe9", b"#\0\n\0a\0=\0"] {
        assert_eq!(decode_properties(bytes), Err(TextError::NotUtf8(2)), "{}", bytes.escape_ascii());
    }
}

#[test]
fn any_bytes_are_read_without_a_panic() {
    // A small multiplicative generator: the same bytes in every run.
    let mut state = 0x2545_f491_4f6c_dd1d_u64;
    let alphabet = b"a=:\\u0041 \t\r\n#!\xff\x0c";
    for _ in 0..2_000 {
        let bytes: Vec<u8> = (0..40)
            .map(|_| {
                state = state.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(1);
                alphabet[(state >> 33) as usize % alphabet.len()]
            })
            .collect();
        let text = unicode::decode_lossy(&bytes);
        let lines = text.split(['\n', '\r']).count();
        if let Ok(properties) = parse(&text) {
            assert!(properties.iter().all(|it| (1..=lines).contains(&it.line)));
        }
    }
}
