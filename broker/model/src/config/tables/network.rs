//! Listeners, connections and requests.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast};
use crate::config::schema::DefaultValue::{Differs, Is, Unset};
use crate::config::schema::Use::{NoEffect, Refused, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "listeners": List = Differs { ours: Some("PLAINTEXT://127.0.0.1:9092"), kafka: Some("PLAINTEXT://:9092"), why: reasons::WHY_LOOPBACK }, Any, High, ReadOnly, Used;
        "Comma-separated client listeners, as `NAME://host:port`. An empty host or `0.0.0.0` binds all IPv4 \
         addresses. Port 0 picks a free port."
    "advertised.listeners": List = Unset, Any, High, ReadOnly, Used;
        "Addresses advertised to clients, if they differ from `listeners`. If unset, a listener bound to all \
         addresses advertises the host name."
    "listener.security.protocol.map": String = Is("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"), Any, Low, ReadOnly, Used;
        "Map from listener names to security protocols."
    "early.start.listeners": List = Unset, Any, High, ReadOnly, NoEffect(reasons::LISTENERS);
        "Listeners that Kafka opens before it is ready."
    "socket.listen.backlog.size": Int = Differs { ours: Some("65535"), kafka: Some("50"), why: "thousands of clients connect at once when a node takes its leaderships back" }, AtLeast(1), Medium, ReadOnly, Used;
        "Connections that the kernel holds for a listener until they are accepted; the kernel's `net.core.somaxconn` caps it."
    "socket.receive.buffer.bytes": Int = Is("102400"), Any, High, ReadOnly, NoEffect(reasons::NOT_YET);
        "SO_RCVBUF of client connections; -1 uses the kernel's default."
    "socket.send.buffer.bytes": Int = Is("102400"), Any, High, ReadOnly, NoEffect(reasons::NOT_YET);
        "SO_SNDBUF of client connections; -1 uses the kernel's default."
    "socket.request.max.bytes": Int = Is("104857600"), AtLeast(1), High, ReadOnly, Used;
        "Largest request accepted. A connection that announces a larger one is closed."
    "socket.connection.setup.timeout.ms": Long = Is("10000"), Any, Medium, ReadOnly, NoEffect(reasons::REPLICA);
        "Kafka's timeout for connecting to another broker."
    "socket.connection.setup.timeout.max.ms": Long = Is("30000"), Any, Medium, ReadOnly, NoEffect(reasons::REPLICA);
        "Upper bound of Kafka's connection timeout after repeated failures."
    "connections.max.idle.ms": Long = Is("600000"), Any, Medium, ReadOnly, Used;
        "Idle time after which a connection is closed; -1 disables the timeout."
    "max.connections": Int = Is("2147483647"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum number of client connections across all listeners, capped at their share of open files. Further \
         connections are closed."
    "max.connections.per.ip": Int = Is("2147483647"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum number of connections from one address. Further connections are closed."
    "max.connections.per.ip.overrides": String = Is(""), Any, Medium, ClusterWide, Used;
        "Comma-separated `address:count` pairs that override `max.connections.per.ip`."
    "max.connection.creation.rate": Int = Is("2147483647"), AtLeast(0), Medium, ClusterWide, Used;
        "Maximum number of new connections per second. Further connections are delayed."
    "queued.max.requests": Int = Is("500"), AtLeast(1), High, ReadOnly, NoEffect(reasons::NOT_YET);
        "Number of queued requests at which Kafka stops reading from connections."
    "queued.max.request.bytes": Long = Is("-1"), Any, Medium, ReadOnly, Used;
        "Bytes of in-flight requests at which the broker stops reading from connections. With -1, only \
         `thalweg.memory.bytes` limits them."
    "max.request.partition.size.limit": Int = Is("2000"), AtLeast(1), Medium, ReadOnly, Used;
        "Maximum number of partitions in one DescribeTopicPartitions response."
    "request.timeout.ms": Int = Is("30000"), Any, High, ReadOnly, NoEffect(reasons::NOT_YET);
        "How long a Kafka broker waits for the response to a request of its own."
    "num.network.threads": Int = Is("3"), AtLeast(1), High, ClusterWide, NoEffect(reasons::THREADS);
        "Threads that read requests and write responses in Kafka."
    "num.io.threads": Int = Is("8"), AtLeast(1), High, ClusterWide, NoEffect(reasons::THREADS);
        "Threads that handle requests in Kafka."
    "background.threads": Int = Is("10"), AtLeast(1), High, ClusterWide, NoEffect(reasons::THREADS);
        "Threads for background work in Kafka."
    "connection.failed.authentication.delay.ms": Int = Is("100"), AtLeast(0), Low, ReadOnly, Used;
        "Delay before a connection is closed after failed authentication."
    "connections.max.reauth.ms": Long = Is("0"), Any, Medium, ReadOnly, Used;
        "Time after which a SASL client must re-authenticate on its connection; 0 disables the limit."
    "security.providers": String = Unset, Any, Low, ReadOnly, NoEffect(reasons::JVM);
        "Java security providers. A fresh node refuses any."
    "principal.builder.class": Class = Is("org.apache.kafka.common.security.authenticator.DefaultKafkaPrincipalBuilder"), Any, Medium, PerBroker, NoEffect(reasons::PLUGIN);
        "Class that derives a connection's principal. Thalweg takes the principal from SASL or the client \
         certificate, and otherwise uses `User:ANONYMOUS`. A fresh node refuses any class but the default."
    "authorizer.class.name": String = Is(""), Any, Low, ReadOnly, Used;
        "`org.apache.kafka.metadata.authorizer.StandardAuthorizer`, the only supported class, enables ACLs. If \
         empty, all operations are allowed. Use the same value on all nodes."
    "create.topic.policy.class.name": Class = Unset, Any, Low, ReadOnly, Refused(reasons::POLICY);
        "Class that may refuse to create a topic."
    "alter.config.policy.class.name": Class = Unset, Any, Low, ReadOnly, Refused(reasons::POLICY);
        "Class that may refuse to alter a configuration."
    "config.providers": List = Is(""), Any, Low, ClusterWide, Refused(reasons::PROVIDERS);
        "Providers that replace `${provider:key}` in values."
};
