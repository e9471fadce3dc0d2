//! Sizes and bytes per second as people write them.

/// `1048576`, `1MiB`, `1.5 GB` or `10M/s`. Units without `i` are powers of 1000.
pub fn parse(text: &str) -> Result<u64, &'static str> {
    let text = text.trim().to_ascii_lowercase();
    parse_size(text.strip_suffix("/s").unwrap_or(&text))
        .map_err(|_| "expected bytes per second above 0, such as 500000, 10MB or 1.5MiB")
}

/// The same without `/s`.
pub fn parse_size(text: &str) -> Result<u64, &'static str> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| c.is_ascii_alphabetic()).unwrap_or(text.len()));
    let factor: Option<u64> = match unit.strip_suffix('b').unwrap_or(unit) {
        "" => Some(1),
        "k" => Some(1_000),
        "m" => Some(1_000_000),
        "g" => Some(1_000_000_000),
        "t" => Some(1_000_000_000_000),
        "ki" => Some(1 << 10),
        "mi" => Some(1 << 20),
        "gi" => Some(1 << 30),
        "ti" => Some(1 << 40),
        _ => None,
    };
    let size = number.trim().parse::<f64>().ok().zip(factor).map(|(number, factor)| number * factor as f64);
    let size = size.filter(|size| (1.0..i64::MAX as f64).contains(size));
    size.map(|size| size.round() as u64).ok_or("expected a size above 0, such as 500000, 10GB or 1.5TiB")
}

#[cfg(test)]
mod tests {
    use super::parse;

    #[test]
    fn rates_have_decimal_and_binary_units() {
        for (text, rate) in [("7", 7), ("1MiB", 1 << 20), ("1.5 GB/s", 1_500_000_000), ("10k", 10_000), ("2B", 2)] {
            assert_eq!(parse(text), Ok(rate), "{text}");
        }
        for text in ["", "0", "-1", "MB", "1Mbit", "1e30", "inf", "0.1"] {
            assert!(parse(text).is_err(), "{text}");
        }
    }
}
