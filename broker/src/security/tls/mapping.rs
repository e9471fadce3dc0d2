//! `ssl.principal.mapping.rules`: maps a certificate's subject to a principal (KIP-371, Kafka's `SslPrincipalMapper`).

use regex::{Captures, Regex, RegexBuilder};
use rustls::pki_types::CertificateDer;
use thalweg_model::security::Principal;

use super::name::subject_of;

/// The size limit of one compiled expression.
const EXPRESSION_MAX_BYTES: usize = 1 << 20;

/// The rules in order. The first match wins.
#[derive(Debug)]
pub(super) struct PrincipalMapper {
    rules: Vec<Rule>,
}

#[derive(Debug)]
enum Rule {
    /// The name as it is.
    Default,
    Replace {
        whole: Regex,
        part: Regex,
        replacement: Vec<Piece>,
        case: Case,
    },
}

/// A part of a replacement.
#[derive(Debug, PartialEq)]
enum Piece {
    Text(String),
    Group(usize),
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Case {
    AsIs,
    Lower,
    Upper,
}

impl PrincipalMapper {
    /// Parses comma-separated rules: `DEFAULT`, or `RULE:pattern/replacement/` with an optional `L` or `U`. A backslash
    /// escapes a `/` in either part. Empty rules are ignored.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let mut rules = Vec::new();
        let mut rest = text.trim_start_matches(is_between);
        while !rest.is_empty() {
            let (rule, behind) = parse_rule(rest)?;
            rules.push(rule);
            let next = behind.trim_start();
            if !next.is_empty() && !next.starts_with(',') {
                return Err(format!("invalid rule: expected a comma before {next}"));
            }
            rest = next.trim_start_matches(is_between);
        }
        Ok(Self { rules })
    }

    /// The principal of a certificate.
    ///
    /// # Errors
    /// If the subject is unreadable or matches no rule.
    pub(super) fn principal(&self, certificate: &CertificateDer<'_>) -> Result<Principal, String> {
        let name = subject_of(certificate).ok_or("the name in its certificate cannot be read")?;
        let mapped = self.name(&name);
        mapped.map(Principal::user).ok_or_else(|| format!("no rule of ssl.principal.mapping.rules matches {name}"))
    }

    /// The principal's name; `None` if no rule matches.
    fn name(&self, distinguished: &str) -> Option<String> {
        self.rules.iter().find_map(|rule| rule.apply(distinguished))
    }
}

fn is_between(c: char) -> bool {
    c == ',' || c.is_whitespace()
}

fn parse_rule(text: &str) -> Result<(Rule, &str), String> {
    if let Some(behind) = text.strip_prefix("DEFAULT") {
        return Ok((Rule::Default, behind));
    }
    let form =
        || format!("invalid rule {text}: expected DEFAULT or RULE:pattern/replacement/, optionally followed by L or U");
    let rest = text.strip_prefix("RULE:").ok_or_else(form)?;
    let (pattern, rest) = split_at_slash(rest).ok_or_else(form)?;
    let (replacement, rest) = split_at_slash(rest).ok_or_else(form)?;
    let (case, rest) = match rest.as_bytes().first() {
        Some(b'L') => (Case::Lower, rest.get(1..).unwrap_or_default()),
        Some(b'U') => (Case::Upper, rest.get(1..).unwrap_or_default()),
        _ => (Case::AsIs, rest),
    };
    let compile = |pattern: &str| {
        let compiled = RegexBuilder::new(pattern).size_limit(EXPRESSION_MAX_BYTES).build();
        compiled.map_err(|_| {
            format!("{pattern} is not a valid regular expression (look-around and back-references are not supported)")
        })
    };
    let part = compile(pattern)?;
    let replacement = parse_replacement(replacement, part.captures_len() - 1);
    Ok((Rule::Replace { whole: compile(&format!(r"\A(?:{pattern})\z"))?, part, replacement, case }, rest))
}

/// Splits at the first unescaped slash.
fn split_at_slash(text: &str) -> Option<(&str, &str)> {
    let mut escaped = false;
    let at = text.find(|c| {
        let found = c == '/' && !escaped;
        escaped = c == '\\' && !escaped;
        found
    })?;
    Some((text.get(..at)?, text.get(at + 1..)?))
}

/// As Java reads a replacement: `$12` is group 12, or group 1 and a 2 where there are fewer; `\c` is c. A group that does not exist
/// is text, as in Kafka.
fn parse_replacement(text: &str, groups: usize) -> Vec<Piece> {
    let mut pieces = Vec::new();
    let mut literal = String::new();
    let mut rest = text.chars().peekable();
    while let Some(c) = rest.next() {
        let digit = |c: &char| c.to_digit(10).map(|digit| digit as usize);
        match (c, rest.peek().and_then(digit)) {
            ('\\', _) => literal.extend(rest.next()),
            ('$', Some(first)) if first <= groups => {
                rest.next();
                let mut group = first;
                while let Some(next) = rest.peek().and_then(digit).map(|digit| group * 10 + digit)
                    && next <= groups
                {
                    rest.next();
                    group = next;
                }
                pieces.push(Piece::Text(std::mem::take(&mut literal)));
                pieces.push(Piece::Group(group));
            }
            _ => literal.push(c),
        }
    }
    pieces.push(Piece::Text(literal));
    pieces
}

impl Rule {
    fn apply(&self, name: &str) -> Option<String> {
        let Self::Replace { whole, part, replacement, case } = self else { return Some(name.to_owned()) };
        whole.is_match(name).then(|| {
            let replaced = replace_all(name, part, replacement);
            match case {
                Case::AsIs => replaced,
                Case::Lower => replaced.to_lowercase(),
                Case::Upper => replaced.to_uppercase(),
            }
        })
    }
}

/// Java's `replaceAll`. It also matches the empty string after a full match, so `.*` is replaced twice.
fn replace_all(name: &str, pattern: &Regex, replacement: &[Piece]) -> String {
    let (mut replaced, mut copied, mut from) = (String::new(), 0, 0);
    while from <= name.len()
        && let Some(captures) = pattern.captures_at(name, from)
        && let Some(found) = captures.get(0)
    {
        replaced.push_str(name.get(copied..found.start()).unwrap_or_default());
        expand(&mut replaced, &captures, replacement);
        copied = found.end();
        let next = name.get(copied..).and_then(|rest| rest.chars().next()).map_or(1, char::len_utf8);
        from = if found.is_empty() { copied + next } else { copied };
    }
    replaced.push_str(name.get(copied..).unwrap_or_default());
    replaced
}

fn expand(into: &mut String, captures: &Captures<'_>, replacement: &[Piece]) {
    for piece in replacement {
        into.push_str(match piece {
            Piece::Text(text) => text,
            Piece::Group(group) => captures.get(*group).map_or("", |group| group.as_str()),
        });
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    fn name(rules: &str, distinguished: &str) -> Option<String> {
        PrincipalMapper::parse(rules).unwrap().name(distinguished)
    }

    #[test]
    fn the_first_rule_that_fits_decides() {
        let rules = "RULE:^CN=(.*?),OU=ServiceUsers.*$/$1/L, \
                     RULE:^CN=(.*?),OU=(.*?),O=(.*?),L=(.*?),ST=(.*?),C=(.*?)$/$1@$2/L, \
                     RULE:^cn=(.*?),ou=(.*?),dc=(.*?),dc=(.*?)$/$1@$2/U, \
                     RULE:^.*[Cc][Nn]=([a-zA-Z0-9.]*).*$/$1/U, DEFAULT";
        for (distinguished, expected) in [
            ("CN=Duke,OU=ServiceUsers,O=Org,C=US", "duke"),
            ("CN=Duke,OU=SME,O=mycp,L=Fulton,ST=MD,C=US", "duke@sme"),
            ("cn=duke,ou=sme,dc=mycp,dc=com", "DUKE@SME"),
            ("cN=duke,OU=JavaSoft,O=Sun Microsystems", "DUKE"),
            ("OU=JavaSoft,O=Sun Microsystems,C=US", "OU=JavaSoft,O=Sun Microsystems,C=US"),
        ] {
            assert_eq!(name(rules, distinguished).as_deref(), Some(expected));
        }
        assert_eq!(name("RULE:^CN=a$/b/", "CN=c"), None);
        assert_eq!(name("", "CN=c"), None);
    }

    #[test]
    fn a_pattern_must_fit_the_whole_name_and_is_then_replaced_wherever_it_is() {
        assert_eq!(name("RULE:CN=a/b/", "CN=a,O=c"), None);
        assert_eq!(name("RULE:(.*)/<$1>/", "CN=a").as_deref(), Some("<CN=a><>"));
        assert_eq!(
            name(r"RULE:^CN=((\\, *|\w)+)(,.*|$)/$1/", r"CN=Tkac\, Adam,OU=ITZ").as_deref(),
            Some(r"Tkac\, Adam")
        );
        assert_eq!(name(r"RULE:^O=a\/(.*)$/\$$1\//U", "O=a/b").as_deref(), Some("$B/"));
    }

    #[test]
    fn groups_that_do_not_exist_are_text() {
        assert_eq!(name("RULE:^CN=(.)(.)$/$1@$4$21/", "CN=ab").as_deref(), Some("a@$4b1"));
    }

    #[test]
    fn mistakes_in_rules_are_found() {
        for rules in [
            "default",
            "DEFAUL",
            "DEFAULT/L",
            "RULE:CN=(.*?),OU=ServiceUsers.*/$1",
            "rule:^CN=(.*?)$/$1/",
            "RULE:^CN=(.*?)$/$1/L/U",
            "RULE:^CN=(.*?)$/L",
            "RULE:^CN=(.*?)$/LU",
            "RULE:(/a/",
            "RULE:(?=a)/a/",
        ] {
            assert!(PrincipalMapper::parse(rules).is_err(), "{rules}");
        }
        let rules = PrincipalMapper::parse(",,  RULE:  /     /U   ,DEFAULT , ,").unwrap().rules;
        assert!(matches!(rules.as_slice(), [Rule::Replace { case: Case::Upper, .. }, Rule::Default]), "{rules:?}");
    }
}
