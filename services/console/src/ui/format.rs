//! Numbers and times for pages.

pub(crate) use thalweg_text::units::bytes;

/// `1,234,567`
pub(crate) fn number(number: impl Into<i128>) -> String {
    let number = number.into();
    let digits = number.unsigned_abs().to_string();
    let groups: Vec<_> = digits.as_bytes().rchunks(3).rev().map(String::from_utf8_lossy).collect();
    format!("{}{}", if number < 0 { "-" } else { "" }, groups.join(","))
}

/// `1 topic`, `1,200 topics`
pub(crate) fn count(amount: impl TryInto<i128>, noun: &str) -> String {
    let amount = amount.try_into().unwrap_or(i128::MAX);
    format!("{} {noun}{}", number(amount), if amount == 1 { "" } else { "s" })
}

/// With a decimal place below 10.
pub(crate) fn amount(amount: f64) -> String {
    if amount.abs() < 10.0 && amount.fract() != 0.0 { format!("{amount:.1}") } else { number(amount.round() as i64) }
}

/// In its largest unit.
pub(crate) fn duration(seconds: f64) -> String {
    let units = [(172_800.0, 86_400.0, "days"), (7200.0, 3600.0, "h"), (120.0, 60.0, "min"), (1.0, 1.0, "s")];
    match units.into_iter().find(|(from, ..)| seconds >= *from) {
        Some((_, size, unit)) => format!("{} {unit}", amount(seconds / size).trim_end_matches(".0")),
        None if seconds <= 0.0 => "0 s".to_owned(),
        None if seconds < 0.001 => format!("{:.2} ms", seconds * 1000.0),
        None => format!("{} ms", amount(seconds * 1000.0).trim_end_matches(".0")),
    }
}

/// `2026-11-20 07:00:00.000`, in UTC.
pub(crate) fn time(unix_ms: i64) -> String {
    thalweg_text::time::format_ms(unix_ms).replace('T', " ").replace('Z', "")
}

/// The first of many names, and the number of the others.
pub(crate) fn some<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    let mut all = all.into_iter();
    let named = all.by_ref().take(10).map(|item| item.to_string()).collect::<Vec<_>>().join(", ");
    match all.count() {
        0 => named,
        more => format!("{named} and {} more", number(more as u64)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_exact_and_durations_short() {
        assert_eq!([0, 999, -1000, i64::MAX].map(number), ["0", "999", "-1,000", "9,223,372,036,854,775,807"]);
        let durations = [0.0, 0.000_42, 0.025, 1.5, 119.0, 600.0, 259_200.0].map(duration);
        assert_eq!(durations, ["0 s", "0.42 ms", "25 ms", "1.5 s", "119 s", "10 min", "3 days"]);
        assert_eq!(some(1..=12), "1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 2 more");
    }
}
