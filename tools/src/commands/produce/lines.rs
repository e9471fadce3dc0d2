//! One record for each line.

use std::io::BufRead;

use super::Arguments;
use super::input::{Numbered, unreadable};
use super::record::Record;
use crate::failure::Failure;

pub(super) fn records(mut text: impl BufRead, arguments: &Arguments) -> impl Iterator<Item = Numbered> {
    let lines = (1..).map_while(move |number| {
        let mut line = Vec::new();
        match text.read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(_) => Some((number, without_end(line, number, arguments.raw))),
            Err(error) => Some((number, Err(unreadable(error)))),
        }
    });
    // Without a separator, an empty line is a record with an empty value.
    let lines = lines.filter(|(_, line)| arguments.key_separator.is_none() || !line.as_ref().is_ok_and(Vec::is_empty));
    lines.map(|(number, line)| (number, line.and_then(|line| Record::from_text(line, arguments))))
}

fn without_end(mut line: Vec<u8>, number: u64, is_raw: bool) -> Result<Vec<u8>, Failure> {
    let has_line_feed = line.pop_if(|last| *last == b'\n').is_some();
    if is_raw {
        return Ok(line);
    }
    line.pop_if(|last| *last == b'\r');
    if number == 1 && !has_line_feed && line.contains(&b'\r') {
        return Err(Failure::new("the lines end with a carriage return alone, as on classic Mac OS")
            .hint("convert them with `tr '\\r' '\\n'`, or keep all bytes with --raw"));
    }
    Ok(line)
}
