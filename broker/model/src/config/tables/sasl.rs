//! SASL and delegation tokens. What Kafka's brokers need to log in to others has no effect: nodes have their own connections.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, Between, OneOfAnyCase};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "sasl.enabled.mechanisms": List = Is("GSSAPI"), Any, Medium, PerBroker, Used;
        "Mechanisms that clients may authenticate with: `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER`. A listener with SASL needs it set, as Kerberos (`GSSAPI`) is not served."
    "sasl.jaas.config": Password = Unset, Any, Medium, PerBroker, Used;
        "Login module of a listener and mechanism, as `listener.name.<listener>.plain.sasl.jaas.config`: for `PLAIN` it names the users, for `OAUTHBEARER` what tokens must say. `SCRAM` needs none."
    "sasl.client.callback.handler.class": Class = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Client callback handler class."
    "sasl.login.callback.handler.class": Class = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Login callback handler class."
    "sasl.login.class": Class = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Login class."
    "sasl.server.callback.handler.class": Class = Unset, Any, Medium, ReadOnly, Used;
        "Server callback handler class. Kafka's own for tokens are known: `OAuthBearerValidatorCallbackHandler` for signed ones, and for a trial `OAuthBearerUnsecuredValidatorCallbackHandler`, which takes what anybody wrote. Another is refused, as Java classes cannot be loaded."
    "sasl.server.max.receive.size": Int = Is("524288"), Any, Medium, ReadOnly, Used;
        "Largest request accepted before a client is authenticated."
    "sasl.mechanism.inter.broker.protocol": String = Is("GSSAPI"), Any, Medium, PerBroker, NoEffect(reasons::RPC);
        "Mechanism between Kafka's brokers."
    "sasl.mechanism.controller.protocol": String = Is("GSSAPI"), Any, High, ReadOnly, NoEffect(reasons::RPC);
        "Mechanism towards Kafka's controllers."
    "sasl.kerberos.kinit.cmd": String = Is("/usr/bin/kinit"), Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Path of kinit."
    "sasl.kerberos.min.time.before.relogin": Long = Is("60000"), Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Least pause in ms between two logins."
    "sasl.kerberos.principal.to.local.rules": List = Is("DEFAULT"), Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Rules from Kerberos principals to short names."
    "sasl.kerberos.service.name": String = Unset, Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Kerberos service name of the brokers."
    "sasl.kerberos.ticket.renew.jitter": Double = Is("0.05"), Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Random share added to the renewal time."
    "sasl.kerberos.ticket.renew.window.factor": Double = Is("0.8"), Any, Medium, PerBroker, NoEffect(reasons::KERBEROS);
        "Share of a ticket's life after which it is renewed."
    "sasl.login.connect.timeout.ms": Int = Unset, Any, Low, ReadOnly, NoEffect(reasons::LOGIN);
        "Longest wait for a connection to an authentication provider."
    "sasl.login.read.timeout.ms": Int = Unset, Any, Low, ReadOnly, NoEffect(reasons::LOGIN);
        "Longest wait for an authentication provider's answer."
    "sasl.login.refresh.buffer.seconds": Short = Is("300"), Any, Medium, PerBroker, NoEffect(reasons::LOGIN);
        "Time before expiry by which a credential is refreshed."
    "sasl.login.refresh.min.period.seconds": Short = Is("60"), Any, Medium, PerBroker, NoEffect(reasons::LOGIN);
        "Least time between two refreshes."
    "sasl.login.refresh.window.factor": Double = Is("0.8"), Any, Medium, PerBroker, NoEffect(reasons::LOGIN);
        "Share of a credential's life after which it is refreshed."
    "sasl.login.refresh.window.jitter": Double = Is("0.05"), Any, Medium, PerBroker, NoEffect(reasons::LOGIN);
        "Random share added to that time."
    "sasl.login.retry.backoff.max.ms": Long = Is("10000"), Any, Low, ReadOnly, NoEffect(reasons::LOGIN);
        "Longest pause between login tries."
    "sasl.login.retry.backoff.ms": Long = Is("100"), Any, Low, ReadOnly, NoEffect(reasons::LOGIN);
        "First pause between login tries."
    "sasl.oauthbearer.allow.unverified.audience": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether a listener may go without `sasl.oauthbearer.expected.audience`: tokens for anybody then count, whoever they were made for."
    "sasl.oauthbearer.allow.unverified.issuer": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether a listener may go without `sasl.oauthbearer.expected.issuer`: all tokens then count that a known key has signed."
    "sasl.oauthbearer.assertion.algorithm": String = Is("RS256"), OneOfAnyCase(&["ES256", "RS256"]), Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Algorithm that signs an OAuth assertion."
    "sasl.oauthbearer.assertion.claim.aud": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Audience claim of an OAuth assertion."
    "sasl.oauthbearer.assertion.claim.exp.seconds": Int = Is("300"), Between(0, 86_400), Low, ReadOnly, NoEffect(reasons::LOGIN);
        "Life of an OAuth assertion."
    "sasl.oauthbearer.assertion.claim.iss": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Issuer claim of an OAuth assertion."
    "sasl.oauthbearer.assertion.claim.jti.include": Boolean = Is("false"), Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Whether an OAuth assertion gets an id."
    "sasl.oauthbearer.assertion.claim.nbf.seconds": Int = Is("60"), Between(0, 3_600), Low, ReadOnly, NoEffect(reasons::LOGIN);
        "How far back an OAuth assertion is already valid."
    "sasl.oauthbearer.assertion.claim.sub": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Subject claim of an OAuth assertion."
    "sasl.oauthbearer.assertion.file": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "File that holds a finished OAuth assertion."
    "sasl.oauthbearer.assertion.private.key.file": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "File of the key that signs OAuth assertions."
    "sasl.oauthbearer.assertion.private.key.passphrase": Password = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Passphrase of that key."
    "sasl.oauthbearer.assertion.template.file": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "File with more headers and claims for OAuth assertions."
    "sasl.oauthbearer.client.credentials.client.id": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Client id of the OAuth client credentials grant."
    "sasl.oauthbearer.client.credentials.client.secret": Password = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Client secret of that grant."
    "sasl.oauthbearer.clock.skew.seconds": Int = Is("30"), Any, Low, ReadOnly, Used;
        "Difference between clocks that token checks allow for."
    "sasl.oauthbearer.expected.audience": List = Is(""), Any, High, ReadOnly, Used;
        "Audiences that a token may be for. Needed where signed tokens are checked, unless `sasl.oauthbearer.allow.unverified.audience` says otherwise."
    "sasl.oauthbearer.expected.issuer": String = Unset, Any, High, ReadOnly, Used;
        "Issuer that a token must come from. Needed where signed tokens are checked, unless `sasl.oauthbearer.allow.unverified.issuer` says otherwise."
    "sasl.oauthbearer.jwks.endpoint.refresh.ms": Long = Is("3600000"), Any, Low, ReadOnly, Used;
        "How often the provider's keys are fetched again."
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms": Long = Is("10000"), Any, Low, ReadOnly, Used;
        "Longest pause between tries to fetch keys."
    "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms": Long = Is("100"), Any, Low, ReadOnly, Used;
        "First pause between tries to fetch keys."
    "sasl.oauthbearer.jwks.endpoint.url": String = Unset, Any, Medium, ReadOnly, Used;
        "Where the keys are that tokens must be signed with, as a JSON Web Key Set: an `https://`, `http://` or `file:/` URL. Not given: only tokens without a signature are taken, which prove nothing."
    "sasl.oauthbearer.jwt.retriever.class": Class = Is("org.apache.kafka.common.security.oauthbearer.DefaultJwtRetriever"), Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Class that fetches tokens."
    "sasl.oauthbearer.jwt.validator.class": Class = Is("org.apache.kafka.common.security.oauthbearer.DefaultJwtValidator"), Any, Medium, ReadOnly, Used;
        "Class that checks tokens. Others than Kafka's own are refused."
    "sasl.oauthbearer.scope": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Scope that a token is asked for."
    "sasl.oauthbearer.scope.claim.name": String = Is("scope"), Any, Low, ReadOnly, Used;
        "Claim that holds the scope."
    "sasl.oauthbearer.sub.claim.name": String = Is("sub"), Any, Low, ReadOnly, Used;
        "Claim that holds the subject."
    "sasl.oauthbearer.token.endpoint.url": String = Unset, Any, Medium, ReadOnly, NoEffect(reasons::LOGIN);
        "Where tokens are fetched."
    "delegation.token.expiry.check.interval.ms": Long = Is("3600000"), AtLeast(1), Low, ReadOnly, Used;
        "How often expired delegation tokens are removed."
    "delegation.token.expiry.time.ms": Long = Is("86400000"), AtLeast(1), Medium, ReadOnly, Used;
        "Life of a delegation token between renewals."
    "delegation.token.max.lifetime.ms": Long = Is("604800000"), AtLeast(1), Medium, ReadOnly, Used;
        "Longest life of a delegation token."
    "delegation.token.secret.key": Password = Unset, Any, Medium, ReadOnly, Used;
        "Key that the secrets of delegation tokens follow from, the same on all nodes. Without it there are no tokens."
};
