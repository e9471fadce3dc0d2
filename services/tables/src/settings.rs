//! The settings of tables. Their place and the catalog's listener are in the model.

use std::path::absolute;
use std::time::Duration;

use thalweg_model::config::schema::Check::AtLeast;
use thalweg_model::config::schema::DefaultValue::Is;
use thalweg_model::config::schema::Use::Used;
use thalweg_model::config::schema::{ConfigKey, keys};
use thalweg_model::config::tables::Area;
use thalweg_model::config::{Config, InvalidValue, Reader, ServiceSettings, invalid};

const URL: &str = "thalweg.tables.url";
const URL_RULE: &str = "must be s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or a directory";

const KEYS: &[ConfigKey] = keys! {
    "thalweg.tables.interval.ms": Long = Is("60000"), AtLeast(100), Medium, ClusterWide, Used;
        "Interval between the cuts at which all tables get their next snapshots."
    "thalweg.tables.memory.bytes": Long = Is("1073741824"), AtLeast(65_536), Medium, ReadOnly, Used;
        "Memory limit for the keys of the `upsert` tables that this node writes."
};

/// `thalweg.tables.*`
#[derive(Clone, PartialEq, Debug)]
pub struct TablesSettings {
    /// With a scheme, and without a final slash.
    pub url: Option<String>,
    pub interval: Duration,
    pub memory_bytes: usize,
}

impl ServiceSettings for TablesSettings {
    const AREA: Area = Area { title: "Tables", keys: KEYS };

    fn read(from: &Reader<'_>, config: &Config) -> Result<Self, InvalidValue> {
        let url = from.optional_text(URL)?.map(|text| url_of(&text)).transpose()?;
        if url.is_none() && config.http.tables.address.is_some() {
            return Err(invalid(URL, "(unset)", "must be set with thalweg.tables.listener".to_owned()));
        }
        Ok(Self {
            url,
            interval: from.millis("thalweg.tables.interval.ms")?,
            memory_bytes: from.size("thalweg.tables.memory.bytes")?,
        })
    }
}

fn url_of(text: &str) -> Result<String, InvalidValue> {
    // A URL of another form may hold a password or a signature.
    let refused = || invalid(URL, if text.contains(['@', '?']) { "[hidden]" } else { text }, URL_RULE.to_owned());
    let url = match text.split_once("://") {
        Some(("s3" | "gs" | "file", _)) if !text.contains(['@', '?']) => text.to_owned(),
        Some(_) => return Err(refused()),
        None => format!("file://{}", absolute(text).map_err(|_| refused())?.display()),
    };
    // Some readers decode these in a file's URL, and others do not.
    if url.contains(['%', '#', '?', '*']) {
        return Err(invalid(URL, text, "must be a path without `%`, `#`, `?` and `*`".to_owned()));
    }
    Ok(url.trim_end_matches('/').to_owned())
}
