//! The life of the process: `thalwegd [--check] [server.properties] [--override key=value]…`

use std::backtrace::{Backtrace, BacktraceStatus};
use std::net::TcpListener;
use std::process::ExitCode;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Instant;

use thalweg_cluster::node::NodeSecrets;
use thalweg_decoder::child;
use thalweg_model::config::{Config, Environment, HostPort, Loaded};
use thalweg_server::cores::Shared;
use thalweg_server::node::{self, Listeners};
use thalweg_server::security::sasl;
use thalweg_server::{admin, drives, logging, preflight, probe, service_manager};
use thalweg_service::{Prepare, bind};
use thalweg_transport::tls;

use crate::arguments::{Arguments, Parsed, USAGE};
use crate::{allocator, health, signals};

/// Runs a node with these services until it stops.
pub fn main(services: &[Prepare], commit: &'static str) -> ExitCode {
    if std::env::args_os().skip(1).eq([child::FLAG]) {
        return child::main(crate::DECODER_JOBS);
    }

    let began = Instant::now();
    drives::note_start();
    let arguments = match Arguments::parse(std::env::args().skip(1)) {
        Ok(Parsed::Run(arguments)) => arguments,
        Ok(Parsed::Health) => return health::ask(),
        Ok(Parsed::Version) => {
            println!("thalwegd {} ({commit})", env!("CARGO_PKG_VERSION"));
            return ExitCode::SUCCESS;
        }
        Ok(Parsed::Say(text)) => {
            println!("{text}");
            return ExitCode::SUCCESS;
        }
        Err(message) => {
            eprintln!("thalwegd: {message}\n{USAGE}");
            return ExitCode::from(2);
        }
    };
    end_on_panic();
    let ended = run(&arguments, services, commit, began);
    logging::flush();
    match ended {
        Ok(()) => ExitCode::SUCCESS,
        Err(message) => {
            logging::report_exit(&message);
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: &Arguments, services: &[Prepare], commit: &'static str, began: Instant) -> Result<(), String> {
    preflight::close_new_files();
    let signals = signals::Handler::install().map_err(|error| format!("cannot listen for signals: {error}"))?;
    let Loaded { mut config, warnings, ignored } = arguments.load(&[]).map_err(|error| error.to_string())?;
    allocator::keep_freed_memory();
    logging::start(&config).map_err(|error| format!("cannot start the log: {error}"))?;
    preflight::refuse_ignored_settings(&config, &ignored)?;
    for warning in warnings {
        tracing::warn!("{warning}");
    }
    if !arguments.reads_environment {
        name_ignored_variables();
    }
    if let Some(warning) = NodeSecrets::warning(&config) {
        tracing::warn!("{warning}");
    }
    drives::refuse_misspelt_dirs(&config)?;
    let tls = tls::Listeners::load(&config).map_err(|error| error.to_string())?;
    let kerberos = sasl::Kerberos::load(&config.sasl)?;
    let node_secrets = NodeSecrets::load(&config)?;
    let secret_keys = thalweg_cluster::controller::secrets::load_keys(&config)?;
    node::check_cpus(&config)?;
    if arguments.check {
        preflight::check_kernel(&config)?;
        logging::flush();
        if ignored.is_empty() {
            println!("These settings are good.");
        } else {
            println!("These settings are good enough to start, but some about membership or identity are ignored.");
        }
        return Ok(());
    }
    let encryption = drives::encryption::check(&config)?;
    preflight::report_resources(&config);
    let files = preflight::prepare_host(&config)?;
    if let Some(unchanged) = with_previous_cores(arguments, &config) {
        config = unchanged;
    }
    config.secret_keys = secret_keys;
    if config.adopt_file_limit(files) {
        tracing::warn!(
            connections = config.connections_max(),
            "the limit on open files ({files}) caps the number of connections"
        );
    }
    if config.file_needs().fixed() > config.file_shares().fixed {
        tracing::warn!(
            "the limit on open files ({files}) is too low for the write-ahead logs of {} cores, and writes may stall: \
             raise it to {} with `ulimit -n` or LimitNOFILE=",
            config.cores,
            2 * config.file_needs().fixed()
        );
    }
    allocator::choose_page_size(config.budgets_bytes(), config.cores);
    preflight::refuse_unmounted(&config.log_dirs)?;
    drives::leave_dead_ones(&mut config);
    let mut identity = preflight::claim_directories(&config)?;
    if arguments.accepts_loss {
        let message = preflight::accept_loss(&config, &identity)?;
        logging::flush();
        println!("{message}");
        return Ok(());
    }
    consult_probes(&mut config);
    let mut listeners = Vec::with_capacity(config.listeners.len());
    for listener in &config.listeners {
        let listener = bind(&listener.address.to_string(), "listeners")?;
        set_backlog(&listener, config.socket_listen_backlog_size)?;
        listeners.push(listener);
    }
    let rpc_listener = match &mut config.rpc_listener {
        Some(address) => Some(bind_for_nodes(address)?),
        None => None,
    };
    config.adopt_ports(listeners.iter().map(std::net::TcpListener::local_addr));
    let admin_listener = match &config.admin_listener {
        Some(address) => Some(bind(&address.to_string(), "thalweg.admin.listener")?),
        None => None,
    };
    let starts = services.iter().map(|prepare| prepare(&config)).collect::<Result<Vec<_>, _>>()?;

    let witness = preflight::begin_run(&config, &mut identity)?;
    let mut shared = Shared::new(config, &identity, tls, node_secrets);
    shared.commit = commit;
    shared.witness = Some(witness);
    shared.kerberos = kerberos;
    shared.encryption = encryption;
    shared.ignored_settings = ignored;
    shared.report_ignored_settings(&shared.config);
    let shared = Arc::new(shared);
    if let Some(listener) = admin_listener {
        admin::start(Arc::clone(&shared), listener)
            .map_err(|error| format!("cannot start the admin listener: {error}"))?;
    }
    starts.into_iter().try_for_each(|start| start(thalweg_server::services::broker(&shared)))?;
    signals.start(Arc::clone(&shared)).map_err(|error| format!("cannot listen for signals: {error}"))?;
    service_manager::report_start(Arc::clone(&shared.node), Arc::clone(&shared.status))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    health::serve(Arc::clone(&shared));
    allocator::keep_within(&shared.config, shared.cache_share.clone(), thalweg_server::services::broker(&shared))
        .map_err(|error| format!("cannot start a thread: {error}"))?;
    announce(&shared);
    identity.wal_dirs = drives::wal_dir::prepare(&shared.config, shared.lost_cores.clone(), identity.wal_dirs)?;
    drives::note_mounts(&shared.config);
    let node = node::start(&shared, Listeners { clients: listeners, nodes: rpc_listener })?;
    let ended = node.join();
    tracing::info!(uptime = ?began.elapsed(), "stopped");
    // The directories' locks are held until here.
    drop(identity);
    if shared.starts_anew.load(Ordering::Acquire) {
        return Err(drives::start_anew());
    }
    ended
}

fn name_ignored_variables() {
    let names = Environment::of_process().names_of_settings(crate::settings::TABLE);
    if !names.is_empty() {
        tracing::warn!("these variables are ignored without --environment: {}", names.join(", "));
    }
}

/// The settings with the previous number of cores, if a full drive prevents a change of that number.
fn with_previous_cores(arguments: &Arguments, wanted: &Config) -> Option<Config> {
    let count = node::count_on_full_drive(wanted)?;
    let config = arguments.load(&[format!("thalweg.cores={count}")]).ok()?.config;
    node::check_cpus(&config).ok()?;
    tracing::warn!(
        cores = count,
        wanted = wanted.cores,
        "a drive is too full to change the number of cores: free some space and restart the node"
    );
    Some(config)
}

/// The standard library listens with a backlog of 128. The kernel caps this one at `net.core.somaxconn`.
fn set_backlog(listener: &TcpListener, connections: i32) -> Result<(), String> {
    rustix::net::listen(listener, connections).map_err(|error| format!("cannot set a listener's backlog: {error}"))
}

/// Like [`bind`], and updates `address` with the bound port for advertising to peers.
fn bind_for_nodes(address: &mut HostPort) -> Result<TcpListener, String> {
    let listener = bind(&address.to_string(), "thalweg.rpc.listener")?;
    // Each core of each peer connects at once.
    set_backlog(&listener, i32::MAX)?;
    if let Ok(bound) = listener.local_addr() {
        address.port = bound.port();
    }
    Ok(listener)
}

/// Applies this host's probe results to settings that are not set explicitly.
fn consult_probes(config: &mut Config) {
    let advice = probe::consult(config);
    for warning in &advice.warnings {
        tracing::warn!("{warning}");
    }
    for note in &advice.notes {
        tracing::debug!("{note}");
    }
    if let Some(taken) = probe::follow(config, &advice) {
        tracing::info!("{taken} ({})", advice.notes.join("; "));
    }
}

fn announce(shared: &Shared) {
    let config = &shared.config;
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        commit = shared.commit,
        node = config.node_id.0,
        cluster = shared.cluster_id(),
        cores = shared.cores,
        data = ?config.log_dirs,
        listeners = ?config.listeners.iter().map(|listener| listener.address.to_string()).collect::<Vec<_>>(),
        "starting"
    );
}

/// Aborts on any panic, because a core that lost a task cannot continue safely. Acknowledged writes are durable.
fn end_on_panic() {
    std::panic::set_hook(Box::new(|panic| {
        let mut report = format!("thread '{}' {panic}", std::thread::current().name().unwrap_or("<unnamed>"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            report = format!("{report}\n{backtrace}");
        }
        logging::report_exit(&report);
        std::process::abort();
    }));
}
