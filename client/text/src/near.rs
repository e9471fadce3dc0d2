//! "Did you mean …?"

use strsim::osa_distance as distance;

/// The limit on suggestions.
const SUGGESTIONS_MAX: usize = 3;

/// The candidates that are close to the typed word, best first.
pub fn near<'a>(typed: &str, candidates: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
    let limit = (typed.chars().count() / 3).max(1);
    let mut found: Vec<(usize, &str)> =
        candidates.into_iter().filter_map(|candidate| Some((score(typed, candidate, limit)?, candidate))).collect();
    found.sort();
    found.into_iter().take(SUGGESTIONS_MAX).map(|(_, candidate)| candidate).collect()
}

/// "did you mean `a` or `b`?", unless all candidates are far.
pub fn suggestion<'a>(typed: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let similar = near(typed, candidates);
    (!similar.is_empty()).then(|| format!("did you mean {}?", either(&similar)))
}

/// The edit distance. A candidate that begins or ends with the typed word has the distance of one typing mistake.
fn score(typed: &str, candidate: &str, limit: usize) -> Option<usize> {
    let (typed, candidate) = (typed.to_lowercase(), candidate.to_lowercase());
    let apart = distance(&typed, &candidate);
    let part = typed.len() >= 3 && (candidate.starts_with(&typed) || candidate.ends_with(&typed));
    if part { Some(apart.min(1)) } else { (apart <= limit).then_some(apart) }
}

/// `` `a`, `b` or `c` ``.
pub fn either(names: &[&str]) -> String {
    match names {
        [] => String::new(),
        [only] => format!("`{only}`"),
        [first @ .., last] => {
            let first: Vec<_> = first.iter().map(|name| format!("`{name}`")).collect();
            format!("{} or `{last}`", first.join(", "))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{distance, either, near};

    #[test]
    fn distances() {
        for (a, b, apart) in [("", "", 0), ("", "abc", 3), ("kitten", "sitting", 3), ("orders", "ordres", 1)] {
            assert_eq!(distance(a, b), apart, "{a} {b}");
        }
    }

    #[test]
    fn typing_mistakes_find_their_topic() {
        assert_eq!(near("ordrs", ["orders", "payments", "order"]), ["orders"]);
        assert_eq!(near("ms", ["retention.ms", "orders"]), Vec::<&str>::new());
        assert_eq!(near("retention", ["retention.ms", "cleanup.policy"]), ["retention.ms"]);
        assert_eq!(near("zzz", ["orders"]), Vec::<&str>::new());
    }

    #[test]
    fn suggestions_read_as_a_sentence() {
        assert_eq!(either(&["a"]), "`a`");
        assert_eq!(either(&["a", "b", "c"]), "`a`, `b` or `c`");
    }
}
