//! A provider's public keys (RFC 7517) and signature verification (RFC 7518). Symmetric keys are ignored, because any
//! reader of the key set could sign with them.

use ring::signature::{self, RsaParameters, RsaPublicKeyComponents, UnparsedPublicKey, VerificationAlgorithm};
use serde::Deserialize;
use serde_json::Value;

use super::token::{Token, decode};

/// A key that tokens may be signed with.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Key {
    kid: Option<String>,
    /// The only algorithm that it is for.
    alg: Option<String>,
    #[serde(rename = "use")]
    purpose: Option<String>,
    #[serde(flatten)]
    material: Material,
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(tag = "kty")]
enum Material {
    #[serde(rename = "RSA")]
    Rsa { n: Octets, e: Octets },
    #[serde(rename = "EC")]
    Curve { crv: String, x: Octets, y: Octets },
    #[serde(rename = "OKP")]
    Edwards { crv: String, x: Octets },
}

#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
#[serde(try_from = "String")]
struct Octets(Vec<u8>);

impl Octets {
    /// Strips the leading zeros that some providers write (RFC 7518, 6.3.1.1).
    fn number(&self) -> &[u8] {
        let zeros = self.0.iter().take_while(|octet| **octet == 0).count();
        self.0.get(zeros..).unwrap_or_default()
    }
}

impl TryFrom<String> for Octets {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        decode(&text).map(Self).ok_or("not base64url")
    }
}

/// The supported signing keys of a set. The result is empty if the provider has withdrawn them all.
///
/// # Errors
/// If the text is not a JSON Web Key Set.
pub fn parse_set(text: &[u8]) -> Result<Vec<Key>, String> {
    #[derive(Deserialize)]
    struct Set {
        keys: Vec<Value>,
    }
    let set: Set = serde_json::from_slice(text).map_err(|error| format!("it is not a JSON Web Key Set: {error}"))?;
    let keys = set.keys.into_iter().filter_map(|key| serde_json::from_value::<Key>(key).ok());
    Ok(keys.filter(|key| key.purpose.as_deref().is_none_or(|purpose| purpose == "sig")).collect())
}

impl Key {
    /// Whether the key has this id. `None` matches any key.
    pub fn is_called(&self, name: Option<&str>) -> bool {
        name.is_none() || self.kid.as_deref() == name
    }

    pub fn has_signed(&self, token: &Token<'_>) -> bool {
        let algorithm = token.header("alg").unwrap_or_default();
        if self.alg.as_deref().is_some_and(|only| only != algorithm) {
            return false;
        }
        let (message, signature) = (token.signed.as_bytes(), &token.signature);
        match &self.material {
            Material::Rsa { n, e } => rsa(algorithm).is_some_and(|how| {
                RsaPublicKeyComponents { n: n.number(), e: e.number() }.verify(how, message, signature).is_ok()
            }),
            Material::Curve { crv, x, y } => {
                let point = [&[UNCOMPRESSED], &*x.0, &*y.0].concat();
                curve(algorithm, crv)
                    .is_some_and(|how| UnparsedPublicKey::new(how, point).verify(message, signature).is_ok())
            }
            Material::Edwards { crv, x } => {
                let is_known = crv == "Ed25519" && ["EdDSA", "Ed25519"].contains(&algorithm);
                is_known && UnparsedPublicKey::new(&signature::ED25519, &x.0).verify(message, signature).is_ok()
            }
        }
    }
}

/// The prefix of an uncompressed point (SEC 1, 2.3.3).
const UNCOMPRESSED: u8 = 4;

fn rsa(algorithm: &str) -> Option<&'static RsaParameters> {
    Some(match algorithm {
        "RS256" => &signature::RSA_PKCS1_2048_8192_SHA256,
        "RS384" => &signature::RSA_PKCS1_2048_8192_SHA384,
        "RS512" => &signature::RSA_PKCS1_2048_8192_SHA512,
        "PS256" => &signature::RSA_PSS_2048_8192_SHA256,
        "PS384" => &signature::RSA_PSS_2048_8192_SHA384,
        "PS512" => &signature::RSA_PSS_2048_8192_SHA512,
        _ => return None,
    })
}

fn curve(algorithm: &str, name: &str) -> Option<&'static dyn VerificationAlgorithm> {
    Some(match (algorithm, name) {
        ("ES256", "P-256") => &signature::ECDSA_P256_SHA256_FIXED,
        ("ES384", "P-384") => &signature::ECDSA_P384_SHA384_FIXED,
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    /// RFC 7515, A.2.
    const SIGNED: &str = "eyJhbGciOiJSUzI1NiJ9.eyJpc3MiOiJqb2UiLA0KICJleHAiOjEzMDA4MTkzODAsDQogImh0dHA6Ly9leGFtcGxlLmNvbS9pc19yb290Ijp0cnVlfQ.cC4hiUPoj9Eetdgtv3hF80EGrhuB__dzERat0XF9g2VtQgr9PJbu3XOiZj5RZmh7AAuHIm4Bh-0Qc_lF5YKt_O8W2Fp5jujGbds9uJdbF9CUAr7t1dnZcAcQjbKBYNX4BAynRFdiuB--f_nZLgrnbyTyWzO75vRK5h6xBArLIARNPvkSjtQBMHlb1L07Qe7K0GarZRmB_eSN9383LcOLn6_dO--xi12jzDwusC-eOkHWEsqtFZESc6BfI7noOPqvhJ1phCnvWh6IeYI2w9QOYEUipUTI8np6LbgGY9Fs98rqVt5AXLIhWkWywlVmtVrBp0igcN_IoypGlUPQGe77Rw";
    const MODULUS: &str = "ofgWCuLjybRlzo0tZWJjNiuSfb4p4fAkd_wWJcyQoTbji9k0l8W26mPddxHmfHQp-Vaw-4qPCJrcS2mJPMEzP1Pt0Bm4d4QlL-yRT-SFd2lZS-pCgNMsD1W_YpRPEwOWvG6b32690r2jZ47soMZo9wGzjb_7OMg0LOL-bSf63kpaSHSXndS5z5rexMdbBYUsLA9e-KXBdQOS-UTo7WTBEMa2R2CapHg665xsmtdVMTBQY4uDZlxvb3qCo5ZwKh9kG4LT6_I5IhlJH7aGhyxXFvUK-DWNmoudF8NAco9_h9iaGNj8q2ethFkMLs91kzk2PAcDTW9gb54h4FRWyuXpoQ";

    fn key(more: &str) -> Option<Key> {
        let set = format!(r#"{{"keys":[{{"kty":"RSA","e":"AAEAAQ","n":"{MODULUS}"{more}}}]}}"#);
        parse_set(set.as_bytes()).unwrap().pop()
    }

    #[test]
    fn the_example_of_the_standard_is_good_and_no_other_text() {
        let token = Token::parse(SIGNED).unwrap();
        assert!(key("").unwrap().has_signed(&token));
        assert!(key(r#","alg":"RS256","use":"sig""#).unwrap().has_signed(&token));
        assert!(!key(r#","alg":"PS256""#).unwrap().has_signed(&token), "the key is for another algorithm");
        let other = SIGNED.replacen("eyJpc3MiOiJqb2Ui", "eyJpc3MiOiJqb2Yi", 1);
        assert!(!key("").unwrap().has_signed(&Token::parse(&other).unwrap()));
    }

    #[test]
    fn only_keys_that_sign_for_everybody_to_check_are_taken() {
        assert!(key(r#","use":"enc""#).is_none());
        assert_eq!(parse_set(br#"{"keys":[{"kty":"oct","k":"c2VjcmV0"}]}"#), Ok(Vec::new()));
        assert!(parse_set(b"<html>").is_err());
    }
}
