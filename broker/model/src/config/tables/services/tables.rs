//! The place of tables, and the listener of their catalog. Their crate declares their other settings.

use crate::config::schema::Check::{Any, NonEmpty};
use crate::config::schema::DefaultValue::Unset;
use crate::config::schema::Use::Used;
use crate::config::schema::{ConfigKey, keys};

pub(crate) const KEYS: &[ConfigKey] = keys! {
    "thalweg.tables.url": String = Unset, NonEmpty, High, ReadOnly, Used;
        "Place of the tables' files: `s3://BUCKET/PREFIX`, `gs://BUCKET/PREFIX`, or a directory that all nodes share. \
         A bucket takes the endpoint and the credentials of `thalweg.remote.*`. If unset, there are no tables, except \
         that a start without any settings keeps them in `./thalweg-tables`."
    "thalweg.tables.listener": String = Unset, Any, High, ReadOnly, Used;
        "Listener of the Iceberg catalog, as host:port. If unset, the node serves no catalog, except that a start \
         without any settings serves it on 127.0.0.1:8181."
    "thalweg.tables.security.listener": String = Unset, Any, High, ReadOnly, Used;
        "Name of the Kafka listener whose TLS and users the catalog shares. If unset, the first one; it must be set if \
         the listeners have different security protocols."
};
