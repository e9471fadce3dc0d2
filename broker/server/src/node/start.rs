//! Node startup: opens each core's storage, reads the controller's log, starts elections and registers the node.

use std::net::TcpListener;
use std::path::Path;
use std::pin::pin;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use futures::future::{LocalBoxFuture, select};
use rustix::thread::{CpuSet, sched_getaffinity};
use thalweg_cluster::controller::{GROUP, publish};
use thalweg_cluster::leadership::leaders;
use thalweg_cluster::membership::{begin, founders, levels, lost_majority, solitude};
use thalweg_cluster::peer::{self, pulse};
use thalweg_model::CoreId;
use thalweg_model::config::Config;
use thalweg_reactor::{Class, Thread, sleep, spawn, spawn_thread};
use thalweg_replica::errors::fatal;
use thalweg_replica::replication::{ReplicaHost as _, lifecycle};
use thalweg_replica::settings;
use thalweg_storage::io::{Disk, DriveMeter, metered_disk};
use thalweg_storage::store::{Listings, Store, cores_on_full_drive};

use super::gate::{self, Gate};
use super::{housekeeping, partitions, renewal, tokens};
use crate::cores::mesh::{Ends, Mesh, connect};
use crate::cores::watched_drives::WatchedDrives;
use crate::cores::{Core, STOP_LOOK_INTERVAL, Shared};
use crate::host::{clocks, registration};
use crate::metrics::Recorder;
use crate::replicas::{forgetting, watched_drives};
use crate::startup_io::{explain_ring_error, run_alone};
use crate::traces::{Tracer, start_exporter};
use crate::usage::Keeper;
use crate::{drives, scrape};

const WAITING_FOR_VOTERS: &str = "waiting for a majority of the controller's voters";

/// The running reactors.
pub struct Node {
    threads: Vec<Thread<()>>,
    audit: crate::audit::Writer,
    accounts: Keeper,
}

impl Node {
    /// Waits until every core has stopped.
    pub fn join(self) -> Result<(), String> {
        for thread in self.threads {
            thread.join().map_err(|_| "a reactor panicked".to_owned())?;
        }
        self.accounts.close();
        self.audit.close()
    }
}

/// A task that runs on the first core while the node serves.
type Guest = Box<dyn FnOnce(Core) -> LocalBoxFuture<'static, ()> + Send>;

/// The bound sockets on which the cores accept connections.
#[derive(Default)]
pub struct Listeners {
    /// In the order of `listeners`.
    pub clients: Vec<TcpListener>,
    /// `thalweg.rpc.listener`
    pub nodes: Option<TcpListener>,
}

/// A core's part in the start.
enum Role {
    First { doors: Listeners, guest: Guest, reader: gate::Reader },
    Other(gate::Verdict),
}

/// Starts a reactor per core.
pub fn start(shared: &Arc<Shared>, doors: Listeners) -> Result<Node, String> {
    start_with(shared, doors, Box::new(|_| Box::pin(std::future::ready(()))))
}

/// Like [`start`], and also runs `guest` on the first core. The mesh benchmark needs this to measure from inside a
/// core.
#[doc(hidden)]
pub fn start_with(shared: &Arc<Shared>, doors: Listeners, guest: Guest) -> Result<Node, String> {
    let cores = shared.cores;
    let (reader, verdict) = gate::channel();
    let mut first = Some(Role::First { doors, guest, reader });
    let mut threads = Vec::with_capacity(shared.cores);
    let mut cpus = if shared.config.cpu_pin { cpus_for(shared.cores)? } else { Vec::new() }.into_iter();
    let exporter = start_exporter(&shared.node, &shared.metrics)
        .map_err(|error| format!("cannot start the thread for traces: {error}"))?;
    let audit = crate::audit::Writer::start(&shared.audit, &shared.config.audit)?;
    let with_image = Arc::clone(shared);
    let accounts =
        Keeper::start(&shared.usage, Arc::clone(&shared.node), move || with_image.services.image.load_full())?;
    let listings = Listings::default();
    for (core, ends) in connect(shared.cores).into_iter().enumerate() {
        let cpu = cpus.next();
        let shared = Arc::clone(shared);
        let listings = listings.clone();
        let role = first.take().unwrap_or_else(|| Role::Other(verdict.clone()));
        let tracer = exporter.clone().map(Tracer::new);
        let thread =
            spawn_thread(&format!("core-{core}"), cpu, move || run(shared, CoreId(core), ends, listings, tracer, role))
                .map_err(|error| {
                    format!("cannot start the reactor of core {core}: {}", explain_ring_error(&error, cores))
                })?;
        threads.push(thread);
    }
    Ok(Node { threads, audit, accounts })
}

/// With `thalweg.cpu.pin`, checks that each core can have its own CPU.
pub fn check_cpus(config: &Config) -> Result<(), String> {
    if config.cpu_pin { cpus_for(config.cores).map(drop) } else { Ok(()) }
}

/// Picks a CPU for each core from the process's affinity mask, which a service manager may have restricted.
fn cpus_for(cores: usize) -> Result<Vec<usize>, String> {
    let allowed = sched_getaffinity(None)
        .map_err(|error| format!("thalweg.cpu.pin: cannot read the CPU affinity of this process: {error}"))?;
    let allowed: Vec<usize> = (0..CpuSet::MAX_CPU).filter(|cpu| allowed.is_set(*cpu)).collect();
    let mut cpus = thalweg_host::cpus_in_order(Path::new("/"), &allowed);
    cpus.truncate(cores);
    if cpus.len() < cores {
        let few = cpus.len();
        return Err(format!("thalweg.cpu.pin: this process may use {few} CPUs, too few for thalweg.cores={cores}"));
    }
    Ok(cpus)
}

/// The previous number of cores, if `config` has another and a drive is too full for the change.
pub fn count_on_full_drive(config: &Config) -> Option<usize> {
    let dirs = config.log_dirs.clone();
    let count = run_alone(async move { cores_on_full_drive(thalweg_storage::io::direct_disk(), &dirs).await });
    count.ok()?.filter(|count| *count != config.cores)
}

/// Each drive has a task of its own for this, because a drive may hang.
async fn pace_if_it_flushes(drive: Rc<DriveMeter>) {
    let dir = drive.dir().to_owned();
    let flushes = move || thalweg_host::Device::of(&dir).is_ok_and(|device| device.flushes_for_each_write());
    if thalweg_reactor::unblock(flushes).await {
        drive.pace_background_writes();
    }
}

/// The main function of a core.
async fn run(shared: Arc<Shared>, id: CoreId, ends: Ends, listings: Listings, tracer: Option<Tracer>, role: Role) {
    let drives: Vec<_> =
        shared.config.log_dirs.iter().map(|dir| Rc::new(DriveMeter::new(dir.clone(), shared.cores))).collect();
    for drive in &drives {
        spawn(pace_if_it_flushes(Rc::clone(drive))).detach();
    }
    let backlogs = WatchedDrives::backlogs(&shared.config, id);
    let store = open_store(&shared, id, metered_disk(drives.clone(), backlogs.clone()), listings).await;
    store.join_pools(shared.pools.clone());
    store.set_date_check(shared.clock.date_check());
    let reach = forgetting::begin(&shared, id, &store).await;
    let (mesh, receivers) = Mesh::new(id, ends);
    let core = Core::new(id, Arc::clone(&shared), store, mesh, Recorder::new(drives), tracer);
    forgetting::guard(&core);
    core.log_io.set(Some(spawn(run_wal(core.clone()))));

    let (gate, first) = match role {
        Role::First { doors, guest, reader } => (reader.read(&core).await, Some((doors, guest))),
        Role::Other(verdict) => (verdict.wait(&core).await, None),
    };
    // This must precede the mesh: an earlier image would find no replicas and recreate them. A node at the gate
    // publishes no image.
    if gate == Gate::Open {
        partitions::open(&core).await;
    }
    // Last, because the controller applies its entries only once the core runs.
    if let Some(log) = core.store.log(GROUP) {
        lifecycle::open(&core, log);
    }

    // A task spawned here starts at once, not at the next await.
    forgetting::start(&core, reach);
    core.run_mesh(receivers);
    core.run_background();
    if gate == Gate::Open {
        partitions::run_tasks(&core);
    }
    watched_drives::start(&core, backlogs);
    if let Some((doors, guest)) = first {
        core.lead_the_way(doors, gate).await;
        core.in_background(guest(core.clone()));
    }
    thalweg_reactor::poll_before_sleep(core.shared.config.cpu_poll);
    core.serve_until_stopped().await;
}

async fn open_store(shared: &Arc<Shared>, id: CoreId, disk: Rc<dyn Disk>, listings: Listings) -> Store {
    let config = settings::store_config(&shared.config, id.0, shared.cores, shared.cache_share.clone());
    match Store::open_with(disk, config, listings).await {
        Ok((store, _)) => store,
        Err(error) => {
            let advice = drives::failure_advice(&shared.config, id.0, &error);
            fatal(&format!("core {} cannot open its storage: {error}{advice}", id.0))
        }
    }
}

async fn run_wal(core: Core) {
    if let Err(error) = core.store.wal().run().await
        && !core.shared.is_stopping()
    {
        core.storage_failed(&error);
    }
}

/// Ends when the store closes.
async fn run_store(core: Core) {
    if let Err(error) = core.store.run_upkeep().await {
        core.fail_storage(error);
    }
}

impl Core {
    /// The tasks that the controller's group needs, too.
    fn run_background(&self) {
        self.store.set_move_rate(self.config().move_bytes_per_second_max);
        self.store.set_scrub_budget(settings::scrub_budget(&self.config()));
        if let Some(remote) = self.shared.services.hooks.store.get() {
            self.store.set_remote_reader(remote.reader());
        }
        spawn(run_store(self.clone())).detach();
        self.in_background(self.clone().run_turns());
        self.in_background(self.clone().run_persisted());
        self.in_class(Class::Raft, self.clone().run_ticks());
        if self.id == CoreId::FIRST {
            let missing_bytes = Arc::clone(&self.shared.metrics.wal_drive_missing_bytes);
            self.in_background(drives::wal_space::watch(Arc::clone(&self.shared.node), missing_bytes));
            self.in_background(lost_majority::run_metadata_watch(self.clone()));
        }
        self.in_class(Class::Raft, pulse::run_peer_events(self.clone()));
        self.in_class(Class::Background, scrape::run_samples(self.clone()));
        self.in_background(housekeeping::run_housekeeping(self.clone()));
    }

    /// The first core's part of the startup: the controller, the broker's registration and the listeners.
    async fn lead_the_way(&self, doors: Listeners, gate: Gate) {
        if let Some(listener) = doors.nodes {
            self.in_class(Class::Raft, peer::run_accept(self.clone(), listener));
        }
        // Start renewal early, so that a node whose certificate its peers reject can join with a replacement.
        self.in_background(renewal::run_tls_renewal(self.clone()));
        begin::begin_cluster(self).await;
        publish::refresh_directory(self);
        self.in_class(Class::Raft, pulse::run_pulses(self.clone()));
        if self.store.log(GROUP).is_none() {
            registration::open_controller(self).await;
            publish::load_controller(self).await;
        }
        if self.shared.is_stopping() {
            return;
        }
        if gate == Gate::Open {
            lost_majority::screen_replicas(self);
        }
        self.in_background(thalweg_cluster::controller::recovery::run(self.clone()));
        self.in_background(levels::run_levels(self.clone()));
        self.shared.status.set(WAITING_FOR_VOTERS);
        let clients = self.with_patience(self.enter_cluster(gate), doors.clients).await;
        if self.shared.is_stopping() {
            // An unregistered node's image may lack the replicas that were last created here.
            return;
        }
        clocks::start(self).await;
        // Publish only after catching up. A partial image would make the cores delete replicas created later in the
        // log.
        self.in_background(publish::run_publisher(self.clone()));
        self.in_background(thalweg_cluster::controller::snapshot::run(self.clone()));
        self.in_background(solitude::report(self.clone()));
        self.in_background(thalweg_cluster::controller::secrets::run_encryption(self.clone()));
        self.in_background(tokens::run_token_expiry(self.clone()));
        if let Some(controller) = &self.controller {
            let version = controller.image().version;
            // This fails only during a shutdown.
            let _ = self.settle(version).await;
        }
        self.shared.status.set("waiting for the partitions' leaders");
        // The first client should not see leaderless partitions.
        leaders::await_known_leaders(self).await;
        // Dynamic settings from previous runs must apply to the first client.
        renewal::renew_tls(self).await;
        renewal::renew_provider_keys(self).await;
        self.in_background(renewal::run_provider_key_renewal(self.clone()));
        self.start_audit();
        self.accept_clients(clients);
        self.shared.ready.store(true, Ordering::Release);
        self.in_background(crate::net::run_openings(self.clone()));
        crate::services::jobs::start(self);

        self.in_background(self.clone().run_returned());
        self.in_background(self.clone().run_leftovers());
        tracing::info!(
            topics = self.image().topics.len(),
            partitions = self.image().partition_count(),
            "serving clients"
        );
    }

    /// The steps that need the controller's leader.
    async fn enter_cluster(&self, gate: Gate) {
        if gate == Gate::Closed {
            gate::pass(self).await;
            self.shared.status.set(WAITING_FOR_VOTERS);
        }
        registration::register(self).await;
        founders::await_founders(self).await;
    }

    async fn serve_until_stopped(&self) {
        while !self.shared.is_leaving() {
            sleep(STOP_LOOK_INTERVAL).await;
        }
        self.leave().await;
        select(pin!(self.stop()), pin!(self.shared.drives.exit_if_hanging())).await;
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]

    use super::*;

    #[test]
    fn cores_are_pinned_to_cpus_that_the_process_may_use() {
        let allowed = sched_getaffinity(None).unwrap();
        let last = (0..CpuSet::MAX_CPU).rfind(|cpu| allowed.is_set(*cpu)).unwrap();
        let mut only_last = CpuSet::new();
        only_last.set(last);
        // Of this thread alone.
        rustix::thread::sched_setaffinity(None, &only_last).unwrap();
        assert_eq!(cpus_for(1).unwrap(), [last]);
        assert!(cpus_for(2).unwrap_err().contains("this process may use 1 CPUs, too few for thalweg.cores=2"));
    }
}
