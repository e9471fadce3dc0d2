//! "Did you mean": the known key that a misspelt one resembles most.

/// The candidate closest to `word`, if it is close enough for a typo.
pub(super) fn nearest<'a>(word: &str, candidates: impl Iterator<Item = &'a str>) -> Option<&'a str> {
    let word = normalized(word);
    let enough = (word.len() / 4).max(2);
    let scored = candidates.map(|candidate| (strsim::osa_distance(&word, &normalized(candidate)), candidate));
    scored.filter(|(distance, _)| *distance <= enough).min().map(|(_, candidate)| candidate)
}

/// Ignores case and the separators `_` and `-`, which are common in environment variables and YAML.
fn normalized(word: &str) -> String {
    word.chars().take(128).map(|c| if matches!(c, '_' | '-') { '.' } else { c.to_ascii_lowercase() }).collect()
}
