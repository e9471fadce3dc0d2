//! A TLS configuration that is rebuilt when its settings or files change.

use std::sync::{Arc, Mutex, PoisonError, RwLock};
use std::time::SystemTime;

use thalweg_model::config::BrokerLayers;
use thalweg_model::security::SecurityProtocol;

use super::TlsError;
use super::settings::TlsSettings;

const LOGGER: &str = "thalweg_broker::security";

type Make<T> = Box<dyn Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync>;

/// The TLS of one listener.
pub(super) struct Renewed<T> {
    pub(super) listener: String,
    protocol: SecurityProtocol,
    make: Make<T>,
    /// Read once for each new connection, never while one is served.
    current: RwLock<Made<T>>,
    /// Held while a configuration is built, so that SIGHUP cannot undo a concurrent change of the settings.
    renewing: Mutex<()>,
}

/// The current configuration and its inputs.
struct Made<T> {
    from: TlsInputs,
    tls: Arc<T>,
    /// The last error, kept so that it is logged only once.
    refused: Option<TlsError>,
}

/// All inputs of a configuration, compared to detect changes.
#[derive(Clone, PartialEq)]
struct TlsInputs {
    settings: TlsSettings,
    files: Vec<Option<FileState>>,
}

#[derive(Clone, Copy, PartialEq)]
struct FileState {
    changed: Option<SystemTime>,
    length: u64,
}

impl<T> Renewed<T> {
    pub(super) fn load(
        layers: &BrokerLayers,
        listener: &str,
        protocol: SecurityProtocol,
        make: impl Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync + 'static,
    ) -> Result<Self, TlsError> {
        let from = TlsInputs::read(layers, listener, protocol)?;
        let tls = Arc::new(make(&from.settings)?);
        let current = RwLock::new(Made { from, tls, refused: None });
        Ok(Self { listener: listener.to_owned(), protocol, make: Box::new(make), current, renewing: Mutex::default() })
    }

    /// The configuration for new connections.
    pub(super) fn current(&self) -> Arc<T> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).tls)
    }

    /// Reloads changed settings and files. Blocks. An error is logged and leaves the configuration unchanged.
    pub(super) fn renew(&self, layers: &BrokerLayers) {
        let _renewing = self.renewing.lock().unwrap_or_else(PoisonError::into_inner);
        let renewed = TlsInputs::read(layers, &self.listener, self.protocol).and_then(|from| {
            let is_same = self.current.read().unwrap_or_else(PoisonError::into_inner).from == from;
            if is_same { Ok(()) } else { self.replace(from) }
        });
        if let Err(error) = renewed {
            let before = self.current.write().unwrap_or_else(PoisonError::into_inner).refused.replace(error.clone());
            if before.as_ref() != Some(&error) {
                report(&error);
            }
        }
    }

    /// Reloads the files of the settings in use, even if they look unchanged. Otherwise like [`Self::renew`].
    pub(super) fn reload(&self) {
        let _renewing = self.renewing.lock().unwrap_or_else(PoisonError::into_inner);
        let settings = self.current.read().unwrap_or_else(PoisonError::into_inner).from.settings.clone();
        if let Err(error) = self.replace(TlsInputs::of(settings)) {
            report(&error);
        }
    }

    fn replace(&self, from: TlsInputs) -> Result<(), TlsError> {
        let tls = Arc::new((self.make)(&from.settings)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Made { from, tls, refused: None };
        tracing::info!(target: LOGGER, listener = self.listener, "new connections get the new TLS settings");
        Ok(())
    }
}

fn report(error: &TlsError) {
    tracing::error!(target: LOGGER, "new connections keep the previous TLS settings: {error}");
}

impl TlsInputs {
    fn read(layers: &BrokerLayers, listener: &str, protocol: SecurityProtocol) -> Result<Self, TlsError> {
        TlsSettings::of_listener(layers, listener, protocol).map(Self::of)
    }

    /// Runs before the files are read, so the next check detects a concurrent change.
    fn of(settings: TlsSettings) -> Self {
        let state = |path| {
            let metadata = std::fs::metadata(path).ok()?;
            Some(FileState { changed: metadata.modified().ok(), length: metadata.len() })
        };
        let files = settings.files().map(state).collect();
        Self { settings, files }
    }
}
