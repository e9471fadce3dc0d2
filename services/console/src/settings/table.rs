//! Settings of the console. None is dynamic, so that no client can lift a mask or the read-only switch.

use thalweg_model::config::schema::Check::{Any, Between};
use thalweg_model::config::schema::DefaultValue::{Is, Unset};
use thalweg_model::config::schema::Use::Used;
use thalweg_model::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "thalweg.console.trusted.network": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether the listener counts as loopback, so that it needs no TLS, and no login in a cluster without users. It is \
         for a container whose port is published only on 127.0.0.1."
    "thalweg.console.name": String = Unset, Any, Medium, ReadOnly, Used;
        "Name of the cluster on every page. If unset, the cluster's id."
    "thalweg.console.color": String = Is("gray"), Any, Medium, ReadOnly, Used;
        "Colour of the cluster's name: gray, red, orange, yellow, green, teal, blue, purple, or one like `#b42318`."
    "thalweg.console.connect.urls": Password = Unset, Any, Medium, ReadOnly, Used;
        "Kafka Connect clusters that the console shows, each with the URLs of some workers: \
         `main=http://a:8083,http://b:8083;cdc=https://USER:PASSWORD@c:8083`."
    "thalweg.console.read.only": Boolean = Is("false"), Any, Medium, ReadOnly, Used;
        "Whether the console refuses every change, whatever the user's rights."
    "thalweg.console.masks": String = Unset, Any, Medium, ReadOnly, Used;
        "Fields and headers that the console hides, by topic: `payments:card,cvv;users.*:email`."
    "thalweg.console.allowed.fields": String = Unset, Any, Medium, ReadOnly, Used;
        "The only fields and headers that the console shows, by topic: `payments:id,amount;users.*:country`."
    "thalweg.console.session.ms": Long = Is("28800000"), Between(1_000, 2_592_000_000), Low, ReadOnly, Used;
        "Time after a login at which the session ends."
    "thalweg.console.oidc.issuer": String = Unset, Any, Medium, ReadOnly, Used;
        "URL of an OpenID Connect provider whose users can log in to the console."
    "thalweg.console.oidc.client.id": String = Unset, Any, Medium, ReadOnly, Used;
        "The console's client id at the provider."
    "thalweg.console.oidc.client.secret": Password = Unset, Any, Medium, ReadOnly, Used;
        "The console's client secret at the provider. It also signs the sessions of the provider's users."
    "thalweg.console.oidc.scopes": List = Is("openid,profile,email"), Any, Low, ReadOnly, Used;
        "Scopes that a login asks for."
    "thalweg.console.oidc.user.claim": String = Is("sub"), Any, Medium, ReadOnly, Used;
        "Claim of the ID token that is the user's name in access rules. Users must not be able to choose its value."
};
