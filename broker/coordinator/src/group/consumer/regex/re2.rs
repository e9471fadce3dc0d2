//! Translates RE2/J syntax, which Kafka accepts, into the syntax of the `regex` crate.
//!
//! The parser follows `com.google.re2j.Parser` 1.8 step by step, so it rejects the same patterns. `testdata/re2j.txt`
//! holds RE2/J's results for about 3 000 generated patterns. The translation drops features that cannot affect a full
//! match of a topic name: group names and numbers, greediness and line-end handling.

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::ops::Range;

use super::re2_class::{self, is_octal};

/// The largest repeat count.
const REPETITIONS_MAX: u32 = 1_000;

const MISSING_GROUP_END: &str = "missing closing )";
const INVALID_SYNTAX: &str = "invalid or unsupported Perl syntax";
const INVALID_ESCAPE: &str = "invalid escape sequence";

/// Returns the pattern for the `regex` crate, or RE2/J's error message.
pub(crate) fn translate(pattern: &str) -> Result<String, &'static str> {
    let mut translation = Translation { rest: pattern, ..Translation::default() };
    while let Some(next) = translation.rest.chars().next() {
        translation.take(next)?;
    }
    if translation.groups.is_empty() { Ok(translation.out) } else { Err(MISSING_GROUP_END) }
}

#[derive(Default)]
pub(crate) struct Translation<'a> {
    pub(crate) rest: &'a str,
    out: String,
    /// The open groups.
    groups: Vec<Group>,
    names: BTreeSet<&'a str>,
    /// The `i` flag is set.
    ignores_case: bool,
    /// The range of `out` that a repetition operator would apply to.
    last: Option<Range<usize>>,
    /// `last` is itself a repetition.
    last_repeats: bool,
    /// The previous token was a repetition operator, so another is invalid.
    just_repeated: bool,
}

struct Group {
    /// The group's start in `out`.
    begin: usize,
    /// The flag to restore when the group closes.
    ignores_case: bool,
}

impl<'a> Translation<'a> {
    fn take(&mut self, next: char) -> Result<(), &'static str> {
        let just_repeated = std::mem::take(&mut self.just_repeated);
        match next {
            '(' if self.rest.starts_with("(?") => self.group_with_flags()?,
            '(' => {
                self.skip(1);
                self.open_group(self.ignores_case);
            }
            ')' => self.close_group()?,
            '|' => {
                self.skip(1);
                self.out.push('|');
                self.last = None;
            }
            '^' | '$' | '.' => {
                self.skip(1);
                self.put(|out| out.push(next));
            }
            '[' => {
                let class = re2_class::read(self)?;
                self.put(|out| out.push_str(&class));
            }
            '*' | '+' | '?' => {
                self.skip(1);
                self.repeat(next.encode_utf8(&mut [0; 4]), just_repeated)?;
            }
            '{' => match repetition(self.rest)? {
                Some((length, repetition)) => {
                    self.skip(length);
                    self.repeat(&repetition, just_repeated)?;
                }
                None => {
                    self.literal_character(next);
                    // RE2/J still treats the literal brace as a repetition if another operator follows.
                    self.just_repeated = true;
                }
            },
            '\\' => self.escaped()?,
            other => self.literal_character(other),
        }
        Ok(())
    }

    pub(crate) fn skip(&mut self, length: usize) {
        self.rest = self.rest.get(length..).unwrap_or_default();
    }

    /// Consumes the next character, if any.
    pub(crate) fn next(&mut self) -> Option<char> {
        let next = self.rest.chars().next()?;
        self.skip(next.len_utf8());
        Some(next)
    }

    /// Writes an atom that can be repeated.
    fn put(&mut self, write: impl FnOnce(&mut String)) {
        let begin = self.out.len();
        write(&mut self.out);
        self.last = Some(begin..self.out.len());
        self.last_repeats = false;
    }

    fn literal_character(&mut self, one: char) {
        self.skip(one.len_utf8());
        self.put(|out| re2_class::write_character(out, one.into()));
    }

    fn open_group(&mut self, ignores_case: bool) {
        self.groups.push(Group { begin: self.out.len(), ignores_case: self.ignores_case });
        self.out.push_str(if ignores_case { "(?i:" } else { "(?-i:" });
        self.ignores_case = ignores_case;
        self.last = None;
    }

    fn close_group(&mut self) -> Result<(), &'static str> {
        self.skip(1);
        let group = self.groups.pop().ok_or(MISSING_GROUP_END)?;
        self.out.push(')');
        self.ignores_case = group.ignores_case;
        self.last = Some(group.begin..self.out.len());
        self.last_repeats = false;
        Ok(())
    }

    /// Parses `(?` followed by a name or flags.
    fn group_with_flags(&mut self) -> Result<(), &'static str> {
        let named = self.rest.strip_prefix("(?P<").or_else(|| self.rest.strip_prefix("(?<"));
        if let Some(named) = named {
            let (name, rest) = named.split_once('>').ok_or("invalid named capture")?;
            if name.is_empty() || !name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_') {
                return Err("invalid named capture");
            }
            if !self.names.insert(name) {
                return Err("duplicate capture group name");
            }
            self.rest = rest;
            self.open_group(self.ignores_case);
            return Ok(());
        }
        self.skip(2);
        let (mut ignores_case, mut sets, mut saw_flag) = (self.ignores_case, true, false);
        while let Some(next) = self.next() {
            match next {
                'i' | 'm' | 's' | 'U' => {
                    ignores_case = if next == 'i' { sets } else { ignores_case };
                    saw_flag = true;
                }
                '-' if sets => (sets, saw_flag) = (false, false),
                ':' | ')' if !sets && !saw_flag => break,
                ':' => {
                    self.open_group(ignores_case);
                    return Ok(());
                }
                // The flags apply to the rest of the enclosing group and form no atom.
                ')' => {
                    self.ignores_case = ignores_case;
                    self.out.push_str(if ignores_case { "(?i)" } else { "(?-i)" });
                    return Ok(());
                }
                _ => break,
            }
        }
        Err(INVALID_SYNTAX)
    }

    fn repeat(&mut self, repetition: &str, just_repeated: bool) -> Result<(), &'static str> {
        // The non-greedy modifier.
        if self.rest.starts_with('?') {
            self.skip(1);
        }
        // `a++` is possessive in Perl, so RE2/J rejects stacked operators.
        if just_repeated {
            return Err("invalid nested repetition operator");
        }
        let Some(last) = &mut self.last else { return Err("missing argument to repetition operator") };
        if self.last_repeats {
            self.out.insert(last.end, ')');
            self.out.insert_str(last.start, "(?:");
            last.end += "(?:)".len();
        }
        self.out.insert_str(last.end, repetition);
        last.end += repetition.len();
        (self.last_repeats, self.just_repeated) = (true, true);
        Ok(())
    }

    /// A backslash outside of brackets.
    fn escaped(&mut self) -> Result<(), &'static str> {
        if let Some(quoted) = self.rest.strip_prefix(r"\Q") {
            let (text, rest) = quoted.split_once(r"\E").unwrap_or((quoted, ""));
            for one in text.chars() {
                self.put(|out| re2_class::write_character(out, one.into()));
            }
            self.rest = rest;
            return Ok(());
        }
        if let Some(place) = [r"\A", r"\b", r"\B", r"\z"].iter().find(|place| self.rest.starts_with(**place)) {
            self.skip(place.len());
            self.put(|out| out.push_str(place));
            return Ok(());
        }
        let mut class = String::new();
        if re2_class::read_escaped(self, &mut class)? {
            self.put(|out| out.push_str(&class));
        } else {
            let one = self.escaped_character()?;
            self.put(|out| re2_class::write_character(out, one));
        }
        Ok(())
    }

    /// Parses an escape for one code point, which may be a surrogate.
    pub(crate) fn escaped_character(&mut self) -> Result<u32, &'static str> {
        self.skip(1);
        let next = self.next().ok_or("trailing backslash at end of expression")?;
        match next {
            '0' => Ok(self.octal(0)),
            // A single digit would be a backreference.
            '1'..='7' if self.rest.starts_with(is_octal) => Ok(self.octal(next.to_digit(8).unwrap_or_default())),
            'x' => self.hexadecimal(),
            'a' => Ok(7),
            't' => Ok(9),
            'n' => Ok(10),
            'v' => Ok(11),
            'f' => Ok(12),
            'r' => Ok(13),
            other if other.is_ascii_alphanumeric() => Err(INVALID_ESCAPE),
            other => Ok(other.into()),
        }
    }

    /// Up to two more digits.
    fn octal(&mut self, first: u32) -> u32 {
        let mut number = first;
        for _ in 0..2 {
            let Some(digit) = self.rest.chars().next().and_then(|next| next.to_digit(8)) else { break };
            self.skip(1);
            number = number * 8 + digit;
        }
        number
    }

    /// Two digits, or any number of them in braces.
    fn hexadecimal(&mut self) -> Result<u32, &'static str> {
        let Some(braced) = self.rest.strip_prefix('{') else {
            let digits = [self.next(), self.next()].map(|digit| digit.and_then(|digit| digit.to_digit(16)));
            let [Some(high), Some(low)] = digits else { return Err(INVALID_ESCAPE) };
            return Ok(high * 16 + low);
        };
        let (digits, rest) = braced.split_once('}').ok_or(INVALID_ESCAPE)?;
        let mut number = if digits.is_empty() { Err(INVALID_ESCAPE) } else { Ok(0_u32) }?;
        for digit in digits.chars() {
            number = number * 16 + digit.to_digit(16).ok_or(INVALID_ESCAPE)?;
            if number > char::MAX.into() {
                return Err(INVALID_ESCAPE);
            }
        }
        self.rest = rest;
        Ok(number)
    }
}

/// Parses a leading `{n,m}` repetition, if any. Returns its length in `text` and its translation.
fn repetition(text: &str) -> Result<Option<(usize, String)>, &'static str> {
    let Some((inner, _)) = text.strip_prefix('{').and_then(|rest| rest.split_once('}')) else { return Ok(None) };
    let (least, most) = match inner.split_once(',') {
        Some((least, "")) => (least, None),
        Some((least, most)) => (least, Some(most)),
        None => (inner, Some(inner)),
    };
    if !is_number(least) || most.is_some_and(|most| !is_number(most)) {
        return Ok(None);
    }
    // A count that overflows exceeds the limit.
    let count = |digits: &str| digits.parse::<u32>().unwrap_or(u32::MAX);
    let (least, most) = (count(least), most.map(count));
    if most.unwrap_or(least).max(least) > REPETITIONS_MAX || most.is_some_and(|most| most < least) {
        return Err("invalid repeat count");
    }
    let mut written = format!("{{{least},");
    if let Some(most) = most {
        // Writing to a string cannot fail.
        let _ = write!(written, "{most}");
    }
    written.push('}');
    Ok(Some((inner.len() + 2, written)))
}

fn is_number(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_digit()) && (text == "0" || !text.starts_with('0'))
}

#[cfg(test)]
mod tests {
    use regex::Regex;

    use super::*;

    /// Each line: an expression and, where RE2/J 1.8 takes it, those of the names in the first line that match.
    const VERDICTS: &str = include_str!("testdata/re2j.txt");

    #[test]
    fn re2j_says_the_same() {
        let mut lines = VERDICTS.lines().filter(|line| !line.starts_with("# "));
        let names: Vec<&str> = lines.next().unwrap_or_default().split('\t').collect();
        let (mut taken, mut refused, mut differ) = (0, 0, Vec::new());
        for line in lines {
            let (pattern, theirs) = line.split_once('\t').unwrap_or((line, "?"));
            let ours = verdict(pattern, &names);
            *if theirs == "refused" { &mut refused } else { &mut taken } += 1;
            if ours != theirs {
                differ.push(format!("{pattern} became {:?}: {ours} instead of {theirs}", translate(pattern)));
            }
        }
        assert!(differ.is_empty(), "{} differ\n{}", differ.len(), differ.get(..20).unwrap_or(&differ).join("\n"));
        assert!(taken > 1000 && refused > 500, "{taken} {refused}");
    }

    fn verdict(pattern: &str, names: &[&str]) -> String {
        let Ok(translated) = translate(pattern) else { return "refused".to_owned() };
        match Regex::new(&format!(r"\A(?:{translated})\z")) {
            Ok(regex) => names.iter().map(|name| if regex.is_match(name) { '1' } else { '0' }).collect(),
            Err(error) => error.to_string(),
        }
    }

    #[test]
    fn braces_that_are_no_repetition_stand_for_themselves() {
        for (text, expected) in [
            ("{2}", Ok(Some((3, "{2,2}".to_owned())))),
            ("{0,}x", Ok(Some((4, "{0,}".to_owned())))),
            ("{,5}", Ok(None)),
            ("{01}", Ok(None)),
            ("{x}", Ok(None)),
            ("{", Ok(None)),
            ("{1001}", Err("invalid repeat count")),
            ("{99999999999}", Err("invalid repeat count")),
            ("{2,1}", Err("invalid repeat count")),
        ] {
            assert_eq!(repetition(text), expected, "{text}");
        }
    }
}
