//! The regular expressions in Kafka's settings, with Java's meaning.

use fancy_regex::{Regex, RegexBuilder};
use thalweg_protocol::java_regex;

/// The size limit of one compiled expression.
const EXPRESSION_MAX_BYTES: usize = 1 << 20;
/// The characters that it takes to write a large part of an expression, such as `(a|.){99}\b`.
const LARGE_PART_LENGTH_MIN: usize = 8;
/// Some milliseconds. Only look-around, back-references and atomic groups backtrack.
const BACKTRACKING_STEPS_MAX: usize = 100_000;

/// The match is undecided. A rule must then fail, and not leave the name to the next rule.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct TooManySteps;

impl TooManySteps {
    pub const MESSAGE: &str = "a rule's regular expression needs too many steps for its name";
}

/// An expression that must match a whole text, as in Java's `matches`.
#[derive(Clone, Debug)]
pub struct WholePattern(Regex);

impl WholePattern {
    pub fn parse(pattern: &str) -> Result<Self, String> {
        // Alone first, so that a stray parenthesis cannot close the group around it.
        let alone = compile(pattern)?;
        build(pattern, &format!(r"\A(?:{})\z", alone.as_str())).map(Self)
    }

    pub fn matches(&self, text: &str) -> Result<bool, TooManySteps> {
        self.0.is_match(text).map_err(|_| TooManySteps)
    }
}

/// Whether a client's expression compiles within one limit. One that backtracks is compiled in many parts, and each
/// of them could take that much.
pub(crate) fn is_compact(pattern: &str) -> bool {
    let translated = java_regex::translate(pattern);
    if regex::RegexBuilder::new(&translated).size_limit(EXPRESSION_MAX_BYTES).build().is_ok() {
        return true;
    }
    let parts_max = pattern.len().div_ceil(LARGE_PART_LENGTH_MIN).max(1);
    RegexBuilder::new(&translated).delegate_size_limit(EXPRESSION_MAX_BYTES / parts_max).build().is_ok()
}

pub(crate) fn compile(pattern: &str) -> Result<Regex, String> {
    build(pattern, &java_regex::translate(pattern))
}

fn build(written: &str, translated: &str) -> Result<Regex, String> {
    let mut builder = RegexBuilder::new(translated);
    builder.delegate_size_limit(EXPRESSION_MAX_BYTES).backtrack_limit(BACKTRACKING_STEPS_MAX);
    builder.build().map_err(|error| format!("{written} is not a valid regular expression: {error}"))
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// A pattern, a text that Java 17 matches, and one that it does not.
    const CASES: &[[&str; 3]] = &[
        [r"(?!admin)\w+", "ann", "admin"],
        [r".*(?<!-a|-test)", "etl", "etl-test"],
        [r"(a|b)\1", "bb", "ab"],
        [r"(?<x>a|b)\k<x>", "aa", "ab"],
        [r"a*+(a|b)", "aab", "aa"],
        [r"(?>a|ab)c", "ac", "abc"],
        [r".*@\QAD.TEST\E", "a@AD.TEST", "a@ADxTEST"],
        [r"\Qa.", "a.", "ab"],
        [r"[\w-.]+", "a-b.c", "jürgen"],
        [r"(?U)\w+\p{Lower}", "jürgé", "jürgÉ"],
        [r"\p{Alpha}\P{Alpha}", "aé", "ab"],
        [r"\p{IsAlphabetic}\p{javaUpperCase}\p{IsLatin}\pL", "éÉaя", "éÉяя"],
        [r"\p{Punct}", "$", "¿"],
        [r"\h\H\v", " a\n", "a \n"],
        [r"\<\@\/\=\>", "<@/=>", "@/="],
        [r"\0101\cI\u0042\x43\e", "A\tBC\u{1b}", "A"],
        [r"(?iu)é(?-i:a)", "Éa", "ÉA"],
        [r"[a-z&&[^b]][(?U)~~]", "aU", "bU"],
        [r"(?U:\w)\w", "éa", "éé"],
        [r"(?s:.).", "\ra", "a\r"],
        [r"[+--][[:alpha:]]", "-:", "-b"],
        [r"a\R\Z", "a\r\n", "a"],
    ];

    #[test]
    fn patterns_mean_what_they_mean_in_java() {
        for [pattern, fitting, other] in CASES {
            let whole = WholePattern::parse(pattern).unwrap();
            assert_eq!([whole.matches(fitting), whole.matches(other)], [Ok(true), Ok(false)], "{pattern}");
        }
    }

    #[test]
    fn endless_backtracking_is_an_error() {
        let whole = WholePattern::parse(r"(a|a?a)+\1(?!a)b").unwrap();
        assert_eq!(whole.matches(&format!("{}cb", "a".repeat(60))), Err(TooManySteps));
    }
}
