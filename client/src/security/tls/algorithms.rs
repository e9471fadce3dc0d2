//! Lists of cipher suites, curves and signature algorithms, in OpenSSL's syntax.
//!
//! A list selects among the algorithms of rustls. Other names select nothing.

use rustls::crypto::CryptoProvider;
use rustls::{CipherSuite, NamedGroup, SignatureScheme};

use super::Properties;
use crate::Result;

const SUITES: &str = "ssl.cipher.suites";
const CURVES: &str = "ssl.curves.list";
const SIGNATURES: &str = "ssl.sigalgs.list";

/// The aliases that cover every TLS 1.2 suite of rustls.
const ALL_SUITES: &str = "ALL DEFAULT HIGH TLSv1.2 ECDH ECDHE EECDH kECDHE kEECDH";

pub(super) fn provider(properties: &Properties) -> Result<CryptoProvider> {
    #[expect(deprecated, reason = "it has no post-quantum keys, and is built without CMake")]
    let mut provider = rustls::crypto::ring::default_provider();
    if let Some(list) = properties.overridden(SUITES) {
        if let Some(word) = words(list).find(|word| is_unenforceable(word)) {
            return Err(properties.invalid(&format!("{SUITES}: {word} is not supported")));
        }
        provider.cipher_suites.retain(|suite| allows_suite(list, suite.suite()));
    }
    provider.kx_groups = select(properties, CURVES, provider.kx_groups, |group| curve_names(group.name()))?;
    Ok(provider)
}

/// The schemes that the broker may sign the handshake with.
pub(super) fn signature_schemes(properties: &Properties, provider: &CryptoProvider) -> Result<Vec<SignatureScheme>> {
    select(properties, SIGNATURES, provider.signature_verification_algorithms.supported_schemes(), signature_names)
}

fn select<T: Copy>(
    properties: &Properties,
    key: &str,
    mut all: Vec<T>,
    names: fn(T) -> &'static str,
) -> Result<Vec<T>> {
    let Some(list) = properties.overridden(key) else { return Ok(all) };
    let rank = |item: &T| words(list).position(|word| has_word(names(*item), word.trim_start_matches(['?', '*'])));
    all.retain(|item| rank(item).is_some());
    all.sort_by_key(rank);
    if all.is_empty() {
        Err(properties.invalid(&format!("{key}={list} names no supported algorithm")))
    } else {
        Ok(all)
    }
}

fn words(list: &str) -> impl Iterator<Item = &str> {
    list.split([':', ',', ';', ' ']).filter(|word| !word.is_empty())
}

fn has_word(list: &str, wanted: &str) -> bool {
    words(list).any(|word| word.eq_ignore_ascii_case(wanted))
}

/// rustls always meets security level 2. Higher levels and Suite B also restrict the keys in certificates.
fn is_unenforceable(word: &str) -> bool {
    word.starts_with("SUITEB")
        || word.split('@').skip(1).any(|command| !has_word("STRENGTH SECLEVEL=0 SECLEVEL=1 SECLEVEL=2", command))
}

fn allows_suite(list: &str, suite: CipherSuite) -> bool {
    let standard_name = suite.as_str().unwrap_or_default();
    if let Some(name) = standard_name.strip_prefix("TLS13_") {
        // OpenSSL applies the list to TLS 1.2 only, so most lists name no suite of TLS 1.3.
        let names_any = words(list).any(|word| word.starts_with("TLS_") && !word.contains("_WITH_"));
        return !names_any || has_word(list, &format!("TLS_{name}"));
    }
    let names = format!("{standard_name} {ALL_SUITES} {}", suite_names(suite));
    let mut is_allowed = false;
    for word in words(list).filter_map(|word| word.split('@').next()) {
        if word.trim_start_matches(['!', '-', '+']).split('+').all(|name| has_word(&names, name)) {
            match word.chars().next() {
                Some('!') => return false,
                Some('-') => is_allowed = false,
                // It only changes the order.
                Some('+') => {}
                _ => is_allowed = true,
            }
        }
    }
    is_allowed
}

const fn suite_names(suite: CipherSuite) -> &'static str {
    use CipherSuite as S;
    match suite {
        S::TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256 => "ECDHE-ECDSA-AES128-GCM-SHA256 aECDSA ECDSA AES AESGCM AES128",
        S::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384 => "ECDHE-ECDSA-AES256-GCM-SHA384 aECDSA ECDSA AES AESGCM AES256",
        S::TLS_ECDHE_ECDSA_WITH_CHACHA20_POLY1305_SHA256 => "ECDHE-ECDSA-CHACHA20-POLY1305 aECDSA ECDSA CHACHA20",
        S::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256 => "ECDHE-RSA-AES128-GCM-SHA256 aRSA AES AESGCM AES128",
        S::TLS_ECDHE_RSA_WITH_AES_256_GCM_SHA384 => "ECDHE-RSA-AES256-GCM-SHA384 aRSA AES AESGCM AES256",
        S::TLS_ECDHE_RSA_WITH_CHACHA20_POLY1305_SHA256 => "ECDHE-RSA-CHACHA20-POLY1305 aRSA CHACHA20",
        _ => "",
    }
}

const fn curve_names(group: NamedGroup) -> &'static str {
    match group {
        NamedGroup::X25519 => "X25519",
        NamedGroup::secp256r1 => "P-256 prime256v1 secp256r1",
        NamedGroup::secp384r1 => "P-384 secp384r1",
        _ => "",
    }
}

const fn signature_names(scheme: SignatureScheme) -> &'static str {
    match scheme {
        SignatureScheme::ECDSA_NISTP256_SHA256 => "ECDSA+SHA256 ecdsa_secp256r1_sha256",
        SignatureScheme::ECDSA_NISTP384_SHA384 => "ECDSA+SHA384 ecdsa_secp384r1_sha384",
        SignatureScheme::ED25519 => "ed25519",
        SignatureScheme::RSA_PSS_SHA256 => "RSA-PSS+SHA256 PSS+SHA256 rsa_pss_rsae_sha256",
        SignatureScheme::RSA_PSS_SHA384 => "RSA-PSS+SHA384 PSS+SHA384 rsa_pss_rsae_sha384",
        SignatureScheme::RSA_PSS_SHA512 => "RSA-PSS+SHA512 PSS+SHA512 rsa_pss_rsae_sha512",
        SignatureScheme::RSA_PKCS1_SHA256 => "RSA+SHA256 rsa_pkcs1_sha256",
        SignatureScheme::RSA_PKCS1_SHA384 => "RSA+SHA384 rsa_pkcs1_sha384",
        SignatureScheme::RSA_PKCS1_SHA512 => "RSA+SHA512 rsa_pkcs1_sha512",
        _ => "",
    }
}
