//! The metrics that need no core: the process, its settings, certificates and file systems.

use std::fs;
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use rustix::time::{ClockId, clock_gettime};
use thalweg_host::{Backend, Encryption};
use thalweg_model::config::{Config, ConfigSource, describe};
use thalweg_model::state_memory::{Kind, StateMemory};

use crate::cores::Shared;
use crate::metrics::recorder::report_logins;
use crate::metrics::{Metric, Recorder, Series};

/// `config` includes the dynamic settings. Blocks.
pub(super) fn report(series: &mut Series, shared: &Shared, config: &Config) {
    let rack = config.broker_rack.as_deref().unwrap_or_default();
    series.add(Metric::build_info, &[env!("CARGO_PKG_VERSION").into(), shared.commit.into()], 1);
    series.add(Metric::node_info, &[config.node_id.0.into(), shared.cluster_id().into(), rack.into()], 1);
    if let Some(backend) = Backend::chosen() {
        series.add(Metric::io_backend_info, &[backend.name().into()], 1);
    }
    series.add(Metric::ready, &[], shared.is_ready());
    series.add(Metric::connections_limit, &[], config.connections_max());
    series.add(Metric::process_start_time_seconds, &[], shared.metrics.started.0);
    report_resources(series);
    report_open_files(series, shared);
    shared.drives.report_metrics(series);
    report_state_memory(series, &shared.state_memory);
    report_settings(series, config);
    report_security(series, shared, config);
    report_logs(series, shared);
    super::links::report(series, shared);
    super::remote::report(series, shared);
    super::tables::report(series, shared);
    if let Some(registry) = shared.services.hooks.registry.get() {
        report_registry(series, &registry.figures());
    }
    if let Some(proxy) = shared.services.hooks.proxy.get() {
        report_proxy(series, proxy.figures());
    }
    shared.services.decoders.figures().iter().for_each(|pool| report_decoders(series, pool));
    for (dir, encryption) in &shared.encryption {
        series.add(Metric::drive_encrypted, &[dir.as_path().into()], *encryption != Encryption::None);
    }
    let wal_dir = shared.config.wal_dir.iter().filter(|dir| !shared.config.log_dirs.contains(dir));
    for dir in shared.config.log_dirs.iter().chain(wal_dir) {
        let Ok(space) = rustix::fs::statvfs(dir) else { continue };
        let dir = &[dir.as_path().into()];
        series.add(Metric::drive_size_bytes, dir, space.f_blocks * space.f_frsize);
        series.add(Metric::drive_free_bytes, dir, space.f_bavail * space.f_frsize);
    }
}

fn report_resources(series: &mut Series) {
    let cpu_time = Duration::try_from(clock_gettime(ClockId::ProcessCPUTime)).unwrap_or_default();
    series.add(Metric::process_cpu_seconds_total, &[], cpu_time);
    if let Some(bytes) = resident_bytes() {
        series.add(Metric::process_resident_memory_bytes, &[], bytes);
    }
    if let Ok(files) = fs::read_dir("/proc/self/fd") {
        series.add(Metric::process_open_fds, &[], files.count());
    }
    if let Some(limit) = getrlimit(Resource::Nofile).current {
        series.add(Metric::process_max_fds, &[], limit);
    }
}

fn report_open_files(series: &mut Series, shared: &Shared) {
    for (share, files) in shared.config.file_shares().by_name() {
        series.add(Metric::open_files_limit, &[share.into()], files);
    }
    series.add(Metric::open_files_retries_total, &[], thalweg_storage::io::descriptors::retries());
    series.add(Metric::service_connections, &[], shared.services.connections());

    let sockets = &shared.services.sockets;
    series.add(Metric::open_files, &["clients".into()], shared.admission.connections());
    series.add(Metric::open_files, &["links".into()], sockets.links.used());
    for (share, places) in [
        ("admin", &sockets.admin),
        ("registry", &sockets.registry),
        ("console", &sockets.console),
        ("proxy", &sockets.proxy),
        ("tables", &sockets.tables),
    ] {
        series.add(Metric::open_files, &[share.into()], places.used());
        series.add(Metric::http_connections_evicted_total, &[share.into()], places.evictions());
    }
}

fn resident_bytes() -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    let kib: u64 = status.split_once("VmRSS:")?.1.split_whitespace().next()?.parse().ok()?;
    Some(kib << 10)
}

fn report_state_memory(series: &mut Series, memory: &StateMemory) {
    series.add(Metric::state_memory_limit_bytes, &[], memory.limit_bytes());
    series.add(Metric::state_memory_refusals_total, &[], memory.refusals());
    for kind in Kind::ALL {
        series.add(Metric::state_memory_bytes, &[kind.name().into()], memory.used_bytes(kind));
    }
}

fn report_settings(series: &mut Series, config: &Config) {
    for setting in describe::broker(config, describe::Wanted::default()) {
        let source = match setting.source {
            ConfigSource::StaticBroker => "file",
            ConfigSource::DynamicBroker => "broker",
            ConfigSource::DynamicDefaultBroker => "cluster",
            _ => continue,
        };
        // The listener has no authentication, and a URL may hold credentials.
        let value = setting.value.as_deref().filter(|value| !setting.sensitive && !value.starts_with("http"));
        series.add(Metric::setting_info, &[&setting.name, value.unwrap_or("(hidden)"), source].map(Into::into), 1);
    }
}

fn report_security(series: &mut Series, shared: &Shared, config: &Config) {
    for (listener, expiry) in shared.tls.expiries() {
        for (store, at) in [("keystore", expiry.key_store), ("truststore", expiry.trust_store)] {
            let Some(at) = at else { continue };
            series.add(Metric::certificate_expiry_timestamp_seconds, &[listener.into(), store.into()], at);
        }
    }
    // A rate misses the events that create a series.
    for listener in 0..config.listeners.len() {
        let sasl = config.sasl.of(listener).into_iter().flat_map(|sasl| &sasl.mechanisms).map(|(it, _)| it.name());
        let tls = shared.tls.is_for(listener).then_some(Recorder::TLS);
        sasl.chain(tls).for_each(|mechanism| report_logins(series, mechanism, 0, 0));
    }
}

fn report_proxy(series: &mut Series, figures: &thalweg_service::figures::ProxyFigures) {
    for (status, count) in figures.requests.by_class() {
        series.add(Metric::proxy_requests_total, &[status.into()], count);
    }
    series.add(Metric::proxy_records_total, &["stored".into()], figures.stored_records.get());
    series.add(Metric::proxy_records_total, &["failed".into()], figures.failed_records.get());
    series.add(Metric::proxy_records_total, &["delivered".into()], figures.delivered_records.get());
    series.add(Metric::proxy_consumers, &[], figures.consumers.get());
    series.add(Metric::proxy_consumers_limit, &[], figures.consumers_max);
    series.add(Metric::proxy_memory_bytes, &["unwritten".into()], figures.unwritten_bytes.get());
    series.add(Metric::proxy_memory_bytes, &["unread".into()], figures.unread_bytes.get());
}

fn report_registry(series: &mut Series, stats: &thalweg_service::figures::RegistryFigures) {
    for (status, count) in stats.requests {
        series.add(Metric::registry_requests_total, &[status.into()], count);
    }
    series.add(Metric::registry_stale_reads_total, &[], stats.stale_reads);
    series.add(Metric::registry_read_only, &[], stats.has_rival);
    series.add(Metric::registry_subjects, &[], stats.subjects);
    series.add(Metric::registry_versions, &[], stats.versions);
    series.add(Metric::registry_schemas, &[], stats.schemas);
    series.add(Metric::registry_memory_bytes, &[], stats.memory_bytes);
    series.add(Metric::registry_memory_limit_bytes, &[], stats.memory_bytes_max);
    series.add(Metric::registry_skipped_records_total, &[], stats.skipped_records);
    series.add(Metric::registry_refused_batches_total, &[], stats.refused_batches);
}

fn report_decoders(series: &mut Series, pool: &thalweg_decoder::Figures) {
    let purpose = [pool.purpose.into()];
    series.add(Metric::decoders, &purpose, pool.processes);
    series.add(Metric::decoder_resident_memory_bytes, &purpose, pool.resident_bytes);
    series.add(Metric::decoder_jobs_total, &purpose, pool.jobs);
    for (cause, count) in pool.failures {
        series.add(Metric::decoder_failures_total, &[pool.purpose.into(), cause.into()], count);
    }
}

fn report_logs(series: &mut Series, shared: &Shared) {
    let log = crate::logging::stats();
    for (level, count) in log.lines {
        series.add(Metric::log_lines_total, &[level.to_lowercase().as_str().into()], count);
    }
    series.add(Metric::log_lines_suppressed_total, &[], log.suppressed);
    series.add(Metric::log_lines_lost_total, &[], log.dropped);
    for audit in shared.audit.stats() {
        let sink = &[audit.sink.into()];
        series.add(Metric::audit_events_total, sink, audit.events);
        series.add(Metric::audit_events_lost_total, sink, audit.lost);
        series.add(Metric::audit_queued_bytes, sink, audit.queued_bytes);
    }
}
