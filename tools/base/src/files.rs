//! Small text files: reading them as people save them, and writing those with secrets.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::fs::{self, DirBuilder, File};
use std::io::{self, Read, Write};
use std::os::unix::fs::{DirBuilderExt, OpenOptionsExt};
use std::path::Path;

use thalweg_client::io_reason;
use thalweg_protocol::java_text;
use thalweg_protocol::unicode::{self, TextError};

use crate::failure::Failure;

/// Enough for a reassignment plan with a million partitions.
const SIZE_MAX_BYTES: u64 = 256 << 20;

/// The keys and values of a properties file, in its order.
pub type Pairs = Vec<(String, String)>;

/// Reads a format without comments. `-` is stdin.
pub fn read_text(path: &Path) -> Result<String, Failure> {
    read_as(path, unicode::decode)
}

/// Reads PEM or hexadecimal keys, whose parsers refuse an undecodable byte wherever it matters.
pub fn read_lossy(path: &Path) -> Result<String, Failure> {
    read_as(path, |bytes| Ok(unicode::decode_lossy(bytes)))
}

/// Reads a file with the decoder of its format, which knows its comments. `-` is stdin.
pub fn read_as(path: &Path, decode: fn(&[u8]) -> Result<Cow<'_, str>, TextError>) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let mut read = |from: &mut dyn Read| from.take(SIZE_MAX_BYTES + 1).read_to_end(&mut bytes);
    let size = if path.as_os_str() == "-" {
        read(&mut io::stdin())
    } else {
        File::open(path).and_then(|mut file| read(&mut file))
    };
    if size.map_err(|error| unreadable(path, &error))? as u64 > SIZE_MAX_BYTES {
        return Err(Failure::new(format!("{} is larger than 256 MiB", path.display())).hint("is this the right file?"));
    }
    decode(&bytes).map(Cow::into_owned).map_err(|error| {
        let name = if path.as_os_str() == "-" { Path::new("stdin") } else { path };
        Failure::new(format!("{}: {error}", name.display())).hint("an editor's \"Save as\" offers the encodings")
    })
}

pub fn read_properties(path: &Path) -> Result<Pairs, Failure> {
    let properties = java_text::parse(&read_as(path, java_text::decode_properties)?).map_err(|error| {
        Failure::new(format!("{}:{}: {error}", path.display(), error.line)).hint("write a backslash as \\\\")
    })?;
    Ok(properties.into_iter().map(|property| (property.key, property.value.trim().to_owned())).collect())
}

/// The last value of a key.
pub fn value_of<'a>(pairs: &'a [(String, String)], key: &str) -> Option<&'a str> {
    pairs.iter().rfind(|(name, _)| name == key).map(|(_, value)| value.as_str())
}

/// A properties file in ASCII, which Java reads the same way.
pub fn render_properties(pairs: &[(impl AsRef<str>, impl AsRef<str>)]) -> String {
    let line = |(key, value): &(_, _)| format!("{}={}\n", escape(key, " =:#!"), escape(value, ""));
    pairs.iter().map(line).collect()
}

fn escape(text: &impl AsRef<str>, also: &str) -> String {
    let mut escaped = String::new();
    for unit in text.as_ref().encode_utf16() {
        match u8::try_from(unit).map(char::from) {
            Ok('\n') => escaped.push_str("\\n"),
            Ok(special) if special == '\\' || also.contains(special) => escaped.extend(['\\', special]),
            Ok(plain @ ' '..='~') => escaped.push(plain),
            _ => _ = write!(escaped, "\\u{unit:04x}"),
        }
    }
    escaped
}

/// Creates a directory that only this user can enter, with its parents.
pub fn create_private_dir(path: &Path) -> Result<(), Failure> {
    DirBuilder::new().recursive(true).mode(0o700).create(path).map_err(|error| unwritable(path, &error))
}

/// Creates a file that only this user can read. An existing file is an error.
pub fn create_private(path: &Path, text: &str) -> Result<(), Failure> {
    create(path, text, 0o600)
}

pub fn create(path: &Path, text: &str, mode: u32) -> Result<(), Failure> {
    let file = File::options().write(true).create_new(true).mode(mode).open(path);
    file.and_then(|mut file| file.write_all(text.as_bytes()).and_then(|()| file.sync_all()))
        .map_err(|error| unwritable(path, &error))
}

/// Like [`create_private`], but replaces an existing file in one step.
pub fn replace_private(path: &Path, text: &str) -> Result<(), Failure> {
    let draft = path.with_extension(format!("draft-{}", std::process::id()));
    create_private(&draft, text)?;
    fs::rename(&draft, path).map_err(|error| unwritable(path, &error))
}

pub fn unreadable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot read {}: {}", path.display(), io_reason(error))).hint(hint_for(error))
}

pub fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::new(format!("cannot write {}: {}", path.display(), io_reason(error))).hint(hint_for(error))
}

fn hint_for(error: &io::Error) -> &'static str {
    match error.kind() {
        io::ErrorKind::AlreadyExists => "nothing is overwritten: choose another name, or remove the file",
        io::ErrorKind::PermissionDenied => "check the permissions, or use sudo",
        io::ErrorKind::IsADirectory => "name a file",
        _ => "check the path; a relative path starts in the current directory",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn properties_come_back_as_they_were_written() {
        let pairs = [("a b=c", "x\\y\n\"z\" \u{e4}\u{1f600}"), ("#", "=")];
        let text = render_properties(&pairs);
        let read = java_text::parse(&text).unwrap_or_default();
        assert!(text.is_ascii());
        assert_eq!(read.iter().map(|it| (it.key.as_str(), it.value.as_str())).collect::<Vec<_>>(), pairs);
    }
}
