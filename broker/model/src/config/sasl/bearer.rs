//! `sasl.oauthbearer.*`: the tokens that a listener accepts.

use std::time::Duration;

use super::{HANDLER, MECHANISMS, NO_CLASSES, Own};
use crate::config::layers::BrokerLayers;
use crate::config::listeners::invalid;
use crate::config::value;
use crate::config::value::InvalidValue;
use crate::security::sasl::{BearerRules, KeySource, Mechanism, Provider};

const URL: &str = "sasl.oauthbearer.jwks.endpoint.url";
const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const AUDIENCE: &str = "sasl.oauthbearer.expected.audience";
const VALIDATOR: &str = "sasl.oauthbearer.jwt.validator.class";
const PACKAGE: &str = "org.apache.kafka.common.security.oauthbearer.";
const UNVERIFIED_ISSUER: &str = "sasl.oauthbearer.allow.unverified.issuer";
const UNVERIFIED_AUDIENCE: &str = "sasl.oauthbearer.allow.unverified.audience";
/// Kafka's handler for signed tokens. Thalweg performs the same checks.
const SIGNED: &str = "OAuthBearerValidatorCallbackHandler";
/// Kafka's default handler, which accepts unsigned tokens.
const UNSIGNED: &str = "internals.unsecured.OAuthBearerUnsecuredValidatorCallbackHandler";
const VALIDATORS: [&str; 2] = ["DefaultJwtValidator", "BrokerJwtValidator"];

/// Strips Kafka's OAuth package, and its older subpackage `secured`, from a class name.
fn class_of_kafka(class: &str) -> Option<&str> {
    let rest = class.strip_prefix(PACKAGE)?;
    Some(rest.strip_prefix("secured.").unwrap_or(rest))
}

impl BrokerLayers {
    /// The claim of OAuth and OpenID tokens that lists the user's groups.
    pub fn groups_claim(&self) -> Option<String> {
        self.text("thalweg.oauth.groups.claim").filter(|claim| !claim.is_empty()).map(str::to_owned)
    }
}

impl Own<'_> {
    /// Accepts Kafka's two handlers. Kafka requires the class for signed tokens; here the JWKS URL is enough.
    pub(super) fn check_token_handler(key: &str, class: &str) -> Result<(), InvalidValue> {
        match class_of_kafka(class) {
            Some(SIGNED | UNSIGNED) => Ok(()),
            _ => Err(invalid(key, class, NO_CLASSES.to_owned())),
        }
    }

    /// The rules for signed tokens; `None` if the listener is configured for unsigned tokens.
    pub(super) fn signed_tokens(&self) -> Result<Option<BearerRules>, InvalidValue> {
        let (key, url) = self.bearer_text(URL);
        let (handler, class) = self.bearer_text(HANDLER);
        let takes_unsigned = class_of_kafka(class) == Some(UNSIGNED);
        if url.is_empty() {
            self.refuse_conditions()?;
            if takes_unsigned {
                return Ok(None);
            }
            let (mechanisms, named) = self.text(None, MECHANISMS);
            let expected = format!(
                "OAUTHBEARER needs the provider's signing keys: set {URL}. For testing only, \
                 {HANDLER}={PACKAGE}{UNSIGNED} accepts unsigned tokens, which any client can forge for any user"
            );
            return Err(invalid(&mechanisms, named.unwrap_or_default(), expected));
        }
        if takes_unsigned {
            return Err(invalid(
                &handler,
                class,
                format!("this handler checks no signatures, but {key} requires them: remove one of the two"),
            ));
        }
        if !["https://", "http://", "file:/"].iter().any(|scheme| url.starts_with(scheme)) {
            return Err(invalid(&key, url, "must begin with https://, http:// or file:/".to_owned()));
        }
        let (key, validator) = self.bearer_text(VALIDATOR);
        if !class_of_kafka(validator).is_some_and(|class| VALIDATORS.contains(&class)) {
            return Err(invalid(&key, validator, NO_CLASSES.to_owned()));
        }
        self.check_expected(ISSUER, UNVERIFIED_ISSUER)?;
        self.check_expected(AUDIENCE, UNVERIFIED_AUDIENCE)?;
        let text = |key| self.bearer_text(key).1.to_owned();
        Ok(Some(BearerRules {
            principal_claim: text("sasl.oauthbearer.sub.claim.name"),
            scope_claim: text("sasl.oauthbearer.scope.claim.name"),
            groups_claim: None,
            required_scope: Vec::new(),
            clock_skew_ms: self
                .long(Mechanism::OAuthBearer, "sasl.oauthbearer.clock.skew.seconds")?
                .saturating_mul(1000),
            provider: Some(Provider {
                keys: KeySource {
                    url: url.to_owned(),
                    refresh_interval: self.bearer_millis("sasl.oauthbearer.jwks.endpoint.refresh.ms")?,
                    retry_pause: self.bearer_millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.ms")?,
                    retry_pause_max: self.bearer_millis("sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms")?,
                },
                audiences: value::split_list(&text(AUDIENCE)),
                issuer: Some(text(ISSUER)).filter(|issuer| !issuer.is_empty()),
            }),
        }))
    }

    /// A provider signs the tokens of all its tenants and services with the same keys, so a signature is not enough.
    fn check_expected(&self, expected: &str, unverified: &str) -> Result<(), InvalidValue> {
        let (flag, text) = self.bearer_text(unverified);
        let may_be_any = value::parse_boolean(text).map_err(|why| invalid(&flag, text, why))?;
        if may_be_any || !self.bearer_text(expected).1.is_empty() {
            return Ok(());
        }
        let (key, url) = self.bearer_text(URL);
        let what = format!(
            "{expected} must be set, too: otherwise tokens issued for other services or tenants are accepted. \
             Set {unverified}=true to allow that"
        );
        Err(invalid(&key, url, what))
    }

    /// Rejects settings that need signed tokens. The claims of an unsigned token can be forged.
    fn refuse_conditions(&self) -> Result<(), InvalidValue> {
        for condition in [HANDLER, ISSUER, AUDIENCE] {
            let (key, text) = self.bearer_text(condition);
            if !text.is_empty() && class_of_kafka(text) != Some(UNSIGNED) {
                return Err(invalid(&key, text, format!("it needs the provider's keys: set {URL}")));
            }
        }
        Ok(())
    }

    /// The effective key and its value. An unset value is empty.
    fn bearer_text(&self, key: &str) -> (String, &str) {
        let (key, text) = self.text(Some(Mechanism::OAuthBearer), key);
        (key, text.unwrap_or_default().trim())
    }

    fn bearer_millis(&self, key: &str) -> Result<Duration, InvalidValue> {
        let millis = self.long(Mechanism::OAuthBearer, key)?;
        u64::try_from(millis).map(Duration::from_millis).map_err(|_| {
            let (key, text) = self.bearer_text(key);
            invalid(&key, text, "must not be negative".to_owned())
        })
    }
}
