//! Levels by logger: those of `THALWEG_LOG`, and dynamic ones over them. A logger is a module path.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{LazyLock, Mutex};
use std::time::Instant;

use thalweg_messages::diagnostics::{LevelSource, Logger};
use thalweg_model::config::alter::AlterError;
use thalweg_model::config::loggers::{LevelChanges, ROOT_LOGGER};
use tracing::Metadata;
use tracing::level_filters::LevelFilter;
use tracing_subscriber::filter::{ParseError, Targets};

use super::lock;
use super::names::{BROKER_LOGGERS, logger_of};

const DYNAMIC_LEVELS_MAX: usize = 256;
const NAME_LENGTH_MAX: usize = 128;

/// Loggers whose children are all listed.
const ROOTS: [&str; 4] = [ROOT_LOGGER, "thalwegd", "thalweg_broker", "thalweg_storage"];
/// Loggers besides the modules of this crate.
const OTHER_MODULES: [&str; 5] = [
    "thalweg_broker::slow_requests",
    "thalweg_storage::io",
    "thalweg_storage::log",
    "thalweg_storage::store",
    "thalweg_storage::wal",
];

/// `kafka-configs` alters only the loggers that the broker lists, so modules are listed before their first line.
static MODULES: LazyLock<Vec<String>> = LazyLock::new(|| {
    BROKER_LOGGERS
        .iter()
        .map(|name| format!("thalweg_broker::{name}"))
        .chain(OTHER_MODULES.map(str::to_owned))
        .collect()
});

static CURRENT: LazyLock<Mutex<Levels>> = LazyLock::new(|| {
    Mutex::new(Levels { startup: vec![Directive::new(ROOT_LOGGER, LevelFilter::INFO)], dynamic: BTreeMap::new() })
});

struct Levels {
    startup: Vec<Directive>,
    dynamic: BTreeMap<String, Dynamic>,
}

/// The level of all loggers with a prefix.
struct Directive {
    prefix: String,
    /// Restricts the directive to lines with this field: `prefix[{field}]=level`.
    field: Option<String>,
    level: LevelFilter,
}

struct Dynamic {
    directive: Directive,
    /// The level as requested, which may be FATAL.
    name: String,
    expires_at: Option<Instant>,
}

impl Directive {
    fn new(logger: &str, level: LevelFilter) -> Self {
        let prefix = if logger == ROOT_LOGGER { "" } else { logger };
        Self { prefix: prefix.to_owned(), field: None, level }
    }

    fn parse(text: &str) -> Result<Self, ParseError> {
        let parsed: Targets = text.trim_end_matches('=').parse()?;
        let (logger, level) = parsed.iter().next().unwrap_or(("", parsed.default_level().unwrap_or(LevelFilter::OFF)));
        let field = text.split_once("[{").and_then(|(_, rest)| rest.split_once("}]")).map(|(name, _)| name.to_owned());
        Ok(Self { field, ..Self::new(logger, level) })
    }
}

impl Levels {
    fn directives(&self) -> impl Iterator<Item = &Directive> {
        self.startup.iter().chain(self.dynamic.values().map(|dynamic| &dynamic.directive))
    }

    /// The most specific directive decides, and of equal ones the last.
    fn level(&self, logger: &str, has_field: impl Fn(&str) -> bool) -> LevelFilter {
        self.directives()
            .filter(|directive| {
                logger.starts_with(&directive.prefix) && directive.field.as_deref().is_none_or(&has_field)
            })
            .max_by_key(|directive| (directive.prefix.len(), directive.field.is_some()))
            .map_or(LevelFilter::OFF, |directive| directive.level)
    }

    fn is_set_at_startup(&self, logger: &str) -> bool {
        logger == ROOT_LOGGER || (!logger.is_empty() && self.startup.iter().any(|directive| directive.prefix == logger))
    }

    fn describe(&self, name: &str, now: Instant) -> Logger {
        let dynamic = self.dynamic.get(name);
        let effective = self.level(name, |_| false).to_string().to_uppercase();
        let (level, source) = match dynamic {
            Some(dynamic) => (dynamic.name.clone(), LevelSource::Dynamic),
            None if self.is_set_at_startup(name) => (effective, LevelSource::Startup),
            None => (effective, LevelSource::Inherited),
        };
        let left = dynamic.and_then(|dynamic| dynamic.expires_at).map(|at| at.duration_since(now));
        Logger { name: name.to_owned(), level, source, expires_in_ms: left.map(|left| left.as_millis() as u64) }
    }

    fn apply(&mut self, changes: &LevelChanges, expires_at: Option<Instant>) -> Result<(), AlterError> {
        let added = changes.iter().filter(|(logger, level)| level.is_some() && !self.dynamic.contains_key(*logger));
        if self.dynamic.len() + added.count() > DYNAMIC_LEVELS_MAX {
            let message = format!("At most {DYNAMIC_LEVELS_MAX} loggers can have a dynamic level. Reset some first.");
            return Err(AlterError::InvalidConfig(message));
        }
        for (logger, level) in changes {
            self.dynamic.remove(logger);
            if let Some(name) = level.clone() {
                // `tracing` knows every level but FATAL.
                let directive = Directive::new(logger, name.parse().unwrap_or(LevelFilter::ERROR));
                self.dynamic.insert(logger.clone(), Dynamic { directive, name, expires_at });
            }
        }
        Ok(())
    }
}

/// All listed loggers, sorted by name.
pub fn loggers() -> Vec<Logger> {
    let levels = lock(&CURRENT);
    let set = levels.directives().map(|directive| &directive.prefix).filter(|prefix| !prefix.is_empty());
    let names: BTreeSet<&str> = set.chain(&*MODULES).map(String::as_str).chain(ROOTS).collect();
    names.into_iter().map(|name| levels.describe(name, Instant::now())).collect()
}

/// Whether a logger is listed, or is a path inside a listed module.
pub fn exists(logger: &str) -> bool {
    let is_name =
        |part: &str| !part.is_empty() && part.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_');
    let is_in =
        |module: &String| logger.strip_prefix(module).is_some_and(|rest| rest.is_empty() || rest.starts_with("::"));
    let is_module = logger.len() <= NAME_LENGTH_MAX && logger.split("::").all(is_name) && MODULES.iter().any(is_in);
    is_module || ROOTS.contains(&logger) || lock(&CURRENT).is_set_at_startup(logger)
}

/// Applies validated changes, all or none.
///
/// # Errors
/// If too many loggers would have a dynamic level.
pub fn change(changes: &LevelChanges, expires_at: Option<Instant>) -> Result<(), AlterError> {
    lock(&CURRENT).apply(changes, expires_at)?;
    refresh_call_sites();
    Ok(())
}

pub(super) fn expire(now: Instant) {
    let mut expired = Vec::new();
    lock(&CURRENT).dynamic.retain(|logger, dynamic| {
        let is_over = dynamic.expires_at.is_some_and(|at| at <= now);
        expired.extend(is_over.then(|| logger.clone()));
        !is_over
    });
    if !expired.is_empty() {
        refresh_call_sites();
        tracing::info!(loggers = ?expired, "dynamic log levels expired");
    }
}

fn refresh_call_sites() {
    // Of two concurrent refreshes, the one that saw the older levels could finish last.
    static REFRESHING: Mutex<()> = Mutex::new(());
    let _exclusive = lock(&REFRESHING);
    tracing::callsite::rebuild_interest_cache();
}

pub(super) fn enables(metadata: &Metadata<'_>) -> bool {
    *metadata.level()
        <= lock(&CURRENT).level(&logger_of(metadata.target()), |name| metadata.fields().field(name).is_some())
}

pub(super) fn most_verbose() -> LevelFilter {
    lock(&CURRENT).directives().map(|directive| directive.level).max().unwrap_or(LevelFilter::OFF)
}

pub(super) fn load_environment() -> Result<(), ParseError> {
    if let Ok(text) = std::env::var("THALWEG_LOG") {
        lock(&CURRENT).startup = parse(&text)?;
    }
    Ok(())
}

fn parse(text: &str) -> Result<Vec<Directive>, ParseError> {
    let given: Vec<_> = text.split(',').map(str::trim).filter(|part| !part.is_empty()).collect();
    if given.is_empty() {
        return Ok(vec![Directive::new(ROOT_LOGGER, LevelFilter::ERROR)]);
    }
    given.into_iter().map(Directive::parse).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn levels(text: &str) -> Levels {
        Levels { startup: parse(text).expect(text), dynamic: BTreeMap::new() }
    }

    #[test]
    fn the_environment_selects_levels() {
        for (text, expected) in [
            ("warn,thalweg_broker::replicas::turn=debug,thalweg_broker=off", LevelFilter::DEBUG),
            ("WARN,thalweg_broker::net=debug,", LevelFilter::WARN),
            ("thalweg_storage=debug", LevelFilter::OFF),
            ("thalweg", LevelFilter::TRACE),
            ("[{client}]=debug,[{topic}]=trace,info", LevelFilter::DEBUG),
            ("", LevelFilter::ERROR),
        ] {
            assert_eq!(
                levels(text).level("thalweg_broker::replicas::turn", |name| name == "client"),
                expected,
                "{text}"
            );
        }
        assert!(parse("thalweg_broker=loud").is_err());
    }

    #[test]
    fn dynamic_levels_are_limited() {
        let set = |count| (0..count).map(|number| (format!("a{number}"), Some("INFO".to_owned()))).collect();
        let mut levels = levels("info");
        assert!(levels.apply(&set(DYNAMIC_LEVELS_MAX), None).is_ok());
        assert!(levels.apply(&set(DYNAMIC_LEVELS_MAX + 1), None).is_err());
        assert!(levels.apply(&set(1), None).is_ok());
    }
}
