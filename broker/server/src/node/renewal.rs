//! Periodic reloads of certificates and of token providers' keys.

use std::sync::Arc;
use std::time::Instant;

use thalweg_model::limits::{PROVIDER_KEYS_LOOK_INTERVAL, TLS_LOOK_INTERVAL};
use thalweg_reactor::{sleep, unblock};

use crate::cores::Core;

/// Certificates are replaced while the broker runs.
pub(super) async fn run_tls_renewal(core: Core) {
    while !core.shared.tls.is_empty() {
        sleep(TLS_LOOK_INTERVAL).await;
        renew_tls(&core).await;
    }
}

pub(super) async fn renew_tls(core: &Core) {
    if !core.shared.tls.is_empty() {
        let (shared, config) = (Arc::clone(&core.shared), core.config());
        unblock(move || shared.tls.renew(&config.layers)).await;
    }
}

/// Token providers rotate their keys.
pub(super) async fn run_provider_key_renewal(core: Core) {
    loop {
        sleep(PROVIDER_KEYS_LOOK_INTERVAL).await;
        renew_provider_keys(&core).await;
    }
}

pub(super) async fn renew_provider_keys(core: &Core) {
    let (shared, config, now) = (Arc::clone(&core.shared), core.config(), Instant::now());
    if shared.provider_keys.is_due(&config.sasl, now) {
        unblock(move || shared.provider_keys.renew(&config.sasl, now)).await;
    }
}
