//! Periodic reloads of certificates and of token providers' keys.

use std::rc::Rc;
use std::sync::Arc;
use std::time::Instant;

use thalweg_model::limits::{PROVIDER_KEYS_LOOK_INTERVAL, TLS_LOOK_INTERVAL};
use thalweg_reactor::{sleep, unblock};

use crate::cores::Core;

impl Core {
    /// Certificates are replaced while the broker runs.
    pub(crate) async fn run_tls_renewal(self: Rc<Self>) {
        while !self.shared.tls.is_empty() {
            sleep(TLS_LOOK_INTERVAL).await;
            self.renew_tls().await;
        }
    }

    pub(crate) async fn renew_tls(&self) {
        if !self.shared.tls.is_empty() {
            let (shared, config) = (Arc::clone(&self.shared), self.config());
            unblock(move || shared.tls.renew(&config.layers)).await;
        }
    }

    /// Token providers rotate their keys.
    pub(crate) async fn run_provider_key_renewal(self: Rc<Self>) {
        loop {
            sleep(PROVIDER_KEYS_LOOK_INTERVAL).await;
            self.renew_provider_keys().await;
        }
    }

    pub(crate) async fn renew_provider_keys(&self) {
        let (shared, config, now) = (Arc::clone(&self.shared), self.config(), Instant::now());
        if shared.provider_keys.is_due(&config.sasl, now) {
            unblock(move || shared.provider_keys.renew(&config.sasl, now)).await;
        }
    }
}
