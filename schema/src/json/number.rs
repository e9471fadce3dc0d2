//! Numbers as they were written, and as Java prints them.

use std::cmp::Ordering;

use super::Json;

/// A number's text, in JSON's syntax.
#[derive(Clone, Debug)]
pub struct Number(String);

impl Number {
    pub(crate) const fn of(text: String) -> Self {
        Self(text)
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    pub fn as_f64(&self) -> f64 {
        self.0.parse().unwrap_or(f64::NAN)
    }

    /// Whether it has neither a point nor an exponent.
    pub(crate) fn is_written_whole(&self) -> bool {
        !self.0.contains(['.', 'e', 'E'])
    }

    /// `None` if the exponent is beyond 32 bits.
    pub(crate) fn digits(&self) -> Option<Digits> {
        let (mantissa, exponent) = self.0.split_once(['e', 'E']).unwrap_or((&self.0, "0"));
        let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let joined = [whole.trim_start_matches('-'), fraction].concat();
        let significant = joined.trim_start_matches('0');
        Some(Digits {
            negative: whole.starts_with('-') && !significant.is_empty(),
            digits: if significant.is_empty() { "0" } else { significant }.to_owned(),
            scale: fraction.len() as i64 - i64::from(exponent.parse::<i32>().ok()?),
        })
    }

    /// Exact for integers of up to 128 bits.
    pub(crate) fn compare(&self, other: &Self) -> Ordering {
        match (self.0.parse::<i128>(), other.0.parse::<i128>()) {
            (Ok(one), Ok(other)) => one.cmp(&other),
            _ => self.as_f64().partial_cmp(&other.as_f64()).unwrap_or(Ordering::Equal),
        }
    }

    /// Exact for any number of digits.
    pub fn order(&self, other: &Self) -> Ordering {
        if let (Ok(one), Ok(other)) = (self.0.parse::<i64>(), other.0.parse::<i64>()) {
            return one.cmp(&other);
        }
        let Some((one, other)) = self.digits().zip(other.digits()) else { return self.compare(other) };
        let by_size = one.magnitude().cmp(&other.magnitude());
        other.negative.cmp(&one.negative).then(if one.negative { by_size.reverse() } else { by_size })
    }

    pub(crate) fn is_multiple_of(&self, divisor: &Self) -> bool {
        let exact = self.digits().zip(divisor.digits()).and_then(|(dividend, divisor)| {
            let scale = dividend.scale.max(divisor.scale);
            dividend.at_scale(scale)?.checked_rem(divisor.at_scale(scale)?)
        });
        exact.map_or_else(|| (self.as_f64() / divisor.as_f64()).fract() == 0.0, |remainder| remainder == 0)
    }

    /// As Jackson prints it after reading fractions as `double`, which Avro does.
    pub(crate) fn through_double(&self) -> Json {
        if self.is_written_whole() { self.through_big_decimal() } else { Json::from_double(self.as_f64()) }
    }

    /// As Jackson prints it after reading fractions as `BigDecimal`, which Confluent does for JSON Schema.
    pub(crate) fn through_big_decimal(&self) -> Json {
        let Some(number) = self.digits() else { return Json::Number(self.clone()) };
        let exponent = number.digits.len() as i64 - 1 - number.scale;
        if number.scale >= 0 && exponent >= -6 {
            return Json::Number(Self(number.plain()));
        }
        let (first, rest) = number.digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        Json::Number(Self(format!("{}{first}{point}{rest}E{exponent:+}", number.sign())))
    }
}

impl PartialEq for Number {
    fn eq(&self, other: &Self) -> bool {
        self.compare(other).is_eq()
    }
}

impl Json {
    /// Spelt as by Java's `Double.toString`. JSON has no infinity and no NaN, so those become strings.
    pub(crate) fn from_double(number: f64) -> Self {
        if number.is_nan() {
            return "NaN".into();
        }
        if number.is_infinite() {
            return if number < 0.0 { "-Infinity" } else { "Infinity" }.into();
        }
        let is_plain = number == 0.0 || (1e-3..1e7).contains(&number.abs());
        let text = if is_plain { format!("{number}") } else { format!("{number:E}") };
        let (mantissa, exponent) = text.split_at(text.find('E').unwrap_or(text.len()));
        let point = if mantissa.contains('.') { "" } else { ".0" };
        Self::Number(Number(format!("{mantissa}{point}{exponent}")))
    }

    /// With the fewest digits that give the same `f32`.
    pub(crate) fn from_float(number: f32) -> Self {
        Self::from_double(number.to_string().parse().unwrap_or(f64::NAN))
    }
}

/// The value `digits` × 10^-`scale`. The digits have no leading zero.
pub(crate) struct Digits {
    pub(crate) negative: bool,
    pub(crate) digits: String,
    pub(crate) scale: i64,
}

impl Digits {
    const fn sign(&self) -> &'static str {
        if self.negative { "-" } else { "" }
    }

    /// The place of the first digit, and the digits without trailing zeros. Zero has none.
    fn magnitude(&self) -> Option<(i64, &str)> {
        (self.digits != "0").then(|| (self.digits.len() as i64 - self.scale, self.digits.trim_end_matches('0')))
    }

    fn at_scale(&self, scale: i64) -> Option<u128> {
        let factor = 10_u128.checked_pow(u32::try_from(scale - self.scale).ok()?)?;
        self.digits.parse::<u128>().ok()?.checked_mul(factor)
    }

    /// Without an exponent. The caller bounds the scale.
    pub(crate) fn plain(&self) -> String {
        let places = self.scale.unsigned_abs() as usize;
        if self.scale <= 0 {
            let zeros = if self.digits == "0" { 0 } else { places };
            return format!("{}{}{}", self.sign(), self.digits, "0".repeat(zeros));
        }
        let padded = format!("{}{}", "0".repeat((places + 1).saturating_sub(self.digits.len())), self.digits);
        let (whole, fraction) = padded.split_at(padded.len() - places);
        format!("{}{whole}.{fraction}", self.sign())
    }
}
