//! An event's id, which has all that a stream needs to resume (ADR 0069).
//!
//! Both forms begin with eight hexadecimal digits of the topic's id.
//! - Plain: `TOPIC:OFFSET.EPOCH,…`, in decimal. An unknown epoch is left out.
//! - Packed: `TOPIC.OFFSETS.EPOCHS`, each a column of numbers. `EPOCHS` has the epoch plus one, or 0 for an unknown
//!   one, of each partition whose offset is above 0.
//!
//! A column has a code for each number. The code of 0 is 0. Any other is one more than the zigzag difference from the
//! last number that was not 0. `~` and a code repeat the last number that often. A code is written in groups of five
//! bits, lowest first, as digits of URL-safe base64. The sixth bit says that a further digit follows.

use std::fmt::Write as _;

use thalweg_client::fetch::Position;
use thalweg_client::metadata::known;

use crate::limits::STREAM_PARTITIONS_MAX;

/// It separates the parts of a packed id. An event changes each part in at most one place.
pub(super) const SEPARATOR: char = '.';
const REPEAT: char = '~';
/// Fewer repetitions are no shorter with [`REPEAT`].
const REPETITIONS_MIN: usize = 3;
const DIGITS: &[u8; 64] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
const DIGIT_BITS: u32 = 5;
const CONTINUES: u64 = 1 << DIGIT_BITS;

#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct EventId {
    /// The start of the topic's id.
    pub(super) topic: u32,
    /// By partition.
    pub(super) positions: Vec<Position>,
}

#[derive(Clone, Copy)]
pub(super) enum Form {
    Plain,
    Packed,
}

impl EventId {
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (topic, positions) = match text.split_once(':') {
            Some((topic, plain)) => (topic, plain.split(',').map(parse_position).collect::<Option<Vec<_>>>()?),
            None => {
                let (topic, packed) = text.split_once(SEPARATOR)?;
                (topic, unpack(packed)?)
            }
        };
        if !(1..=STREAM_PARTITIONS_MAX).contains(&positions.len()) {
            return None;
        }
        Some(Self { topic: u32::from_str_radix(topic, 16).ok()?, positions })
    }

    pub(super) fn text(&self, form: Form) -> String {
        let mut text = format!("{:08x}", self.topic);
        match form {
            Form::Plain => self.write_plain(&mut text),
            Form::Packed => self.write_packed(&mut text),
        }
        text
    }

    fn write_plain(&self, text: &mut String) {
        for (index, Position { offset, epoch }) in self.positions.iter().enumerate() {
            let separator = if index == 0 { ':' } else { ',' };
            let written = match epoch {
                Some(epoch) => write!(text, "{separator}{offset}.{epoch}"),
                None => write!(text, "{separator}{offset}"),
            };
            written.expect("a string takes any text");
        }
    }

    fn write_packed(&self, text: &mut String) {
        let offsets: Vec<_> = self.positions.iter().map(|position| position.offset).collect();
        text.push(SEPARATOR);
        write_column(text, &offsets);

        // No record precedes offset 0.
        let begun = self.positions.iter().filter(|position| position.offset > 0);
        let epochs: Vec<_> = begun.map(|position| position.epoch.map_or(0, |epoch| i64::from(epoch) + 1)).collect();
        text.push(SEPARATOR);
        write_column(text, &epochs);
    }
}

fn parse_position(text: &str) -> Option<Position> {
    let (offset, epoch) = match text.split_once('.') {
        Some((offset, epoch)) => (offset, Some(known(epoch.parse::<i32>().ok()?)?)),
        None => (text, None),
    };
    Some(Position { offset: known(offset.parse::<i64>().ok()?)?, epoch })
}

fn unpack(text: &str) -> Option<Vec<Position>> {
    let (offsets, epochs) = text.split_once(SEPARATOR)?;
    let mut epochs = read_column(epochs)?.into_iter();
    let mut positions = Vec::new();
    for offset in read_column(offsets)? {
        let epoch = if offset > 0 { known(i32::try_from(epochs.next()? - 1).ok()?) } else { None };
        positions.push(Position { offset, epoch });
    }
    epochs.next().is_none().then_some(positions)
}

/// No number is negative.
fn write_column(text: &mut String, numbers: &[i64]) {
    let mut reference = 0;
    for run in numbers.chunk_by(|one, next| one == next) {
        let Some((&number, repetitions)) = run.split_first() else { continue };
        write_number(text, number, &mut reference);
        if repetitions.len() >= REPETITIONS_MIN {
            text.push(REPEAT);
            write_code(text, repetitions.len() as u64);
        } else {
            repetitions.iter().for_each(|_| write_number(text, number, &mut reference));
        }
    }
}

fn write_number(text: &mut String, number: i64, reference: &mut i64) {
    if number == 0 {
        return write_code(text, 0);
    }
    let difference = number - std::mem::replace(reference, number);
    let zigzag = (difference << 1) ^ (difference >> 63);
    write_code(text, zigzag.cast_unsigned() + 1);
}

fn write_code(text: &mut String, mut code: u64) {
    let digit = |value: u64| char::from(*DIGITS.get(value as usize).expect("a digit has six bits"));
    while code >= CONTINUES {
        text.push(digit(CONTINUES + code % CONTINUES));
        code /= CONTINUES;
    }
    text.push(digit(code));
}

/// `None` for a negative number, and for more numbers than a stream has partitions.
fn read_column(mut text: &str) -> Option<Vec<i64>> {
    let mut numbers = Vec::new();
    let mut reference = 0_i64;
    while !text.is_empty() {
        if let Some(rest) = text.strip_prefix(REPEAT) {
            text = rest;
            let repetitions = usize::try_from(read_code(&mut text)?).ok()?;
            let last = *numbers.last()?;
            numbers.extend(std::iter::repeat_n(last, repetitions.min(STREAM_PARTITIONS_MAX)));
        } else if let Some(zigzag) = read_code(&mut text)?.checked_sub(1) {
            let difference = (zigzag >> 1).cast_signed() ^ -(zigzag & 1).cast_signed();
            reference = known(reference.checked_add(difference)?)?;
            numbers.push(reference);
        } else {
            numbers.push(0);
        }
        if numbers.len() > STREAM_PARTITIONS_MAX {
            return None;
        }
    }
    Some(numbers)
}

fn read_code(text: &mut &str) -> Option<u64> {
    let mut code = 0_u64;
    for shift in (0..u64::BITS).step_by(DIGIT_BITS as usize) {
        let (character, rest) = text.split_at_checked(1)?;
        *text = rest;
        let digit = DIGITS.iter().position(|digit| character.as_bytes() == [*digit])? as u64;
        code |= (digit % CONTINUES).checked_mul(1 << shift)?;
        if digit < CONTINUES {
            return Some(code);
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id_of(positions: impl IntoIterator<Item = (i64, Option<i32>)>) -> EventId {
        let positions = positions.into_iter().map(|(offset, epoch)| Position { offset, epoch });
        EventId { topic: 0xab, positions: positions.collect() }
    }

    #[test]
    fn both_forms_are_frozen() {
        let id = id_of([(17, Some(0)), (0, None), (16, None), (16, None), (16, None), (16, Some(2)), (1000, Some(2))]);
        let plain = "000000ab:17.0,0,16,16,16,16.2,1000.2";
        let packed = "000000ab.jBAC~Dx9B.DAAAFB";
        assert_eq!([id.text(Form::Plain), id.text(Form::Packed)], [plain, packed]);
        assert_eq!([plain, packed].map(EventId::parse), [Some(id.clone()), Some(id)]);
    }

    #[test]
    fn every_short_list_of_extreme_positions_comes_back() {
        let choices = [(0, None), (1, None), (1, Some(0)), (40, Some(i32::MAX)), (i64::MAX, Some(3))];
        for length in 1..=5 {
            for combination in 0..choices.len().pow(length) {
                let picks =
                    (0..length).map(|topic_partition| combination / choices.len().pow(topic_partition) % choices.len());
                let id = id_of(picks.filter_map(|pick| choices.get(pick).copied()));
                for form in [Form::Plain, Form::Packed] {
                    assert_eq!(EventId::parse(&id.text(form)).as_ref(), Some(&id));
                }
            }
        }
    }

    #[test]
    fn equal_partitions_cost_nothing_and_similar_ones_a_character() {
        let equal = id_of([(5_000_000, Some(3)); STREAM_PARTITIONS_MAX]);
        assert!(equal.text(Form::Packed).len() < 25);
        assert_eq!(EventId::parse(&equal.text(Form::Packed)), Some(equal));

        let similar = id_of((0..1000).map(|index| (5_000_000 + index * 7 % 13, Some(3))));
        assert!(similar.text(Form::Packed).len() < 1025);
    }

    #[test]
    fn a_text_that_no_stream_has_sent_is_refused() {
        let too_many = id_of([(0, None); STREAM_PARTITIONS_MAX + 1]);
        assert_eq!([Form::Plain, Form::Packed].map(|form| EventId::parse(&too_many.text(form))), [None, None]);
        let cut = ["ab", "ab..", "ab.D", "ab.D.", "ab.j.D", "ab.A~."];
        let wrong = ["ab.A.D", "ab.C.D", "ab.~D.", "ab.ä.", "ab.A~____________P.", "ab.______________A.D", "ab:-1"];
        for text in cut.into_iter().chain(wrong) {
            assert_eq!(EventId::parse(text), None, "{text}");
        }
    }
}
