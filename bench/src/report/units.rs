//! Formats figures with three digits and a unit.

use jiff::Timestamp;

/// Formats microseconds in the unit that keeps the number short.
pub(crate) fn duration(us: f64) -> String {
    match us.abs() {
        size if size >= 999_500.0 => format!("{} s", digits(us / 1e6)),
        size if size >= 999.5 => format!("{} ms", digits(us / 1e3)),
        _ => format!("{} µs", digits(us)),
    }
}

/// Formats a count or a rate.
pub(crate) fn count(value: f64) -> String {
    match value.abs() {
        size if size >= 999.5e6 => format!("{} G", digits(value / 1e9)),
        size if size >= 999_500.0 => format!("{} M", digits(value / 1e6)),
        size if size >= 999.5 => format!("{} k", digits(value / 1e3)),
        _ => digits(value),
    }
}

/// Three significant digits, or the whole integer part if it is longer. Trailing zeros are dropped.
pub(crate) fn digits(value: f64) -> String {
    let places = match value.abs() {
        size if size >= 99.95 => 0,
        size if size >= 9.995 => 1,
        size if size >= 0.9995 => 2,
        _ => 3,
    };
    let text = format!("{value:.places$}");
    if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.').to_owned() } else { text }
}

/// Formats Unix milliseconds as `2026-11-24 20:40:35 UTC`.
pub(crate) fn moment(ms: i64) -> String {
    Timestamp::from_millisecond(ms).map_or_else(|_| format!("{ms} ms"), |time| time.strftime("%F %T UTC").to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn figures_have_three_digits_and_the_unit_that_fits() {
        let durations = [0.0, 0.25, 9.876, 123.4, 999.6, 12_340.0, 1_000_000.0, 3.6e9].map(duration);
        assert_eq!(durations, ["0 µs", "0.25 µs", "9.88 µs", "123 µs", "1 ms", "12.3 ms", "1 s", "3600 s"]);
        let counts = [0.0, 7.0, 50_000.0, 104_341.0, 2_500_000.0, 3e9].map(count);
        assert_eq!(counts, ["0", "7", "50 k", "104 k", "2.5 M", "3 G"]);
    }

    #[test]
    fn unix_times_are_formatted_as_dates() {
        assert_eq!(moment(0), "1970-01-01 00:00:00 UTC");
        assert_eq!(moment(951_782_400_000), "2000-02-29 00:00:00 UTC");
        assert_eq!(moment(1_795_552_835_999), "2026-11-24 20:40:35 UTC");
        assert_eq!(moment(-1), "1969-12-31 23:59:59 UTC");
    }
}
