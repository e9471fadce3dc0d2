//! Reads `sasl.*`, `connections.max.reauth.ms` and `delegation.token.*`. A listener's value overrides the broker's.

mod bearer;

use std::sync::Arc;
use std::time::Duration;

use super::layers::BrokerLayers;
use super::listeners::{Listener, invalid};
use super::value::{InvalidValue, Value};
use super::{tables, value};
use crate::security::sasl::{
    KerberosSettings, ListenerSasl, LocalRule, LoginModule, Mechanism, SaslSettings, Secret, TokenSettings,
};

pub(super) const MECHANISMS: &str = "sasl.enabled.mechanisms";
const JAAS: &str = "sasl.jaas.config";
pub(super) const HANDLER: &str = "sasl.server.callback.handler.class";
pub(super) const NO_CLASSES: &str = "Java classes cannot be loaded, so its checks would not run";

pub(super) fn read(layers: &BrokerLayers, listeners: &[Listener]) -> Result<SaslSettings, InvalidValue> {
    let millis = |name| number(layers, name).map(|number| Duration::from_millis(u64::try_from(number).unwrap_or(0)));
    let of_listener = |listener: &Listener| {
        let own = Own { layers, listener: &listener.name };
        listener.protocol.has_sasl().then(|| own.read().map(Arc::new)).transpose()
    };
    let secret = layers.text("delegation.token.secret.key").filter(|secret| !secret.is_empty());
    let tokens = match secret {
        None => None,
        Some(secret) => Some(TokenSettings {
            secret: Secret::new(secret),
            lifetime_max_ms: number(layers, "delegation.token.max.lifetime.ms")?,
            expiry_time_ms: number(layers, "delegation.token.expiry.time.ms")?,
            expiry_check_interval: millis("delegation.token.expiry.check.interval.ms")?,
        }),
    };
    Ok(SaslSettings {
        receive_size_max_bytes: usize::try_from(number(layers, "sasl.server.max.receive.size")?).unwrap_or(0),
        failure_delay: millis("connection.failed.authentication.delay.ms")?,
        listeners: listeners.iter().map(of_listener).collect::<Result<_, _>>()?,
        tokens,
    })
}

fn number(layers: &BrokerLayers, name: &str) -> Result<i64, InvalidValue> {
    let Some(key) = tables::broker_key(name) else { panic!("{name} is not in the table of broker settings") };
    match layers.value(key)? {
        Some(Value::Integer(number)) => Ok(number),
        other => panic!("{name} is not a number in the table: {other:?}"),
    }
}

/// The settings of one listener.
pub(super) struct Own<'a> {
    layers: &'a BrokerLayers,
    listener: &'a str,
}

impl Own<'_> {
    /// The effective key and its value. The precedence is mechanism, listener, broker.
    pub(super) fn text(&self, mechanism: Option<Mechanism>, key: &str) -> (String, Option<&str>) {
        let listener = self.listener.to_ascii_lowercase();
        let of_mechanism = mechanism
            .map(|mechanism| format!("listener.name.{listener}.{}.{key}", mechanism.name().to_ascii_lowercase()));
        let names = of_mechanism.into_iter().chain([format!("listener.name.{listener}.{key}")]);
        let own = names.into_iter().find_map(|name| self.layers.text(&name).map(|text| (name.clone(), Some(text))));
        own.unwrap_or_else(|| (key.to_owned(), self.layers.text(key)))
    }

    fn read(&self) -> Result<ListenerSasl, InvalidValue> {
        let mut sasl = ListenerSasl::default();
        for mechanism in self.mechanisms()? {
            let session = self.session(mechanism)?;
            sasl.mechanisms.push((mechanism, session));
            self.refuse_handlers(mechanism)?;
            if mechanism == Mechanism::Gssapi {
                sasl.kerberos = Some(self.kerberos()?);
                continue;
            }
            // The login module's options apply only to unsigned tokens.
            let signed = if mechanism == Mechanism::OAuthBearer { self.signed_tokens()? } else { None };
            let (key, text) = self.text(Some(mechanism), JAAS);
            match text {
                Some(text) => {
                    let module = LoginModule::parse(text);
                    // Kafka uses the SCRAM module for inter-broker logins. It is unused here.
                    if matches!(mechanism, Mechanism::Scram(_)) {
                        continue;
                    }
                    let configured = module.and_then(|module| sasl.configure(mechanism, &module));
                    configured.map_err(|expected| invalid(&key, "[hidden]", expected))?;
                }
                None if mechanism == Mechanism::Plain => {
                    let key = format!("listener.name.{}.plain.{JAAS}", self.listener.to_ascii_lowercase());
                    let expected = "must list the users of PLAIN, for example: \
                         org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"her \
                         password\";";
                    return Err(invalid(&key, "null", expected.to_owned()));
                }
                None => {}
            }
            if let Some(rules) = signed {
                sasl.bearer = rules;
            }
        }
        sasl.bearer.groups_claim = self.layers.groups_claim();
        Ok(sasl)
    }

    fn mechanisms(&self) -> Result<Vec<Mechanism>, InvalidValue> {
        let (key, text) = self.text(None, MECHANISMS);
        let names = value::split_list(text.unwrap_or_default());
        let served = Mechanism::ALL.map(Mechanism::name).join(", ");
        if names.is_empty() {
            return Err(invalid(&key, "", format!("listener {} needs at least one of {served}", self.listener)));
        }
        let parse = |name: &String| {
            Mechanism::parse(name).ok_or_else(|| invalid(&key, name, format!("must be one of {served}")))
        };
        names.iter().map(parse).collect()
    }

    fn kerberos(&self) -> Result<KerberosSettings, InvalidValue> {
        let own = |key| self.text(Some(Mechanism::Gssapi), key);
        let (key, text) = own("sasl.kerberos.principal.to.local.rules");
        let rule = |rule: &String| LocalRule::parse(rule).map_err(|expected| invalid(&key, rule, expected));
        let rules = value::split_list(text.unwrap_or_default()).iter().map(rule).collect::<Result<_, _>>()?;
        let (key, Some(text)) = own(JAAS) else {
            let expected = format!(
                "choose other mechanisms, or name the keytab of Kerberos, which is the default: \
                 listener.name.{}.gssapi.{JAAS}=com.sun.security.auth.module.Krb5LoginModule required \
                 keyTab=\"/etc/thalweg/kafka.keytab\" principal=\"kafka/HOST@REALM\";",
                self.listener.to_ascii_lowercase()
            );
            return Err(invalid(&self.text(None, MECHANISMS).0, "GSSAPI", expected));
        };
        let service_name = own("sasl.kerberos.service.name").1.filter(|name| !name.is_empty());
        let settings = LoginModule::parse(text).and_then(|it| KerberosSettings::of_module(&it, service_name, rules));
        settings.map_err(|expected| invalid(&key, "[hidden]", expected))
    }

    /// The session lifetime; `None` (configured as 0) is unlimited.
    fn session(&self, mechanism: Mechanism) -> Result<Option<Duration>, InvalidValue> {
        let millis = self.long(mechanism, "connections.max.reauth.ms")?;
        Ok(u64::try_from(millis).ok().filter(|millis| *millis > 0).map(Duration::from_millis))
    }

    pub(super) fn long(&self, mechanism: Mechanism, key: &str) -> Result<i64, InvalidValue> {
        let (name, text) = self.text(Some(mechanism), key);
        let text = text.unwrap_or_default();
        text.trim().parse().map_err(|_| invalid(&name, text, "Not a number of type LONG".to_owned()))
    }

    /// Rejects custom handler classes. The built-in checks must not silently replace them: that could accept unsigned
    /// tokens where signatures were required.
    fn refuse_handlers(&self, mechanism: Mechanism) -> Result<(), InvalidValue> {
        let (key, class) = self.text(Some(mechanism), HANDLER);
        match class.filter(|class| !class.is_empty()) {
            Some(class) if mechanism == Mechanism::OAuthBearer => Self::check_token_handler(&key, class),
            Some(class) => Err(invalid(&key, class, NO_CLASSES.to_owned())),
            None => Ok(()),
        }
    }
}
