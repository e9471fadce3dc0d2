//! RE2/J's character classes: bracketed, Unicode and Perl.

use std::fmt::Write as _;

use super::re2::Translation;

const POSIX: &[&str] = &[
    "alnum", "alpha", "ascii", "blank", "cntrl", "digit", "graph", "lower", "print", "punct", "space", "upper", "word",
    "xdigit",
];

/// The categories and scripts of RE2/J 1.8, except `Cs` and `Unknown`, which match nothing.
const UNICODE: &[&str] = &[
    "Arabic",
    "Armenian",
    "Avestan",
    "Balinese",
    "Bamum",
    "Batak",
    "Bengali",
    "Bopomofo",
    "Brahmi",
    "Braille",
    "Buginese",
    "Buhid",
    "C",
    "Canadian_Aboriginal",
    "Carian",
    "Cc",
    "Cf",
    "Cham",
    "Cherokee",
    "Co",
    "Common",
    "Coptic",
    "Cuneiform",
    "Cypriot",
    "Cyrillic",
    "Deseret",
    "Devanagari",
    "Egyptian_Hieroglyphs",
    "Ethiopic",
    "Georgian",
    "Glagolitic",
    "Gothic",
    "Greek",
    "Gujarati",
    "Gurmukhi",
    "Han",
    "Hangul",
    "Hanunoo",
    "Hebrew",
    "Hiragana",
    "Imperial_Aramaic",
    "Inherited",
    "Inscriptional_Pahlavi",
    "Inscriptional_Parthian",
    "Javanese",
    "Kaithi",
    "Kannada",
    "Katakana",
    "Kayah_Li",
    "Kharoshthi",
    "Khmer",
    "L",
    "Lao",
    "Latin",
    "Lepcha",
    "Limbu",
    "Linear_B",
    "Lisu",
    "Ll",
    "Lm",
    "Lo",
    "Lt",
    "Lu",
    "Lycian",
    "Lydian",
    "M",
    "Malayalam",
    "Mandaic",
    "Mc",
    "Me",
    "Meetei_Mayek",
    "Mn",
    "Mongolian",
    "Myanmar",
    "N",
    "Nd",
    "New_Tai_Lue",
    "Nko",
    "Nl",
    "No",
    "Ogham",
    "Ol_Chiki",
    "Old_Italic",
    "Old_Persian",
    "Old_South_Arabian",
    "Old_Turkic",
    "Oriya",
    "Osmanya",
    "P",
    "Pc",
    "Pd",
    "Pe",
    "Pf",
    "Phags_Pa",
    "Phoenician",
    "Pi",
    "Po",
    "Ps",
    "Rejang",
    "Runic",
    "S",
    "Samaritan",
    "Saurashtra",
    "Sc",
    "Shavian",
    "Sinhala",
    "Sk",
    "Sm",
    "So",
    "Sundanese",
    "Syloti_Nagri",
    "Syriac",
    "Tagalog",
    "Tagbanwa",
    "Tai_Le",
    "Tai_Tham",
    "Tai_Viet",
    "Tamil",
    "Telugu",
    "Thaana",
    "Thai",
    "Tibetan",
    "Tifinagh",
    "Ugaritic",
    "Vai",
    "Yi",
    "Z",
    "Zl",
    "Zp",
    "Zs",
];

const EVERYTHING: &str = r"\x{0}-\x{10FFFF}";
const INVALID_RANGE: &str = "invalid character class range";

pub(crate) fn is_octal(one: char) -> bool {
    one.is_digit(8)
}

/// Writes a character as a literal that is valid in any context. A surrogate matches nothing.
pub(crate) fn write_character(out: &mut String, one: u32) {
    match char::from_u32(one) {
        Some(one) if one.is_ascii_alphanumeric() => out.push(one),
        // Writing to a string cannot fail.
        Some(_) => drop(write!(out, r"\x{{{one:x}}}")),
        None => drop(write!(out, "[^{EVERYTHING}]")),
    }
}

/// Parses a bracketed class, starting at its `[`.
pub(crate) fn read(from: &mut Translation<'_>) -> Result<String, &'static str> {
    from.skip(1);
    let is_negated = from.rest.starts_with('^');
    from.skip(usize::from(is_negated));
    let (mut items, mut is_first) = (String::new(), true);
    while is_first || !from.rest.starts_with(']') {
        is_first = false;
        if read_posix(from, &mut items)? || read_escaped(from, &mut items)? {
            continue;
        }
        let low = character(from)?;
        let mut high = low;
        if from.rest.starts_with('-') && !from.rest.starts_with("-]") {
            from.skip(1);
            high = character(from)?;
        }
        if high < low {
            return Err(INVALID_RANGE);
        }
        write_range(&mut items, low, high);
    }
    from.skip(1);
    // An empty class is written as the complement of the full range.
    let is_negated = is_negated ^ items.is_empty();
    let items = if items.is_empty() { EVERYTHING } else { &items };
    Ok(format!("[{}{items}]", if is_negated { "^" } else { "" }))
}

/// Parses one character inside brackets.
fn character(from: &mut Translation<'_>) -> Result<u32, &'static str> {
    if from.rest.starts_with('\\') {
        from.escaped_character()
    } else {
        from.next().map(u32::from).ok_or("missing closing ]")
    }
}

fn write_range(items: &mut String, low: u32, high: u32) {
    // Surrogates are not valid characters.
    let low = if (0xD800..0xE000).contains(&low) { 0xE000 } else { low };
    let high = if (0xD800..0xE000).contains(&high) { 0xD7FF } else { high };
    if low <= high {
        write_character(items, low);
        items.push('-');
        write_character(items, high);
    }
}

/// Parses a POSIX class such as `[:alpha:]`, if one is next.
fn read_posix(from: &mut Translation<'_>, items: &mut String) -> Result<bool, &'static str> {
    // `[:]` counts as a terminated class with an empty name.
    let Some(end) = from.rest.find(":]").filter(|_| from.rest.starts_with("[:")) else { return Ok(false) };
    let (name, rest) = (from.rest.get(2..end).unwrap_or_default(), from.rest.get(end + 2..).unwrap_or_default());
    if !POSIX.contains(&name.strip_prefix('^').unwrap_or(name)) {
        return Err(INVALID_RANGE);
    }
    let _ = write!(items, "[:{name}:]");
    from.rest = rest;
    Ok(true)
}

/// Parses a class such as `\d`, `\pL` or `\p{Latin}`, if one is next.
pub(crate) fn read_escaped(from: &mut Translation<'_>, items: &mut String) -> Result<bool, &'static str> {
    let Some(kind) = from.rest.strip_prefix('\\').and_then(|rest| rest.chars().next()) else { return Ok(false) };
    if "dDsSwW".contains(kind) {
        from.skip(2);
        items.extend(['\\', kind]);
        return Ok(true);
    }
    if !matches!(kind, 'p' | 'P') {
        return Ok(false);
    }
    from.skip(2);
    let name = match from.rest.strip_prefix('{') {
        Some(braced) => {
            let (name, rest) = braced.split_once('}').ok_or(INVALID_RANGE)?;
            from.rest = rest;
            name
        }
        None => {
            let (name, rest) = from.rest.split_at_checked(1).ok_or(INVALID_RANGE)?;
            from.rest = rest;
            name
        }
    };
    let (name, is_negated) = name.strip_prefix('^').map_or((name, false), |name| (name, true));
    let is_negated = is_negated ^ (kind == 'P');
    let _ = match name {
        "Any" if is_negated => write!(items, "[^{EVERYTHING}]"),
        "Any" => write!(items, "[{EVERYTHING}]"),
        "Cs" | "Unknown" if is_negated => write!(items, "[{EVERYTHING}]"),
        "Cs" | "Unknown" => write!(items, "[^{EVERYTHING}]"),
        name if UNICODE.contains(&name) => write!(items, r"\{}{{{name}}}", if is_negated { 'P' } else { 'p' }),
        _ => return Err(INVALID_RANGE),
    };
    Ok(true)
}
