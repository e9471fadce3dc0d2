//! Escapes the characters with which a client's text could control a terminal, or change the order of what it shows.

/// One line of text.
pub fn printable(text: &str) -> String {
    replace(text, is_unsafe, |character| character.escape_default().collect())
}

/// Keeps line ends and tabs.
pub fn printable_lines(text: &str) -> String {
    replace(text, |character| is_unsafe(character) && !"\n\t".contains(character), |it| it.escape_default().collect())
}

/// An equal JSON document. `serde_json` escapes only the characters below a space.
pub fn printable_json(json: &str) -> String {
    replace(json, |character| character > ' ' && is_unsafe(character), |it| format!("\\u{:04x}", u32::from(it)))
}

/// Control characters, line separators, and Unicode's `Bidi_Control`.
fn is_unsafe(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn replace(text: &str, is_replaced: impl Fn(char) -> bool, escape: impl Fn(char) -> String) -> String {
    let mut escaped = String::with_capacity(text.len());
    for character in text.chars() {
        if is_replaced(character) { escaped.push_str(&escape(character)) } else { escaped.push(character) }
    }
    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn controls_and_directions_become_text() {
        let name = "\u{e4}\x1b]0;x\x07\u{9b}\u{202e}\n";
        assert_eq!(printable(name), "\u{e4}\\u{1b}]0;x\\u{7}\\u{9b}\\u{202e}\\n");
        assert_eq!(printable_lines("a\r\n\tb"), "a\\r\n\tb");
        let json = printable_json(&serde_json::Value::from(name).to_string());
        assert!(!json.chars().any(is_unsafe));
        assert_eq!(serde_json::from_str::<String>(&json).ok().as_deref(), Some(name));
    }
}
