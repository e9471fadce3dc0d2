//! Removes credentials from URLs, before they are described, logged or collected.

/// Replaces the user information and the query of each URL.
pub fn redact_urls(text: &str) -> String {
    let mut redacted = String::with_capacity(text.len());
    let mut rest = text;
    while let Some((before, after)) = rest.split_once("://") {
        // A backslash may escape the closing quote of a string inside JSON.
        let end = after.find(|letter: char| letter.is_whitespace() || matches!(letter, '"' | '\\'));
        let (url, tail) = after.split_at(end.unwrap_or(after.len()));
        let (url, query) = url.split_once('?').map_or((url, ""), |(url, _)| (url, "?REDACTED"));
        let (user, url) = url.rsplit_once('@').map_or(("", url), |(_, url)| ("REDACTED@", url));
        redacted.extend([before, "://", user, url, query]);
        rest = tail;
    }
    redacted + rest
}

#[cfg(test)]
mod tests {
    #[test]
    fn urls_lose_only_their_credentials() {
        for (text, expected) in [
            (r#"url="https://a:p@ss@idp/keys?key=b@c" x?y"#, r#"url="https://REDACTED@idp/keys?REDACTED" x?y"#),
            (r#""\"http://h?k\" http://u:p@h""#, r#""\"http://h?REDACTED\" http://REDACTED@h""#),
            ("SSL://a:1,PLAINTEXT://:2 me@host", "SSL://a:1,PLAINTEXT://:2 me@host"),
        ] {
            assert_eq!(super::redact_urls(text), expected);
        }
    }
}
