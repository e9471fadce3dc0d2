//! Numbers as they were written, and as Java prints them.

use std::cmp::Ordering;

use num_bigint::BigUint;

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
        // Rounding keeps the order of the numbers that it keeps apart.
        if let Some(order @ (Ordering::Less | Ordering::Greater)) = self.as_f64().partial_cmp(&other.as_f64()) {
            return order;
        }
        let Some((one, other)) = self.digits().zip(other.digits()) else { return self.compare(other) };
        let by_size = one.magnitude().cmp(&other.magnitude());
        other.negative.cmp(&one.negative).then(if one.negative { by_size.reverse() } else { by_size })
    }

    /// Exact for any number of digits. No number is a multiple of zero.
    pub(crate) fn is_multiple_of(&self, divisor: &Self) -> bool {
        let Some((dividend, divisor)) = self.reduced().zip(divisor.reduced()) else { return false };
        if dividend.digits == "0" || divisor.digits == "0" {
            return divisor.digits != "0";
        }
        // The dividend's last digit is no zero, so it must not lie beyond the divisor's.
        let Ok(zeros) = u64::try_from(divisor.scale - dividend.scale) else { return false };
        let modulus = divisor.unscaled();
        let shift = BigUint::from(10_u8).modpow(&zeros.into(), &modulus);
        dividend.unscaled() * shift % modulus == BigUint::ZERO
    }

    /// Whether its value has no fraction, however it is written.
    pub(crate) fn is_whole(&self) -> bool {
        self.is_written_whole() || self.reduced().is_some_and(|number| number.scale <= 0)
    }

    /// The value of a whole number, however it is written.
    pub(crate) fn to_i128(&self) -> Option<i128> {
        let number = self.reduced()?;
        let factor = 10_i128.checked_pow(u32::try_from(-number.scale).ok()?)?;
        format!("{}{}", number.sign(), number.digits).parse::<i128>().ok()?.checked_mul(factor)
    }

    /// A spelling that is the same for equal numbers, and for no others.
    pub(crate) fn canonical(&self) -> Json {
        let Some(number) = self.reduced() else { return Json::Number(self.clone()) };
        Json::Number(Self(format!("{}{}e{}", number.sign(), number.digits, -number.scale)))
    }

    /// The digits without trailing zeros.
    fn reduced(&self) -> Option<Digits> {
        let mut number = self.digits()?;
        let length = number.digits.trim_end_matches('0').len();
        if length == 0 {
            return Some(Digits { scale: 0, ..number });
        }
        number.scale -= (number.digits.len() - length) as i64;
        number.digits.truncate(length);
        Some(number)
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

    fn unscaled(&self) -> BigUint {
        self.digits.parse().expect("they are decimal digits")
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
