//! The broker's shared limits, timeouts and intervals that have no configuration key.
//!
//! Anything that grows with network input needs a fixed or a configured limit. The coordinators (`group/limits.rs`,
//! `transaction/limits.rs`), the storage crate and the protocol crate define their own.

mod open_files;

use std::time::Duration;

pub use self::open_files::{FileNeeds, FileShares, TABLE_REQUESTS_MAX};
pub use thalweg_raft_types::Limit;

/// In-flight requests per connection. At the limit, the socket is not read.
pub const CONNECTION_REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// Capacity of a mesh queue. Further messages wait in the sender's outbox.
pub const MESH_QUEUE_MESSAGES_MAX: usize = 1024;

/// Total partitions in one CreateTopics or CreatePartitions request.
pub const PARTITIONS_PER_REQUEST_MAX: usize = 20_000;

/// Length of a setting's value, as in Kafka.
pub const SETTING_VALUE_MAX_BYTES: usize = i16::MAX as usize;
/// The names and values of all settings of one topic, group, broker or subscription.
pub const RESOURCE_SETTINGS_MAX_BYTES: usize = 1024 * 1024;

/// Smallest possible request: API key, version and correlation id.
pub const REQUEST_SIZE_MIN_BYTES: usize = 8;

/// Buffer for the first bytes of a frame. Each idle connection holds one.
pub const IDLE_READ_BYTES: usize = 4 * 1024;

/// A frame takes memory from the budget once this much of it has arrived.
pub const READ_BUFFER_BYTES: usize = 64 * 1024;

/// The memory of one element of a request: decoded, in its handler's lists, and as a result with a short message.
pub const ELEMENT_PRICE_BYTES: usize = 384;

/// The topics or groups of one request that are served at once, if each serves a list of partitions concurrently.
pub const NESTED_JOINS_AT_ONCE_MAX: usize = 16;

/// Initial buffer for a frame of known length, sized for a typical Produce request. Its memory is untouched until data
/// arrives.
pub const FRAME_ROOM_BYTES: usize = 128 * 1024;

/// Bytes of a frame received per step. Above [`LARGE_FRAME_BYTES`], memory grows with the received bytes instead of the
/// announced length.
pub const FRAME_GROWTH_MAX_BYTES: usize = 256 * 1024;

/// Larger frames use a separate budget. Producers send at most 1 MiB by default.
pub const LARGE_FRAME_BYTES: usize = 2 * 1024 * 1024;

/// The time that a request or a response may wait for its client's socket with memory that others need.
pub const SOCKET_LEASE: Duration = Duration::from_millis(100);
/// The same for bytes that cannot be given back, if the budget of slow clients has no room for them.
pub const SLOW_CLIENT_GRACE: Duration = Duration::from_secs(2);

/// The largest record batch, whatever the settings permit. Every node takes it from a peer, and it is the largest that
/// fits a fetch of a link, of the registry or of `thalweg`.
pub const BATCH_MAX_BYTES: usize = 100 * 1024 * 1024;

/// Timeout for SASL authentication.
pub const AUTHENTICATION_TIME_MAX: Duration = Duration::from_secs(30);

/// A deleted user's connection stays this long for the responses to its earlier requests, such as the deletion itself.
pub const REVOKED_CONNECTION_TIME_MAX: Duration = Duration::from_secs(1);

/// Length of the user name and of the salt in a credential.
pub const CREDENTIAL_TEXT_MAX_BYTES: usize = 1024;

/// Delegation tokens per cluster.
pub const DELEGATION_TOKENS_MAX: usize = 100_000;
/// Delegation tokens per user.
pub const DELEGATION_TOKENS_PER_USER_MAX: usize = 10_000;
/// Renewers per token.
pub const TOKEN_RENEWERS_MAX: usize = 100;
/// Total size of the names in a token.
pub const TOKEN_NAMES_MAX_BYTES: usize = 8 * 1024;

/// Memory per core for partial requests from clients that have not completed SASL authentication.
pub const STRANGERS_MEMORY_BYTES: usize = 4 << 20;

/// Bytes that a client may send during its TLS handshake. A certificate takes a few KiB.
pub const TLS_HANDSHAKE_MAX_BYTES: usize = 128 * 1024;
/// Handshakes computed concurrently per core, each on its own thread. Others are queued.
pub const TLS_HANDSHAKES_AT_ONCE_MAX: usize = 2;

/// Produce requests of at least this size are recompressed on another thread if the topic sets a different codec.
pub const RECOMPRESSION_APART_MIN_BYTES: usize = 4 * 1024;
/// So is a batch of a smaller request that may decompress to more than this.
pub const RECOMPRESSION_IN_PLACE_MAX_BYTES: usize = 128 * 1024;
/// The budget for large windows and large decompressed batches is `thalweg.memory.bytes` divided by this.
pub const DECOMPRESSION_SHARE: usize = 8;
/// Concurrent offloaded recompressions per core.
pub const RECOMPRESSIONS_AT_ONCE_MAX: usize = 2;
/// The output of one offloaded recompression may exceed its input by this much.
pub const RECOMPRESSED_MAX_BYTES: usize = 8 * 1024 * 1024;

/// Administrative requests per core that workers compute at once. Others are queued.
pub const ADMINISTRATIONS_AT_ONCE_MAX: usize = 2;

/// Interval between checks for replaced certificates.
pub const TLS_LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// Interval between checks whether an OAuth provider's keys are due for a refresh.
pub const PROVIDER_KEYS_LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// The JSON of one command in the controller's log. The largest are a link's switches, which must be one step, and have
/// about 130 bytes for each partition.
pub const COMMAND_MAX_BYTES: usize = 64 * 1024 * 1024;
/// The commands that are proposed together, and their JSON. A larger command goes alone.
pub const PROPOSAL_COMMANDS_MAX: usize = 512;
pub const PROPOSAL_MAX_BYTES: usize = 256 * 1024;

/// How long a handler waits for all cores to apply a metadata change.
pub const METADATA_SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// Retry interval for clearing the directory of a removed replica that blocks a new one.
pub const REMOVAL_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// The reads of one core that wait for a proof of leadership. Further ones get a retriable error.
pub const PROOFS_WAITING_PER_CORE_MAX: usize = 100_000;

/// Delay before a shard is reloaded after a failed read of its partition.
pub const SHARD_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// Timeout and retry interval for finding the controller's leader during a metadata change.
pub const CONTROLLER_SEARCH_TIME_MAX: Duration = Duration::from_secs(15);
pub const CONTROLLER_SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// How long a creation waits for the nodes to apply the deletion of an earlier topic of its name. It exceeds the time
/// in which a silent node's partitions get other leaders.
pub const DELETION_SPREAD_TIME_MAX: Duration = Duration::from_secs(3);

/// Interval between a node's pulses.
pub const PEER_PULSE_INTERVAL: Duration = Duration::from_millis(100);
/// Time without a pulse after which a peer is considered dead. Its partitions must fail over within 1 s. A false
/// suspicion by one node is harmless, because the others refuse it their votes.
pub const PEER_SILENCE_MAX: Duration = Duration::from_millis(500);

/// Timeout for connecting to a peer, including name resolution and the handshake.
pub const PEER_CONNECT_TIME_MAX: Duration = Duration::from_secs(1);

/// Timeout for the handshake of an incoming peer connection.
pub const PEER_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(3);
/// Concurrent incoming handshakes of a node with few cores.
pub const PEER_HANDSHAKES_MAX: usize = 256;

/// Connections of services per node, those of other nodes' services included. They do not count towards
/// `max.connections`, so a flood of clients cannot lock a service out.
pub const SERVICE_CONNECTIONS_MAX: usize = 1024;

/// Outgoing lanes per core.
pub const PEER_LANES_MAX: usize = 8192;
/// Incoming lanes per core.
pub const PEER_CALLERS_MAX: usize = 8192;
/// Incoming connections per core that carry only requests and are not lanes.
pub const PEER_STRANGERS_MAX: usize = 64;

/// Timeout for the rest of a peer's frame after its first bytes.
pub const PEER_FRAME_TIME_MAX: Duration = Duration::from_secs(30);
/// Idle timeout of a lane.
pub const PEER_IDLE_TIME_MAX: Duration = Duration::from_secs(600);
/// Idle timeout of a peer connection that is not a lane.
pub const PEER_QUESTION_IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// How long a write to a peer may stall.
pub const PEER_WRITE_TIME_MAX: Duration = Duration::from_secs(10);

/// In-flight requests to one core of a peer.
pub const PEER_REQUESTS_MAX: usize = 4096;
/// Requests handled concurrently per incoming connection.
pub const PEER_ANSWERING_MAX: usize = 4096;

/// Size of a request on a connection that is not a lane.
pub const PEER_QUESTION_MAX_BYTES: usize = 1024 * 1024;
/// Size of a response. One for a repair holds at least a whole batch.
pub const PEER_ANSWER_MAX_BYTES: usize = BATCH_MAX_BYTES + PEER_FRAME_EXTRA_BYTES;
/// Unsent responses per connection.
pub const PEER_REPLIES_MAX_BYTES: usize = 64 * 1024 * 1024;

/// Memory of one core for large frames that are being received.
pub const PEER_RECEIVE_MEMORY_BYTES: usize = 64 * 1024 * 1024;

/// Bytes queued for a connected lane.
pub const PEER_LANE_MAX_BYTES: usize = 128 * 1024 * 1024;
/// Bytes queued for a disconnected lane.
pub const PEER_LANE_UNCONNECTED_MAX_BYTES: usize = 1024 * 1024;

/// Size of an entry from a peer, unless `socket.request.max.bytes` is higher. A command's JSON can be larger than the
/// request that caused it, and release 0.4.0 stored any that fitted the write-ahead log.
pub const PEER_ENTRY_MAX_BYTES: usize = 255 * 1024 * 1024;

/// Space in a peer frame in addition to one entry of the maximum size.
pub const PEER_FRAME_EXTRA_BYTES: usize = 16 * 1024 * 1024;

/// Entries in one message between nodes.
pub const PEER_MESSAGE_ENTRIES_MAX: usize = 100_000;

/// Size of a snapshot offer.
pub const PEER_SNAPSHOT_OFFER_MAX_BYTES: usize = 16 * 1024 * 1024;

/// Timeout for a peer's response.
pub const PEER_ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// How long leadership notices are batched.
pub const LEADER_NEWS_INTERVAL: Duration = Duration::from_millis(5);
/// Leadership notices per message.
pub const LEADER_NOTICES_MAX: usize = 2_000;

/// How long topic creation waits for this node to learn the new leaders, and its polling interval.
pub const LEADERS_KNOWN_TIME_MAX: Duration = Duration::from_secs(3);
pub const LEADERS_KNOWN_INTERVAL: Duration = Duration::from_millis(5);

/// Timeout for one leadership transfer.
pub const ELECTION_TIME_MAX: Duration = Duration::from_secs(2);
/// Concurrent leadership transfers that a core starts on its own.
pub const ELECTIONS_AT_ONCE_MAX: usize = 32;

/// Retry interval of a node that must transfer all of its leaderships.
pub const RELIEF_INTERVAL: Duration = Duration::from_millis(500);

/// Interval between balancer steps while reassignments are in flight.
pub const BALANCE_STEP_INTERVAL: Duration = Duration::from_millis(500);
/// The fewest replicas or voters that keep a majority after the loss of one.
pub const FAULT_TOLERANT_COPIES: usize = 3;
/// How long the balancer leaves a partition alone after it moved it.
pub const BALANCE_REST_TIME: Duration = Duration::from_secs(600);
/// The default of `thalweg.balance.moves.max` is this many for each node, and at least 10.
pub const BALANCE_MOVES_PER_NODE: usize = 2;
/// Leadership transfers that the balancer starts at once, unless that default is higher.
pub const BALANCE_LEADERS_AT_ONCE_MAX: usize = 20;
/// Entries of a plan that the balancer shows.
pub const BALANCE_PLANNED_MAX: usize = 1_000;

/// ACLs that one request creates or deletes, as in Kafka.
pub const ACLS_PER_REQUEST_MAX: usize = 10_000;
/// Comparisons of an ACL with a filter in one DeleteAcls request: a hundred scans of the most ACLs.
pub const ACL_SEARCH_STEPS_MAX: usize = 10_000_000;
/// ACLs per command in the controller's log.
pub const ACLS_PER_COMMAND_MAX: usize = 100;
/// Length of a name in an ACL.
pub const ACL_TEXT_LENGTH_MAX: usize = 1024;

/// ACLs, credentials and quota entities per cluster. Every node holds all of them in memory.
pub const ACLS_MAX: usize = 100_000;
pub const CREDENTIALS_MAX: usize = 100_000;
pub const QUOTA_ENTITIES_MAX: usize = 50_000;

/// Time for a node to catch up with the controller's log before it becomes a voter.
pub const VOTER_TIME_MAX: Duration = Duration::from_secs(4);

/// Timeout and retry interval of ElectLeaders.
pub const ELECTIONS_TIME_MAX: Duration = Duration::from_secs(5);
pub const ELECTIONS_SETTLE_INTERVAL: Duration = Duration::from_millis(20);
/// Partitions per election request to one leader.
pub const ELECTIONS_PER_REQUEST_MAX: usize = 1_000;

/// Interval between checks of a Raft group whose membership differs from its target. It is short while the group makes
/// progress, and long while it waits for other nodes.
pub const MEMBER_LOOK_INTERVAL_MIN: Duration = Duration::from_millis(20);
pub const MEMBER_LOOK_INTERVAL_MAX: Duration = Duration::from_millis(500);
/// Membership commands sent to the controller at once.
pub const MEMBER_COMMANDS_MAX: usize = 500;

/// Time without a follower's response after which a snapshot is offered again.
pub const SNAPSHOT_ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Outgoing segment transfers per core.
pub const SEGMENT_TRANSFERS_PER_CORE_MAX: usize = 16;
/// Concurrent incoming segment transfers per core.
pub const DELIVERIES_PER_CORE_MAX: usize = 4;

/// Time without a request after which the receiver is assumed to have abandoned a segment transfer.
pub const SEGMENT_TRANSFER_PAUSE_MAX: Duration = Duration::from_secs(15);
/// Idle time after which a segment transfer's files are closed. The log is not compacted until then, so that the
/// receiver can replicate the entries after the segment transfer.
pub const SEGMENT_TRANSFER_IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// Delay before a declined segment transfer is offered again, so that the log can be compacted. The receiver's drive
/// may be full.
pub const SEGMENT_TRANSFER_DECLINED_PAUSE: Duration = Duration::from_secs(60);

/// Size of a segment transfer's manifest: its files and the partition's producers.
pub const SEGMENT_TRANSFER_CONTENTS_MAX_BYTES: u64 = 128 * 1024 * 1024;

/// Size of the pieces in which a segment transfer's files are fetched.
pub const PIECE_BYTES: u32 = 256 * 1024;
/// Pieces that a download from a near node requests concurrently.
pub const PIECES_AT_ONCE_MIN: usize = 4;
/// Those of all downloads of a core from distant nodes.
pub const PIECES_AT_ONCE_MAX: usize = 32;
/// Timeout for one piece.
pub const PIECE_ANSWER_TIME_MAX: Duration = Duration::from_secs(60);
/// Attempts per piece.
pub const PIECE_TRIES_MAX: u32 = 20;
pub const SEGMENT_TRANSFER_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Appends that a throttled follower holds back per group. The leader resends any excess.
pub const HELD_APPENDS_MAX_BYTES: usize = 4 * 1024 * 1024;

/// How long a received segment transfer waits for its group to have a leader.
pub const LEADER_AWAITED_TIME_MAX: Duration = Duration::from_secs(60);

/// Read size for a follower that needs entries older than those in memory.
pub const FOLLOWER_READ_BYTES: usize = 1024 * 1024;

/// Raft messages buffered for groups that this node is about to create.
pub const EARLY_MESSAGES_MAX: usize = 20_000;
/// Larger early appends are dropped. The leader resends them.
pub const EARLY_MESSAGE_MAX_BYTES: usize = 4 * 1024;

/// How often Raft's clock ticks.
pub const RAFT_TICK_INTERVAL: Duration = Duration::from_millis(100);

/// Time after which a connection with a pending request is checked for a hang-up. A half-closed connection also counts
/// as gone.
pub const HANG_UP_NOTICED_AFTER: Duration = Duration::from_secs(5);

/// Coordinator deadlines, such as session expiry, may fire this much late, so that they are handled in batches.
pub const DEADLINE_INTERVAL_MIN: Duration = Duration::from_millis(5);

/// The spaces of a cluster.
pub const SPACES_MAX: usize = 2_000;
/// The labels, the defaults and the bounds of one space, each.
pub const SPACE_ENTRIES_MAX: usize = 64;
/// A space's owner and contact, and each key and value of its labels, defaults and bounds.
pub const SPACE_TEXT_MAX_BYTES: usize = 256;
/// Interval between measurements of the spaces that have a budget of bytes.
pub const SPACE_MEASURE_INTERVAL: Duration = Duration::from_secs(2);

/// The tables of a cluster, with the dropped ones whose files still exist.
pub const TABLES_MAX: usize = 1_000;

/// Interval between checks for idle connections and fetch sessions.
pub const HOUSEKEEPING_INTERVAL: Duration = Duration::from_millis(500);

/// Share-partitions that one core keeps in memory.
pub const SHARE_PARTITIONS_PER_CORE_MAX: usize = 100_000;

/// A recovery's wait for the reports of nodes that run. It ends well within the command line's default timeout.
pub const RECOVERY_REPORT_TIME_MAX: Duration = Duration::from_secs(3);
/// In a recovery, a node that is not up counts as lost unless it answers within this time.
pub const RECOVERY_PROBE_TIME_MAX: Duration = Duration::from_secs(1);

/// Memory per core for in-flight dead letters.
pub const DEAD_LETTERS_MEMORY_BYTES: usize = 32 * 1024 * 1024;
/// Read size for records that are copied to a dead-letter queue.
pub const DEAD_LETTERS_READ_BYTES: usize = 1024 * 1024;

/// Decompressed size of a batch whose records are copied to a dead-letter queue. Each write decompresses it again.
pub const DEAD_LETTERS_DECOMPRESSED_MAX_BYTES: usize = 16 * 1024 * 1024;

/// Interval between the attempts to write to a dead-letter queue.
pub const DEAD_LETTERS_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Partitions of one share session.
pub const SHARE_SESSION_PARTITIONS_MAX: usize = 20_000;

/// Records per ShareFetch response, even if the client requests more.
pub const SHARE_FETCH_RECORDS_MAX: i64 = 100_000;

/// The length of a client's regular expression. Its compilation takes up to a thousand times as much memory.
pub const PATTERN_LENGTH_MAX: usize = 4096;

/// Clients' regular expressions that one core has workers compile or match at once.
pub const PATTERNS_AT_ONCE_MAX: usize = 2;

/// The elements and the size of a request that a group's coordinator handles in one step. A member's record with more
/// would not fit a batch of the default size.
pub const MEMBER_REQUEST_ELEMENTS_MAX: usize = 100_000;
pub const MEMBER_REQUEST_SIZE_MAX_BYTES: usize = 16 << 20;

/// The topics that a member of a consumer or share group names. Its coordinator indexes them in one step.
pub const SUBSCRIBED_NAMES_MAX: usize = 10_000;

/// A group's id times the partitions of a request. Each partition's key and record repeat the id.
pub const REPEATED_GROUP_ID_MAX_BYTES: usize = 16 << 20;

/// The batches of acknowledgements or of delivery states for one share-partition in one request.
pub const SHARE_BATCHES_MAX: usize = 32_768;

/// Memory for one compiled regex from a client.
pub const PATTERN_SIZE_MAX_BYTES: usize = 1024 * 1024;

/// Producer ids that a node reserves from the controller at once, as in Kafka.
pub const PRODUCER_ID_BLOCK_SIZE: i64 = 1000;

/// Clients whose telemetry is kept (`ClientMetricsManager.CACHE_MAX_SIZE`).
pub const TELEMETRY_CLIENTS_MAX: usize = 16_384;

/// Series (a metric with its labels) kept per client.
pub const TELEMETRY_SERIES_PER_CLIENT_MAX: usize = 2_000;

/// Series kept across all clients.
pub const TELEMETRY_SERIES_MAX: usize = 50_000;

/// Data points processed per push.
pub const TELEMETRY_POINTS_MAX: usize = 2 * TELEMETRY_SERIES_PER_CLIENT_MAX;

/// Bytes of a metric's name and labels.
pub const TELEMETRY_SERIES_NAME_MAX_BYTES: usize = 1024;

/// Clients with an individual quota account.
pub const QUOTA_ACCOUNTS_MAX: usize = 50_000;
/// Addresses whose connection rate is tracked individually.
pub const QUOTA_ADDRESSES_MAX: usize = 50_000;

/// Connections over their rate quota that are held open for a delayed close.
pub const QUOTA_CONNECTIONS_HELD_MAX: usize = 1000;

/// Quotas that one request changes, and the length of a name in them.
pub const QUOTA_CHANGES_MAX: usize = 1000;
pub const QUOTA_NAME_MAX_BYTES: usize = 1024;

const _: () = {
    assert!(TELEMETRY_SERIES_PER_CLIENT_MAX < TELEMETRY_SERIES_MAX);
    assert!(IDLE_READ_BYTES <= READ_BUFFER_BYTES);
    assert!(PEER_SILENCE_MAX.as_millis() >= 3 * PEER_PULSE_INTERVAL.as_millis());
    assert!(DELETION_SPREAD_TIME_MAX.as_millis() + 2 * PEER_SILENCE_MAX.as_millis() < PEER_ANSWER_TIME_MAX.as_millis());
    assert!(VOTER_TIME_MAX.as_millis() < PEER_ANSWER_TIME_MAX.as_millis());
    assert!(ELECTION_TIME_MAX.as_millis() < PEER_ANSWER_TIME_MAX.as_millis());
    assert!(PEER_LANE_UNCONNECTED_MAX_BYTES < PEER_LANE_MAX_BYTES);
    assert!(BATCH_MAX_BYTES <= PEER_ENTRY_MAX_BYTES);
    assert!(PEER_QUESTION_MAX_BYTES <= LARGE_FRAME_BYTES);
    assert!(PEER_SNAPSHOT_OFFER_MAX_BYTES <= PEER_FRAME_EXTRA_BYTES);
    assert!(PIECES_AT_ONCE_MAX * PIECE_BYTES as usize <= PEER_REPLIES_MAX_BYTES / 2);
    assert!(READ_BUFFER_BYTES < LARGE_FRAME_BYTES);
    assert!(SEGMENT_TRANSFER_PAUSE_MAX.as_millis() < SEGMENT_TRANSFER_IDLE_TIME_MAX.as_millis());
    assert!(CONNECTION_REQUESTS_IN_FLIGHT_MAX < MESH_QUEUE_MESSAGES_MAX);
};
