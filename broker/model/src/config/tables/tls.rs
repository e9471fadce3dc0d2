//! TLS: for the clients of listeners that have it, and between nodes. Each key may stand behind `listener.name.<listener>.`, where
//! `rpc` is the port of the nodes.

use super::reasons;
use crate::config::schema::Check::{Any, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "ssl.allow.dn.changes": Boolean = Is("false"), Any, Low, ReadOnly, NoEffect(reasons::TLS_RENEWAL);
        "Whether a dynamically replaced certificate may have another name."
    "ssl.allow.san.changes": Boolean = Is("false"), Any, Low, ReadOnly, NoEffect(reasons::TLS_RENEWAL);
        "Whether a dynamically replaced certificate may have other alternative names."
    "ssl.cipher.suites": List = Is(""), Any, Medium, PerBroker, Used;
        "Cipher suites that are allowed, by their names in Java; empty for all that are served. Names that are not served are left out."
    "ssl.client.auth": String = Is("none"), OneOf(&["required", "requested", "none"]), Medium, PerBroker, Used;
        "Whether clients must show a certificate that the trust store vouches for, or may. SASL listeners ask for one only where this is set for the listener itself."
    "ssl.enabled.protocols": List = Is("TLSv1.2,TLSv1.3"), Any, Medium, PerBroker, Used;
        "TLS versions that are allowed. `TLSv1.2` and `TLSv1.3` are served; others are left out."
    "ssl.endpoint.identification.algorithm": String = Is("https"), Any, Low, PerBroker, Used;
        "`https`: the certificate of a node that this one connects to must be for the name or address that it was called by. Empty: that is not checked."
    "ssl.engine.factory.class": Class = Unset, Any, Low, PerBroker, NoEffect(reasons::PLUGIN);
        "Class that makes TLS engines."
    "ssl.key.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of the private key in a PEM store."
    "ssl.keymanager.algorithm": String = Is("SunX509"), Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java key manager algorithm."
    "ssl.keystore.certificate.chain": Password = Unset, Any, Medium, PerBroker, Used;
        "Certificate chain as PEM, where there is no file."
    "ssl.keystore.key": Password = Unset, Any, Medium, PerBroker, Used;
        "Private key as PEM, where there is no file."
    "ssl.keystore.location": String = Unset, Any, Medium, PerBroker, Used;
        "File with the private key and the certificate chain. It is looked at every 5 seconds: new connections get what is in it then."
    "ssl.keystore.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of a PKCS12 key store."
    "ssl.keystore.type": String = Is("JKS"), Any, Medium, PerBroker, Used;
        "`PEM` or `PKCS12`. What `keytool` writes today is PKCS12 and read under either name; an old JKS store is refused, with the command that converts it."
    "ssl.principal.mapping.rules": String = Is("DEFAULT"), Any, Low, ReadOnly, Used;
        "Rules from the name in a client's certificate to its principal, between commas: `RULE:pattern/replacement/` with `L` or `U` behind it for lower or upper case, or `DEFAULT`, the name as it is. A client whose name no rule fits is sent away."
    "ssl.protocol": String = Is("TLSv1.3"), Any, Medium, PerBroker, NoEffect(reasons::TLS_VERSIONS);
        "TLS version of a new connection."
    "ssl.provider": String = Unset, Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java TLS provider."
    "ssl.secure.random.implementation": String = Unset, Any, Low, PerBroker, NoEffect(reasons::JVM);
        "Java random generator."
    "ssl.trustmanager.algorithm": String = Is("PKIX"), Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java trust manager algorithm."
    "ssl.truststore.certificates": Password = Unset, Any, Medium, PerBroker, Used;
        "Trusted certificates as PEM, where there is no file."
    "ssl.truststore.location": String = Unset, Any, Medium, PerBroker, Used;
        "File with the certificates that vouch for clients, and for other nodes. It is looked at as the key store is."
    "ssl.truststore.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of a PKCS12 trust store."
    "ssl.truststore.type": String = Is("JKS"), Any, Medium, PerBroker, Used;
        "`PEM` or `PKCS12`, as for the key store."
};
