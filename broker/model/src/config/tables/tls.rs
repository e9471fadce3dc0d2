//! TLS for clients and between nodes.
//!
//! Each key may have the prefix `listener.name.<listener>.`. The listener between nodes is named `rpc`.

use super::reasons;
use crate::config::schema::Check::{Any, OneOf};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "ssl.allow.dn.changes": Boolean = Is("false"), Any, Low, ReadOnly, NoEffect(reasons::TLS_RENEWAL);
        "Whether a replacement certificate may have a different distinguished name."
    "ssl.allow.san.changes": Boolean = Is("false"), Any, Low, ReadOnly, NoEffect(reasons::TLS_RENEWAL);
        "Whether a replacement certificate may have different subject alternative names."
    "ssl.cipher.suites": List = Is(""), Any, Medium, PerBroker, Used;
        "Allowed cipher suites, by their Java names; empty allows all supported suites. Unsupported names are ignored."
    "ssl.client.auth": String = Is("none"), OneOf(&["required", "requested", "none"]), Medium, PerBroker, Used;
        "Whether clients must or may present a certificate, which is verified against the trust store. A SASL \
         listener requests one only if this key is set with the listener's prefix."
    "ssl.enabled.protocols": List = Is("TLSv1.2,TLSv1.3"), Any, Medium, PerBroker, Used;
        "Allowed TLS versions. `TLSv1.2` and `TLSv1.3` are supported; others are ignored."
    "ssl.endpoint.identification.algorithm": String = Is("https"), Any, Low, PerBroker, Used;
        "With `https`, a peer's certificate must match the name or address that this node connects to. Empty \
         disables the check."
    "ssl.engine.factory.class": Class = Unset, Any, Low, PerBroker, NoEffect(reasons::PLUGIN);
        "Class that creates TLS engines. A fresh node refuses any but Kafka's own."
    "ssl.key.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of the private key in a PEM store."
    "ssl.keymanager.algorithm": String = Is("SunX509"), Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java key manager algorithm. A fresh node refuses any but Java's own."
    "ssl.keystore.certificate.chain": Password = Unset, Any, Medium, PerBroker, Used;
        "Certificate chain as inline PEM, instead of a file."
    "ssl.keystore.key": Password = Unset, Any, Medium, PerBroker, Used;
        "Private key as inline PEM, instead of a file."
    "ssl.keystore.location": String = Unset, Any, Medium, PerBroker, Used;
        "File with the private key and the certificate chain. It is checked every 5 seconds, and changes apply \
         to new connections."
    "ssl.keystore.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of a PKCS12 key store."
    "ssl.keystore.type": String = Is("JKS"), Any, Medium, PerBroker, Used;
        "`PEM` or `PKCS12`. Current versions of `keytool` write PKCS12, which is also read under the type `JKS`. \
         A file in the old JKS format is refused, and the error shows the command that converts it."
    "ssl.principal.mapping.rules": String = Is("DEFAULT"), Any, Low, ReadOnly, Used;
        "Comma-separated rules that map a client certificate's distinguished name to a principal. \
         `RULE:pattern/replacement/` takes an optional suffix `L` or `U` for lower or upper case. `DEFAULT` keeps \
         the name unchanged. A client that matches no rule is rejected."
    "ssl.protocol": String = Is("TLSv1.3"), Any, Medium, PerBroker, NoEffect(reasons::TLS_VERSIONS);
        "TLS version of a new connection."
    "ssl.provider": String = Unset, Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java TLS provider."
    "ssl.secure.random.implementation": String = Unset, Any, Low, PerBroker, NoEffect(reasons::JVM);
        "Java random generator."
    "ssl.trustmanager.algorithm": String = Is("PKIX"), Any, Medium, PerBroker, NoEffect(reasons::JVM);
        "Java trust manager algorithm. A fresh node refuses any but Java's own."
    "ssl.truststore.certificates": Password = Unset, Any, Medium, PerBroker, Used;
        "Trusted certificates as inline PEM, instead of a file."
    "ssl.truststore.location": String = Unset, Any, Medium, PerBroker, Used;
        "File with the trusted certificates that verify clients and peers. It is checked for changes every 5 seconds."
    "ssl.truststore.password": Password = Unset, Any, Medium, PerBroker, Used;
        "Password of a PKCS12 trust store."
    "ssl.truststore.type": String = Is("JKS"), Any, Medium, PerBroker, Used;
        "`PEM` or `PKCS12`, as for the key store."
};
