//! The command that does the same as a change, quoted for a shell.

use std::fmt::{self, Write as _};

use thalweg_text::escape::printable;

pub(crate) struct Command {
    program: &'static str,
    words: &'static str,
    operands: Vec<String>,
    options: Vec<String>,
    piped: Option<Box<Self>>,
}

impl Command {
    pub(crate) const fn new(words: &'static str) -> Self {
        Self { program: "thalweg", words, operands: Vec::new(), options: Vec::new(), piped: None }
    }

    pub(crate) fn of_program(program: &'static str, words: &'static str) -> Self {
        Self { program, ..Self::new(words) }
    }

    pub(crate) fn operand(self, operand: impl ToString) -> Self {
        self.operands([operand])
    }

    pub(crate) fn operands<T: ToString>(mut self, operands: impl IntoIterator<Item = T>) -> Self {
        self.operands.extend(operands.into_iter().map(|operand| operand.to_string()));
        self
    }

    pub(crate) fn flag(mut self, flag: &str, is_set: bool) -> Self {
        self.options.extend(is_set.then(|| flag.to_owned()));
        self
    }

    /// Once for each value, so it also takes an `Option`.
    pub(crate) fn option<T: ToString>(mut self, name: &str, values: impl IntoIterator<Item = T>) -> Self {
        for value in values.into_iter().map(|value| value.to_string()) {
            self.options.push(format!("{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(&value)));
        }
        self
    }

    pub(crate) fn pipe(self, next: Self) -> Self {
        Self { piped: Some(Box::new(next)), ..self }
    }
}

impl fmt::Display for Command {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (operands, options) = (self.operands.iter().map(|operand| quoted(operand)), self.options.iter().cloned());
        let words: Vec<_> = if self.operands.iter().any(|operand| operand.starts_with('-')) {
            options.chain(["--".to_owned()]).chain(operands).collect()
        } else {
            operands.chain(options).collect()
        };
        write!(formatter, "{} {}", self.program, self.words)?;
        words.iter().try_for_each(|word| write!(formatter, " {word}"))?;
        self.piped.iter().try_for_each(|next| write!(formatter, " | {next}"))
    }
}

/// Clients choose the names, and operators paste the command.
fn quoted(word: &str) -> String {
    if !word.is_empty() && word.chars().all(|it| it.is_ascii_alphanumeric() || "._-=:,/@+".contains(it)) {
        return word.to_owned();
    }
    if printable(word) == word {
        return format!("'{}'", word.replace('\'', r"'\''"));
    }
    let escaped = word.bytes().fold(String::new(), |mut text, byte| {
        let _ = match byte {
            b'\n' => write!(text, r"\n"),
            b' '..=b'~' if !b"'\\".contains(&byte) => write!(text, "{}", char::from(byte)),
            _ => write!(text, r"\x{byte:02x}"),
        };
        text
    });
    format!("$'{escaped}'")
}

#[cfg(test)]
mod tests {
    use super::{Command, quoted};

    #[test]
    fn a_shell_reads_every_name_back() {
        for name in ["", "a b", "it's", "$(id) `id` *", "a\nb\u{1b}\u{202e}'\\", "ä", "~"] {
            let script = format!("printf %s {}", quoted(name));
            let printed = std::process::Command::new("bash").args(["-c", &script]).output().expect("bash");
            assert_eq!(String::from_utf8_lossy(&printed.stdout), name, "{script}");
        }
    }

    #[test]
    fn no_name_becomes_an_option() {
        let command = Command::new("group reset-offsets").operand("--help").option("--shift-by", [-5]);
        assert_eq!(command.to_string(), "thalweg group reset-offsets --shift-by=-5 -- --help");
    }
}
