//! One record for each line.

use std::io::BufRead;
use std::sync::Once;

use super::Arguments;
use super::input::{Numbered, unreadable};
use super::record;
use crate::progress;

pub(super) fn records(mut text: impl BufRead, arguments: &Arguments) -> impl Iterator<Item = Numbered> {
    let lines = (1..).map_while(move |number| {
        let mut line = Vec::new();
        match text.read_until(b'\n', &mut line) {
            Ok(0) => None,
            Ok(_) => Some((number, Ok(without_end(line, number, arguments.raw)))),
            Err(error) => Some((number, Err(unreadable(error)))),
        }
    });
    // Without a separator or a schema, an empty line is a record with an empty value.
    let keeps_empty =
        arguments.key_separator.is_none() && (arguments.empty_is_null || !arguments.schemas.encodes_values());
    let lines = lines.filter(move |(_, line)| keeps_empty || !line.as_ref().is_ok_and(Vec::is_empty));
    lines.map(|(number, line)| (number, line.and_then(|line| record::from_text(line, arguments))))
}

fn without_end(mut line: Vec<u8>, number: u64, is_raw: bool) -> Vec<u8> {
    // A file is read twice.
    static WARNING: Once = Once::new();
    let has_line_feed = line.pop_if(|last| *last == b'\n').is_some();
    if !is_raw && has_line_feed {
        line.pop_if(|last| *last == b'\r');
    } else if !is_raw && number == 1 && line.contains(&b'\r') {
        // This is no error, because formats such as HL7 have carriage returns inside one record.
        WARNING.call_once(|| {
            progress::note(
                "warning: a carriage return alone ends no line, so the input is one record; see `tr '\\r' '\\n'`",
            );
        });
    }
    line
}
