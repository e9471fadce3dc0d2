//! Decimals as Avro and `confluent.type.Decimal` hold them: a two's-complement integer and a scale.

use num_bigint::{BigInt, Sign};

use crate::Result;
use crate::error::misfit;
use crate::json::{Digits, Json, Number};
use crate::limits::DIGITS_MAX;
use crate::typed::Value;

/// `None` for a decimal beyond [`DIGITS_MAX`], whose printing would take quadratic time.
pub(crate) fn to_json(unscaled: &[u8], scale: i64) -> Option<Json> {
    if unscaled.len() > DIGITS_MAX / 3 || scale.unsigned_abs() > DIGITS_MAX as u64 / 2 {
        return None;
    }
    let integer = BigInt::from_signed_bytes_be(unscaled);
    let digits = Digits { negative: integer.sign() == Sign::Minus, digits: integer.magnitude().to_string(), scale };
    Some(Json::Number(Number::of(digits.plain())))
}

/// For a column, if the decimal has too many digits for one of its own type.
pub(crate) fn to_text<'a>(unscaled: &[u8], scale: i64) -> Result<Value<'a>> {
    let number = to_json(unscaled, scale).ok_or_else(|| misfit!("the decimal has more than {DIGITS_MAX} digits"))?;
    Ok(Value::text(number.to_string()))
}

/// The digits of a JSON number, or of a number in quotes.
pub(crate) fn digits_of(value: &Json) -> Result<Digits> {
    let digits = match value {
        Json::Number(number) => number.digits(),
        Json::String(text) => text.parse::<Json>().ok().and_then(|json| json.as_number()?.digits()),
        _ => None,
    };
    digits.filter(|digits| digits.scale.unsigned_abs() <= DIGITS_MAX as u64).ok_or_else(|| value.is_not("a decimal"))
}

/// The integer for `scale`. Digits are never rounded away.
pub(crate) fn unscaled(mut number: Digits, scale: i64, precision: usize) -> Result<Vec<u8>> {
    let shown = number.plain();
    while number.scale > scale && number.digits.ends_with('0') {
        number.digits.pop();
        number.scale -= 1;
    }
    if number.digits.trim_start_matches('0').is_empty() {
        return Ok(vec![0]);
    }
    let zeros = usize::try_from(scale - number.scale)
        .map_err(|_| misfit!("{shown:.60} has more than {scale} digits after the point"))?;
    if number.digits.len() + zeros > precision.min(DIGITS_MAX) {
        return Err(misfit!("{shown:.60} has more than {precision} digits"));
    }
    let text = format!("{}{}{}", if number.negative { "-" } else { "" }, number.digits, "0".repeat(zeros));
    Ok(text.parse::<BigInt>().map_err(|error| misfit!("{shown:.60}: {error}"))?.to_signed_bytes_be())
}
