//! Divides the process's limit on open files among all uses (docs/reference/limits.md).

use super::{PEER_HANDSHAKES_MAX, PEER_STRANGERS_MAX, QUOTA_CONNECTIONS_HELD_MAX, SERVICE_CONNECTIONS_MAX};

/// Standard streams, the services' runtimes and listeners, six decoders, the audit log, and short reads such as of
/// certificates.
const PROCESS_FILES: usize = 48;
/// A core's eventfd, and either its ring with a duplicate for messages, or its epoll instance and timerfd.
const REACTOR_FILES: usize = 3;
/// Each further thread on which links copy, one for every two cores: its epoll instance, a duplicate and an eventfd.
const RUNTIME_FILES: usize = 3;
/// A core's records of its reach, on up to two drives.
const REACH_FILES: usize = 2;
/// A service's connection is a socket pair, and may be relayed to a peer.
const FILES_PER_SERVICE_CONNECTION: usize = 3;

/// After a start, each core gets a lane from each peer at once.
const HANDSHAKES_PER_CORE: usize = 64;
const SEGMENT_FILES_PER_CORE_MAX: usize = 4096;
const ADMIN_CONNECTIONS_MAX: usize = 64;
const REGISTRY_CONNECTIONS_MAX: usize = 8192;
const CONSOLE_CONNECTIONS_MAX: usize = 512;
const PROXY_CONNECTIONS_MAX: usize = 8192;
const CATALOG_CONNECTIONS_MAX: usize = 512;
/// The tables' requests to their store at one time.
pub const TABLE_REQUESTS_MAX: usize = 8;
const LINK_CONNECTIONS_MAX: usize = 8192;
const STORE_CONNECTIONS_MAX: usize = 1024;

/// The settings that decide a node's use of descriptors.
#[derive(Clone, Copy, Debug)]
pub struct FileNeeds {
    pub cores: usize,
    pub wal_files_per_core: usize,
    /// Kafka listeners, locked directories, and the files that time the drives.
    pub listeners_and_locks: usize,
    pub has_peers: bool,
    pub has_registry: bool,
    pub has_console: bool,
    pub has_proxy: bool,
    pub has_tables: bool,
    pub has_store: bool,
}

impl FileNeeds {
    /// The descriptors that stay open whatever the load.
    pub const fn fixed(&self) -> usize {
        let copying_files = (self.cores / 2).saturating_sub(1) * RUNTIME_FILES;
        let further_decoders = self.cores.saturating_sub(2);
        PROCESS_FILES
            + further_decoders
            + if self.has_tables { TABLE_REQUESTS_MAX } else { 0 }
            + copying_files
            + self.listeners_and_locks
            + self.cores * (REACTOR_FILES + REACH_FILES + self.wal_files_per_core)
    }
}

/// The descriptors of each use, for the whole node. Their sum is at most the limit.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct FileShares {
    pub limit: usize,
    pub fixed: usize,
    /// The cores' caches of open segment files.
    pub segments: usize,
    pub segment_transfers: usize,
    /// Files outside the caches: checkpoints, compaction, and evicted files with I/O in flight.
    pub storage_work: usize,
    /// Kept free for lanes, which are never refused.
    pub lanes: usize,
    pub peer_handshakes: usize,
    /// Incoming peer connections that carry only requests.
    pub peer_requests: usize,
    pub services: usize,
    pub links: usize,
    pub store: usize,
    pub admin: usize,
    pub registry: usize,
    pub console: usize,
    pub proxy: usize,
    /// The proxy's connections to the cluster.
    pub proxy_cluster: usize,
    /// The catalog's connections.
    pub tables: usize,
    /// Connections above their rate quota, until their delayed close.
    pub throttled: usize,
    pub clients: usize,
}

impl FileShares {
    pub fn new(limit: usize, needs: &FileNeeds) -> Self {
        // Write-ahead logs reach their largest number of files only under load. A node with many cores and a low limit
        // still serves, and warns.
        let fixed = needs.fixed().min(limit / 4 * 3);
        let rest = limit - fixed;
        let part = |is_used: bool, divisor: usize, most: usize| if is_used { (rest / divisor).min(most) } else { 0 };
        let segments_max = needs.cores * SEGMENT_FILES_PER_CORE_MAX;

        let mut shares = Self {
            limit,
            fixed,
            segments: (rest / 6).min(segments_max),
            segment_transfers: rest / 64,
            storage_work: rest / 16,
            lanes: part(needs.has_peers, 16, usize::MAX),
            peer_handshakes: part(needs.has_peers, 32, PEER_HANDSHAKES_MAX.max(needs.cores * HANDSHAKES_PER_CORE)),
            peer_requests: part(needs.has_peers, 64, needs.cores * PEER_STRANGERS_MAX),
            services: (rest / 8).min(SERVICE_CONNECTIONS_MAX * FILES_PER_SERVICE_CONNECTION),
            links: (rest / 32).min(LINK_CONNECTIONS_MAX),
            store: part(needs.has_store, 32, STORE_CONNECTIONS_MAX),
            admin: (rest / 64).min(ADMIN_CONNECTIONS_MAX),
            registry: part(needs.has_registry, 16, REGISTRY_CONNECTIONS_MAX),
            console: part(needs.has_console, 32, CONSOLE_CONNECTIONS_MAX),
            proxy: part(needs.has_proxy, 16, PROXY_CONNECTIONS_MAX),
            proxy_cluster: part(needs.has_proxy, 16, PROXY_CONNECTIONS_MAX * FILES_PER_SERVICE_CONNECTION),
            tables: part(needs.has_tables, 128, CATALOG_CONNECTIONS_MAX),
            throttled: (rest / 128).min(QUOTA_CONNECTIONS_HELD_MAX),
            clients: 0,
        };
        shares.clients = shares.unassigned().min(limit / 2);
        shares.segments = (shares.segments + shares.unassigned()).min(segments_max);
        shares
    }

    /// Each share with its name in metrics.
    pub const fn by_name(&self) -> [(&'static str, usize); 18] {
        [
            ("fixed", self.fixed),
            ("segments", self.segments),
            ("shipments", self.segment_transfers),
            ("storage_work", self.storage_work),
            ("lanes", self.lanes),
            ("peer_handshakes", self.peer_handshakes),
            ("peer_requests", self.peer_requests),
            ("services", self.services),
            ("links", self.links),
            ("store", self.store),
            ("admin", self.admin),
            ("registry", self.registry),
            ("console", self.console),
            ("proxy", self.proxy),
            ("proxy_cluster", self.proxy_cluster),
            ("tables", self.tables),
            ("throttled", self.throttled),
            ("clients", self.clients),
        ]
    }

    pub const fn service_connections(&self) -> usize {
        self.services / FILES_PER_SERVICE_CONNECTION
    }

    pub const fn proxy_cluster_connections(&self) -> usize {
        self.proxy_cluster / FILES_PER_SERVICE_CONNECTION
    }

    /// Whether a client must not keep this descriptor. The kernel hands out the lowest free number, so a high one means
    /// that another use has outgrown its share.
    pub const fn is_reserved(&self, descriptor: usize) -> bool {
        descriptor >= self.limit - self.storage_work - self.admin
    }

    fn unassigned(&self) -> usize {
        self.limit - self.by_name().iter().map(|(_, files)| files).sum::<usize>()
    }
}
