//! Escapes control characters so that each event is one log line. Client-supplied names then cannot forge events.

use std::io::{self, Write};

/// Writes events to stderr.
pub(crate) struct Lines {
    /// The event's own colours begin with an escape character.
    pub(crate) colours: bool,
}

impl Lines {
    fn is_harmless(&self, letter: char) -> bool {
        !letter.is_control() || letter == '\t' || (self.colours && letter == '\u{1b}')
    }

    fn one_line(&self, event: &str) -> String {
        let (text, end) = event.strip_suffix('\n').map_or((event, ""), |text| (text, "\n"));
        let escape = |letter: char| {
            if self.is_harmless(letter) { letter.to_string() } else { letter.escape_default().to_string() }
        };
        text.chars().map(escape).collect::<String>() + end
    }
}

/// An event is written as a whole.
impl Write for Lines {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        io::stderr().write_all(self.one_line(&String::from_utf8_lossy(event)).as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        io::stderr().flush()
    }
}

#[cfg(test)]
mod tests {
    use super::Lines;

    #[test]
    fn a_name_cannot_begin_a_line() {
        let event = "INFO refused client=\"a\n2026-12-21 INFO stopping\u{85}\r\u{1b}[2J\"\n";
        let expected = "INFO refused client=\"a\\n2026-12-21 INFO stopping\\u{85}\\r\\u{1b}[2J\"\n";
        assert_eq!(Lines { colours: false }.one_line(event), expected);
        assert_eq!(Lines { colours: true }.one_line("\u{1b}[32mINFO\u{1b}[0m ä\n"), "\u{1b}[32mINFO\u{1b}[0m ä\n");
    }
}
