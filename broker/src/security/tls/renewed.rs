//! What is made of settings and files, and made anew when either changes while the broker runs.

use std::sync::{Arc, PoisonError, RwLock};
use std::time::SystemTime;

use thalweg_model::config::BrokerLayers;
use thalweg_model::security::SecurityProtocol;

use super::TlsError;
use super::settings::TlsSettings;

type Make<T> = Box<dyn Fn(&TlsSettings) -> Result<T, TlsError> + Send + Sync>;

/// The TLS of one listener.
pub(super) struct Renewed<T> {
    listener: String,
    protocol: SecurityProtocol,
    make: Make<T>,
    /// Read once for each new connection, never while one is served.
    current: RwLock<Made<T>>,
}

/// What was made last, and out of what.
struct Made<T> {
    from: Source,
    tls: Arc<T>,
    /// What was wrong the last time: it is said once.
    refused: Option<TlsError>,
}

/// Everything that decides what is made: as long as it is the same, there is nothing to do.
#[derive(Clone, PartialEq)]
struct Source {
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
        let from = Source::read(layers, listener, protocol)?;
        let tls = Arc::new(make(&from.settings)?);
        let current = RwLock::new(Made { from, tls, refused: None });
        Ok(Self { listener: listener.to_owned(), protocol, make: Box::new(make), current })
    }

    /// What new connections get.
    pub(super) fn current(&self) -> Arc<T> {
        Arc::clone(&self.current.read().unwrap_or_else(PoisonError::into_inner).tls)
    }

    /// Looks at settings and files again; blocks. What cannot be served is logged, and all goes on as before.
    pub(super) fn renew(&self, layers: &BrokerLayers) {
        if let Err(error) = self.try_renew(layers) {
            let mut current = self.current.write().unwrap_or_else(PoisonError::into_inner);
            if current.refused.as_ref() != Some(&error) {
                tracing::error!("new connections get the TLS settings of before: {error}");
                current.refused = Some(error);
            }
        }
    }

    fn try_renew(&self, layers: &BrokerLayers) -> Result<(), TlsError> {
        let from = Source::read(layers, &self.listener, self.protocol)?;
        if self.current.read().unwrap_or_else(PoisonError::into_inner).from == from {
            return Ok(());
        }
        let tls = Arc::new((self.make)(&from.settings)?);
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = Made { from, tls, refused: None };
        tracing::info!(listener = self.listener, "new connections get the new TLS settings");
        Ok(())
    }
}

impl Source {
    /// The files' states are read before the files: whatever changes meanwhile is seen the next time.
    fn read(layers: &BrokerLayers, listener: &str, protocol: SecurityProtocol) -> Result<Self, TlsError> {
        let settings = TlsSettings::of_listener(layers, listener, protocol)?;
        let state = |path| {
            let metadata = std::fs::metadata(path).ok()?;
            Some(FileState { changed: metadata.modified().ok(), length: metadata.len() })
        };
        let files = settings.files().map(state).collect();
        Ok(Self { settings, files })
    }
}
