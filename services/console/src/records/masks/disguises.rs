//! The spellings, escapes and encodings under which a field's name can stand in a text.

use base64::prelude::{BASE64_STANDARD_NO_PAD, Engine as _};
use percent_encoding::percent_decode_str;

const ENCODED_CHARACTERS_MIN: usize = 12;

/// Whether a run of whole words spells a name: `card` is in `payment.card` and `cardNumber`, and not in `discard`.
pub(super) fn has_words(text: &str, name: &str) -> bool {
    let before = std::iter::once(' ').chain(text.chars());
    text.char_indices()
        .zip(before)
        .filter(|((_, first), before)| {
            first.is_alphanumeric() && (!before.is_ascii_alphabetic() || is_hump(*before, *first))
        })
        .any(|((start, _), _)| begins_with_words(text.split_at(start).1, name))
}

const fn is_hump(before: char, after: char) -> bool {
    before.is_ascii_lowercase() && after.is_ascii_uppercase()
}

fn begins_with_words(text: &str, name: &str) -> bool {
    let mut wanted = name.chars().peekable();
    let mut rest = text.chars();
    while let Some(letter) = rest.find(|character| character.is_alphanumeric()) {
        if !letter.to_lowercase().all(|lower| wanted.next() == Some(lower)) {
            return false;
        }
        if wanted.peek().is_none() {
            return rest.next().is_none_or(|after| !after.is_ascii_alphabetic() || is_hump(letter, after));
        }
    }
    false
}

/// Takes one layer of escapes off. `None` if it has none.
pub(super) fn unescaped(text: &str) -> Option<String> {
    if !text.contains(['\\', '%']) {
        return None;
    }
    let decoded = percent_decode_str(text).decode_utf8_lossy();
    let mut pieces = decoded.split('\\');
    let mut plain = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let digits = piece.strip_prefix('u').and_then(|rest| rest.split_at_checked(4));
        let digits = digits.or_else(|| piece.strip_prefix('x')?.split_at_checked(2));
        match digits.and_then(|(digits, rest)| Some((char::from_u32(u32::from_str_radix(digits, 16).ok()?)?, rest))) {
            Some((character, rest)) => plain.extend(std::iter::once(character).chain(rest.chars())),
            None => plain.extend([" ", piece.strip_prefix(['n', 'r', 't', 'b', 'f']).unwrap_or(piece)]),
        }
    }
    (plain != text).then_some(plain)
}

/// The long words of a text, read as base64 and as hexadecimal. An encoding can begin within a word, and be cut off.
pub(super) fn decodings(text: &str) -> impl Iterator<Item = String> {
    text.split(|character: char| !character.is_ascii_alphanumeric() && !"+/-_".contains(character))
        .filter(|word| word.len() >= ENCODED_CHARACTERS_MIN)
        .flat_map(|word| (0..4).filter_map(|skipped| word.get(skipped..)))
        .flat_map(|word| [from_base64(word), from_hex(word)])
        .filter_map(|bytes| Some(String::from_utf8_lossy(&bytes?).into_owned()))
}

/// In either alphabet.
fn from_base64(word: &str) -> Option<Vec<u8>> {
    let whole_groups = word.get(..word.len() / 4 * 4)?.replace('-', "+").replace('_', "/");
    BASE64_STANDARD_NO_PAD.decode(whole_groups).ok()
}

fn from_hex(word: &str) -> Option<Vec<u8>> {
    let (pairs, _) = word.as_bytes().as_chunks::<2>();
    pairs.iter().map(|pair| u8::from_str_radix(str::from_utf8(pair).ok()?, 16).ok()).collect()
}
