//! One table of the limits that no configuration key names, and their relations.
//!
//! Everything that grows because of something on the wire stops at a number in this file or at a configured one.

use std::time::Duration;

/// Requests of one connection that may be under way at once; beyond it the socket is not read.
pub const CONNECTION_REQUESTS_IN_FLIGHT_MAX: usize = 64;

/// Messages that fit a queue of the mesh before its sender keeps them in its own outbox.
pub const MESH_QUEUE_MESSAGES_MAX: usize = 1024;

/// Length of a topic name, as Kafka's `Topic.MAX_NAME_LENGTH`.
pub const TOPIC_NAME_LENGTH_MAX: usize = 249;

/// Partitions that one CreateTopics or CreatePartitions request may ask for in all.
pub const PARTITIONS_PER_REQUEST_MAX: usize = 20_000;

/// Settings that one answer describes, beyond which no further resource is.
pub const SETTINGS_PER_ANSWER_MAX: usize = 500_000;

/// Smallest request worth reading: api key, version and correlation id.
pub const REQUEST_SIZE_MIN_BYTES: usize = 8;

/// Room for the first bytes of a frame: what each idle connection holds.
pub const IDLE_READ_BYTES: usize = 4 * 1024;

/// A frame takes memory from the budget once this much of it has arrived.
pub const READ_BUFFER_BYTES: usize = 64 * 1024;

/// What an element of a larger request takes in memory once that is decoded: a struct with a name.
pub const ELEMENT_SIZE_BYTES: usize = 128;

/// Room that a frame gets when its length is known: a producer's usual request. It is not touched before it is filled.
pub const FRAME_ROOM_BYTES: usize = 128 * 1024;

/// How much of a frame is received at a time. Beyond [`LARGE_FRAME_BYTES`] memory follows the bytes that arrived, not the length claimed.
pub const FRAME_GROWTH_MAX_BYTES: usize = 256 * 1024;

/// Frames above this take their memory from a budget of their own. Producers send at most 1 MiB unless told otherwise.
pub const LARGE_FRAME_BYTES: usize = 2 * 1024 * 1024;

/// How long a client of a SASL listener may take to say who it is.
pub const AUTHENTICATION_TIME_MAX: Duration = Duration::from_secs(30);

/// Length of a user's name, and of a salt, in a credential.
pub const CREDENTIAL_TEXT_MAX_BYTES: usize = 1024;

/// Delegation tokens of a cluster and of one user, those who may renew one, and the bytes of their names.
pub const DELEGATION_TOKENS_MAX: usize = 100_000;
pub const DELEGATION_TOKENS_PER_USER_MAX: usize = 10_000;
pub const TOKEN_RENEWERS_MAX: usize = 100;
pub const TOKEN_NAMES_MAX_BYTES: usize = 8 * 1024;

/// Bytes on each core of requests that came in part, of clients that have yet to say by SASL who they are.
pub const STRANGERS_MEMORY_BYTES: usize = 4 << 20;

/// What a client may send before its TLS handshake is done: certificates are some KiB each. And handshakes of one core that are computed at
/// the same time, each on a thread of its own; others wait for their turn.
pub const TLS_HANDSHAKE_MAX_BYTES: usize = 128 * 1024;
pub const TLS_HANDSHAKES_AT_ONCE_MAX: usize = 2;

/// Produce requests from this size on are compressed on another thread, where their topic names another codec.
pub const RECOMPRESSION_APART_MIN_BYTES: usize = 4 * 1024;
/// Such requests of one core at the same time, and the results that each may hold.
pub const RECOMPRESSIONS_AT_ONCE_MAX: usize = 2;
pub const RECOMPRESSED_MAX_BYTES: usize = 8 * 1024 * 1024;

/// How often it is looked whether certificates were replaced.
pub const TLS_LOOK_INTERVAL: Duration = Duration::from_secs(5);

/// How often it is looked whether the keys of a provider of tokens are to be fetched.
pub const PROVIDER_KEYS_LOOK_INTERVAL: Duration = Duration::from_secs(1);

/// How long a handler waits for every core to have carried out a change of the cluster's metadata.
pub const METADATA_SETTLE_TIME_MAX: Duration = Duration::from_secs(30);

/// How often it is tried again to get the directories of removed replicas out of the way of new ones.
pub const REMOVAL_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// After which a coordinator whose partition could not be read may be loaded again.
pub const SHARD_RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// How long a change of the cluster's metadata looks for the controller's leader, and how often.
pub const CONTROLLER_SEARCH_TIME_MAX: Duration = Duration::from_secs(15);
pub const CONTROLLER_SEARCH_INTERVAL: Duration = Duration::from_millis(50);

/// How often a node tells the others that it lives, and the silence after which they take it for dead. What it led has to serve again
/// within a second. One that hears nothing while the others do achieves nothing: they refuse it their votes.
pub const PEER_PULSE_INTERVAL: Duration = Duration::from_millis(100);
pub const PEER_SILENCE_MAX: Duration = Duration::from_millis(500);

/// How long reaching another node may take: its name, its connection, both introductions.
pub const PEER_CONNECT_TIME_MAX: Duration = Duration::from_secs(1);

/// How long somebody who calls may take to introduce himself, and how many may be at that at once.
pub const PEER_HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(3);
pub const PEER_HANDSHAKES_MAX: usize = 256;

/// Lanes of one core to others, lanes of others to one core, and connections to it that are there for a request only.
pub const PEER_LANES_MAX: usize = 8192;
pub const PEER_CALLERS_MAX: usize = 8192;
pub const PEER_STRANGERS_MAX: usize = 64;

/// How long a frame of another node may take once it began, and how long a connection may be silent.
pub const PEER_FRAME_TIME_MAX: Duration = Duration::from_secs(30);
pub const PEER_IDLE_TIME_MAX: Duration = Duration::from_secs(600);
pub const PEER_QUESTION_IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// How long another node may take nothing of what it is sent.
pub const PEER_WRITE_TIME_MAX: Duration = Duration::from_secs(10);

/// Requests to one core of another node that wait for an answer, and requests of one connection that are being answered.
pub const PEER_QUESTIONS_MAX: usize = 4096;
pub const PEER_ANSWERING_MAX: usize = 4096;

/// A request of somebody who has no lane, an answer, and all answers that a connection does not take.
pub const PEER_QUESTION_MAX_BYTES: usize = 1024 * 1024;
pub const PEER_ANSWER_MAX_BYTES: usize = 32 * 1024 * 1024;
pub const PEER_REPLIES_MAX_BYTES: usize = 64 * 1024 * 1024;

/// Memory of one core for large frames that are being received.
pub const PEER_RECEIVE_MEMORY_BYTES: usize = 64 * 1024 * 1024;

/// Bytes that wait to be sent to one core of another node, while it is connected and while it is not.
pub const PEER_LANE_MAX_BYTES: usize = 128 * 1024 * 1024;
pub const PEER_LANE_UNCONNECTED_MAX_BYTES: usize = 1024 * 1024;

/// What a frame between nodes may have besides one entry of the largest size.
pub const PEER_FRAME_EXTRA_BYTES: usize = 16 * 1024 * 1024;

/// Entries in one message between nodes.
pub const PEER_MESSAGE_ENTRIES_MAX: usize = 100_000;

/// Bytes of an offer of a snapshot.
pub const PEER_SNAPSHOT_OFFER_MAX_BYTES: usize = 16 * 1024 * 1024;

/// How long another node gets to answer a question.
pub const PEER_ANSWER_TIME_MAX: Duration = Duration::from_secs(5);

/// How long what leaders have to tell is gathered, and how much of it goes into one message.
pub const LEADER_NEWS_INTERVAL: Duration = Duration::from_millis(5);
pub const LEADER_NOTICES_MAX: usize = 2_000;

/// How long the creation of topics waits until their leaders are known here.
pub const LEADERS_KNOWN_TIME_MAX: Duration = Duration::from_secs(3);
pub const LEADERS_KNOWN_INTERVAL: Duration = Duration::from_millis(5);

/// How long a replica that was asked to lead gets to be elected, and how many may be at that at once of one core by itself.
pub const ELECTION_TIME_MAX: Duration = Duration::from_secs(2);
pub const ELECTIONS_AT_ONCE_MAX: usize = 32;

/// How often a node that is to lead nothing looks whether others can take over what they could not before.
pub const RELIEF_INTERVAL: Duration = Duration::from_millis(500);

/// How often the balancer goes on while something is moving, how long it leaves alone what it moved, how many leaders it has moved
/// at once, and how much of a plan it shows.
pub const BALANCE_STEP_INTERVAL: Duration = Duration::from_millis(500);
pub const BALANCE_REST_TIME: Duration = Duration::from_secs(600);
pub const BALANCE_LEADERS_AT_ONCE_MAX: usize = 20;
pub const BALANCE_PLANNED_MAX: usize = 1_000;

/// Access rules that one request makes or deletes, as in Kafka, and that one entry of the controller's log does; and the longest name
/// in one.
pub const ACLS_PER_REQUEST_MAX: usize = 10_000;
pub const ACLS_PER_COMMAND_MAX: usize = 100;
pub const ACL_TEXT_LENGTH_MAX: usize = 1024;

/// Access rules, credentials and entities with quotas of a cluster: every node has all of them in memory.
pub const ACLS_MAX: usize = 100_000;
pub const CREDENTIALS_MAX: usize = 100_000;
pub const QUOTA_ENTITIES_MAX: usize = 50_000;

/// How long a node gets to read what it lacks of the controller's log before it votes.
pub const VOTER_TIME_MAX: Duration = Duration::from_secs(4);

/// How long ElectLeaders tries, how often, and how many partitions it asks a leader about at once.
pub const ELECTIONS_TIME_MAX: Duration = Duration::from_secs(5);
pub const ELECTIONS_SETTLE_INTERVAL: Duration = Duration::from_millis(20);
pub const ELECTIONS_PER_QUESTION_MAX: usize = 1_000;

/// How often a group is looked at whose members are not what they should be: soon while something moves, rarely while it waits
/// for others. And how much the controller is told of it at once.
pub const MEMBER_LOOK_INTERVAL_MIN: Duration = Duration::from_millis(20);
pub const MEMBER_LOOK_INTERVAL_MAX: Duration = Duration::from_millis(500);
pub const MEMBER_COMMANDS_MAX: usize = 500;

/// How long a follower gets to answer to a snapshot before it is offered again.
pub const SNAPSHOT_ANSWER_TIME_MAX: Duration = Duration::from_secs(3);

/// Shipments of segments that one core has packed, and those that it takes in at once.
pub const SHIPMENTS_PER_CORE_MAX: usize = 16;
pub const DELIVERIES_PER_CORE_MAX: usize = 4;

/// How long a shipment may go unasked for before its node is thought to have given up, and before its files are closed. As long as
/// it is there, its log is not compacted: whoever took it in has this time to read on behind it.
pub const SHIPMENT_PAUSE_MAX: Duration = Duration::from_secs(15);
pub const SHIPMENT_IDLE_TIME_MAX: Duration = Duration::from_secs(30);

/// For how long segments that were offered in vain are not offered again, so that their log is compacted: whoever needs them may have a full
/// disk.
pub const SHIPMENT_DECLINED_PAUSE: Duration = Duration::from_secs(300);

/// What a shipment may say of itself: its files, and the producers of the partition.
pub const SHIPMENT_CONTENTS_MAX_BYTES: u64 = 128 * 1024 * 1024;

/// Pieces of a shipment's files: how large, how many are asked for at once, how long each may take, and how often it is tried.
pub const PIECE_BYTES: u32 = 256 * 1024;
pub const PIECES_AT_ONCE_MAX: usize = 4;
pub const PIECE_ANSWER_TIME_MAX: Duration = Duration::from_secs(60);
pub const PIECE_TRIES_MAX: u32 = 20;
pub const SHIPMENT_RETRY_INTERVAL: Duration = Duration::from_millis(250);

/// Appends of one group that a throttled follower keeps back. What does not fit is sent again.
pub const HELD_APPENDS_MAX_BYTES: usize = 4 * 1024 * 1024;

/// How long segments that are here wait for a leader.
pub const LEADER_AWAITED_TIME_MAX: Duration = Duration::from_secs(60);

/// How much is read at a time for a follower that is behind what is in memory.
pub const FOLLOWER_READ_BYTES: usize = 1024 * 1024;

/// Raft messages of other nodes that are kept for groups which this node is about to create.
pub const EARLY_MESSAGES_MAX: usize = 20_000;
/// Larger appends are not kept: they are sent again.
pub const EARLY_MESSAGE_MAX_BYTES: usize = 4 * 1024;

/// How often Raft's clock ticks.
pub const RAFT_TICK_INTERVAL: Duration = Duration::from_millis(100);

/// After which it is looked whether a client is still there that waits for its answer. One that has only closed its side, and reads on, is
/// taken for gone, too.
pub const HANG_UP_NOTICED_AFTER: Duration = Duration::from_secs(5);

/// What coordinators have to do at a time, as to end a session, may come so much later, so that it is done in groups.
pub const DEADLINE_INTERVAL_MIN: Duration = Duration::from_millis(5);

/// How often idle connections and fetch sessions are looked at.
pub const HOUSEKEEPING_INTERVAL: Duration = Duration::from_millis(500);

/// Bytes that a Fetch may carry beyond its own limits in total: Kafka's `fetch.max.bytes` of a broker.
pub const FETCH_SIZE_MAX_BYTES: i32 = 55 * 1024 * 1024;

/// Share-partitions that one core keeps in memory.
pub const SHARE_PARTITIONS_PER_CORE_MAX: usize = 100_000;

/// Bytes that one core holds of dead letters on their way to their queues, and what is read at a time of the records to copy.
pub const DEAD_LETTERS_MEMORY_BYTES: usize = 32 * 1024 * 1024;
pub const DEAD_LETTERS_READ_BYTES: usize = 1024 * 1024;

/// How large a batch may be once decompressed whose records are copied to a dead-letter queue: it is decompressed for each write there.
pub const DEAD_LETTERS_DECOMPRESSED_MAX_BYTES: usize = 16 * 1024 * 1024;

/// How long a dead-letter queue that takes nothing is tried, and how often: Kafka gives up after five attempts within 30 s.
pub const DEAD_LETTERS_TIME_MAX: Duration = Duration::from_secs(30);
pub const DEAD_LETTERS_RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// Partitions of one share session.
pub const SHARE_SESSION_PARTITIONS_MAX: usize = 20_000;

/// Records that one ShareFetch is given at most, whatever it asks for.
pub const SHARE_FETCH_RECORDS_MAX: i64 = 100_000;

/// Memory that a pattern of a client may take once compiled.
pub const PATTERN_SIZE_MAX_BYTES: usize = 1024 * 1024;

/// Producer ids that a node takes from the controller at a time, as Kafka's blocks.
pub const PRODUCER_ID_BLOCK_SIZE: i64 = 1000;

/// Clients whose telemetry is kept (`ClientMetricsManager.CACHE_MAX_SIZE`).
pub const TELEMETRY_CLIENTS_MAX: usize = 16_384;

/// Metrics of one client that are kept, each with its labels.
pub const TELEMETRY_SERIES_PER_CLIENT_MAX: usize = 2_000;

/// The same of all clients together.
pub const TELEMETRY_SERIES_MAX: usize = 50_000;

/// Points of one push that are looked at.
pub const TELEMETRY_POINTS_MAX: usize = 2 * TELEMETRY_SERIES_PER_CLIENT_MAX;

/// Bytes of a metric's name and labels.
pub const TELEMETRY_SERIES_NAME_MAX_BYTES: usize = 1024;

/// Clients whose use of quotas is counted each by himself, and addresses whose connections are.
pub const QUOTA_ACCOUNTS_MAX: usize = 50_000;
pub const QUOTA_ADDRESSES_MAX: usize = 50_000;

/// Connections that came too fast, and are held until they are closed.
pub const QUOTA_CONNECTIONS_HELD_MAX: usize = 1000;

/// Quotas that one request changes, and the length of a name in them.
pub const QUOTA_CHANGES_MAX: usize = 1000;
pub const QUOTA_NAME_MAX_BYTES: usize = 1024;

const _: () = {
    assert!(TELEMETRY_SERIES_PER_CLIENT_MAX < TELEMETRY_SERIES_MAX);
    assert!(IDLE_READ_BYTES <= READ_BUFFER_BYTES);
    assert!(PEER_SILENCE_MAX.as_millis() >= 3 * PEER_PULSE_INTERVAL.as_millis());
    assert!(VOTER_TIME_MAX.as_millis() < PEER_ANSWER_TIME_MAX.as_millis());
    assert!(ELECTION_TIME_MAX.as_millis() < PEER_ANSWER_TIME_MAX.as_millis());
    assert!(PEER_LANE_UNCONNECTED_MAX_BYTES < PEER_LANE_MAX_BYTES);
    assert!(PEER_QUESTION_MAX_BYTES <= LARGE_FRAME_BYTES);
    assert!(PEER_SNAPSHOT_OFFER_MAX_BYTES <= PEER_FRAME_EXTRA_BYTES);
    assert!(READ_BUFFER_BYTES < LARGE_FRAME_BYTES);
    assert!(SHIPMENT_PAUSE_MAX.as_millis() < SHIPMENT_IDLE_TIME_MAX.as_millis());
    assert!(CONNECTION_REQUESTS_IN_FLIGHT_MAX < MESH_QUEUE_MESSAGES_MAX);
};
