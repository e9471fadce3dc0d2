//! Parses and formats times: RFC 3339 in UTC or with an offset, milliseconds, or relative to now.

use jiff::civil::Date;
use jiff::fmt::strtime;
use jiff::{SignedDuration, Span, SpanRelativeTo};

const EPOCH: Date = Date::constant(1970, 1, 1);
const MS_PER_DAY: i64 = 86_400_000;
/// The period of the Gregorian calendar.
const MS_PER_400_YEARS: i64 = 146_097 * MS_PER_DAY;

/// Now, in milliseconds since 1970.
pub fn now_ms() -> i64 {
    thalweg_client::wall_clock().0
}

/// `2026-11-20T07:00:00.000Z`.
pub fn format_ms(ms: i64) -> String {
    // Records can carry any timestamp, such as microseconds by mistake, but `jiff` ends with the year 9999.
    let (cycles, in_cycle) = (ms.div_euclid(MS_PER_400_YEARS), ms.rem_euclid(MS_PER_400_YEARS));
    let time = EPOCH.at(0, 0, 0, 0).saturating_add(SignedDuration::from_millis(in_cycle));
    format!("{:04}-{}", i64::from(time.year()) + 400 * cycles, time.strftime("%m-%dT%T%.3fZ"))
}

/// Reads `2026-11-20`, `2026-11-20T07:00[:00[.000]][Z|+02:00]`, Unix seconds or milliseconds, `now`, or a
/// [duration](parse_duration) before `now_ms`, with or without a `-`.
pub fn parse(text: &str, now_ms: i64) -> Option<i64> {
    if text == "now" {
        return Some(now_ms);
    }
    if let Some(ago_ms) = parse_duration(text.strip_prefix('-').unwrap_or(text)) {
        return now_ms.checked_sub(ago_ms);
    }
    match (number(text), text.len()) {
        // As milliseconds these would lie in 1970, and as seconds they lie between 1973 and 2286.
        (Some(seconds), 9 | 10) => return Some(seconds * 1000),
        // This is a date without its dashes.
        (Some(20_000_000..21_000_000), _) => return None,
        (Some(ms), 5..) => return Some(ms),
        _ => {}
    }

    let text = text.trim_end_matches(" UTC").replacen(' ', "T", 1).replace(['Z', 'z'], "+00:00");
    let clocks = ["", "T%H:%M", "T%H:%M:%S%.f", "T%H:%M%:z", "T%H:%M:%S%.f%:z"];
    let parsed = clocks.iter().find_map(|clock| strtime::parse(format!("%Y-%m-%d{clock}"), &text).ok())?;
    let local = parsed.to_datetime().ok().filter(|time| time.date() >= EPOCH)?.duration_since(EPOCH.at(0, 0, 0, 0));
    let offset_s = parsed.offset().map_or(0, |offset| offset.seconds());
    (local - SignedDuration::from_secs(offset_s.into())).as_millis().try_into().ok()
}

/// Reads `90s|10m|2h|7d`, or ISO 8601's `P7D`, `PT1H30M`, `P1DT12H`, as Kafka's tools take it.
pub fn parse_duration(text: &str) -> Option<i64> {
    if !text.starts_with(['P', 'p']) {
        return duration_ms(text);
    }
    let duration = text.parse::<Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    duration.as_millis().try_into().ok()
}

fn duration_ms(text: &str) -> Option<i64> {
    let unit = match text.chars().last()? {
        's' => 1000,
        'm' => 60_000,
        'h' => 3_600_000,
        'd' => MS_PER_DAY,
        _ => return None,
    };
    number(text.get(..text.len() - 1).filter(|digits| !digits.is_empty())?)?.checked_mul(unit)
}

/// Digits only: `parse` would take a sign as well.
fn number(text: &str) -> Option<i64> {
    text.bytes().all(|byte| byte.is_ascii_digit()).then(|| text.parse().ok())?
}

/// [`parse_duration`] for an option.
pub fn duration_of(text: &str) -> Result<i64, String> {
    parse_duration(text).ok_or_else(|| "expected a duration such as 90s, 10m, 2h, 7d or PT1H30M".to_owned())
}

#[cfg(test)]
mod tests {
    use super::{format_ms, parse, parse_duration};

    #[test]
    fn times_come_back() {
        for ms in [0, 951_782_400_000, 1_700_000_000_123, 4_102_444_799_999] {
            assert_eq!(parse(&format_ms(ms), 0), Some(ms), "{}", format_ms(ms));
        }
        assert_eq!(format_ms(1_700_000_000_123), "2023-11-14T22:13:20.123Z");
        assert_eq!([0, -1].map(format_ms), ["1970-01-01T00:00:00.000Z", "1969-12-31T23:59:59.999Z"]);
        assert_eq!(format_ms(i64::MAX), "292278994-08-17T07:12:55.807Z");
    }

    #[test]
    fn forms_people_write() {
        for (text, ms) in [
            ("1700000000123", 1_700_000_000_123),
            ("2023-11-14", 1_699_920_000_000),
            ("2023-11-14T22:13", 1_700_000_000_000 - 20_000),
            ("2023-11-14 22:13:20", 1_700_000_000_000),
            ("2023-11-15T00:13:20.5+02:00", 1_700_000_000_500),
            ("2023-11-14 22:13:20.123 UTC", 1_700_000_000_123),
            ("1700000000", 1_700_000_000_000),
            ("now", 1_000_000_000),
            ("1h", 1_000_000_000 - 3_600_000),
            ("-10m", 1_000_000_000 - 600_000),
        ] {
            assert_eq!(parse(text, 1_000_000_000), Some(ms), "{text}");
        }
    }

    #[test]
    fn durations_people_and_kafka_write() {
        for (text, ms) in [
            ("90s", 90_000),
            ("7d", 604_800_000),
            ("P7D", 604_800_000),
            ("PT1H30M", 5_400_000),
            ("P1DT12H5S", 129_605_000),
            ("pt5m", 300_000),
        ] {
            assert_eq!(parse_duration(text), Some(ms), "{text}");
        }
        for text in ["", "P", "PT", "P1H", "PT1D", "PT5M1H", "P1DT", "PT-5M", "5", "ten minutes", "P99999999999999D"] {
            assert_eq!(parse_duration(text), None, "{text}");
        }
    }

    #[test]
    fn what_is_no_time_is_refused() {
        for text in [
            "",
            "-",
            "-10",
            "-+5m",
            "2023-02-29",
            "2023-13-01",
            "2023-11-14T24:00",
            "2023-11-14T1",
            "yesterday",
            "-10ü",
        ] {
            assert_eq!(parse(text, 0), None, "{text}");
        }
    }
}
