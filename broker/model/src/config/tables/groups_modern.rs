//! Consumer groups of KIP-848 and streams groups of KIP-1071.

use super::reasons;
use crate::config::schema::Check::{Any, AtLeast, OneOfAnyCase};
use crate::config::schema::DefaultValue::{Is, Unset};
use crate::config::schema::Use::{NoEffect, Used};
use crate::config::schema::{ConfigKey, keys};

pub(super) const KEYS: &[ConfigKey] = keys! {
    "group.consumer.assignment.interval.ms": Int = Is("1000"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum time between two target assignments of a consumer group."
    "group.consumer.assignors": List = Is("uniform,range"), Any, Medium, ReadOnly, Used;
        "Assignors that a consumer group may use. The first is the default."
    "group.consumer.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ReadOnly, Used;
        "Heartbeat interval given to members."
    "group.consumer.max.assignment.interval.ms": Int = Is("15000"), AtLeast(0), Medium, ReadOnly, Used;
        "Upper bound of the group setting `consumer.assignment.interval.ms`."
    "group.consumer.max.heartbeat.interval.ms": Int = Is("15000"), AtLeast(1), Medium, ReadOnly, Used;
        "Upper bound of the group setting `consumer.heartbeat.interval.ms`."
    "group.consumer.max.session.timeout.ms": Int = Is("60000"), AtLeast(1), Medium, ReadOnly, Used;
        "Upper bound of the group setting `consumer.session.timeout.ms`."
    "group.consumer.max.size": Int = Is("2147483647"), AtLeast(1), Medium, ReadOnly, Used;
        "Maximum number of members per consumer group."
    "group.consumer.migration.policy": String = Is("bidirectional"), OneOfAnyCase(&["DISABLED", "DOWNGRADE", "UPGRADE", "BIDIRECTIONAL"]), Medium, ReadOnly, Used;
        "Directions in which a group may convert between the classic and the consumer protocol."
    "group.consumer.min.assignment.interval.ms": Int = Is("0"), AtLeast(0), Medium, ReadOnly, Used;
        "Lower bound of the group setting `consumer.assignment.interval.ms`."
    "group.consumer.min.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ReadOnly, Used;
        "Lower bound of the group setting `consumer.heartbeat.interval.ms`."
    "group.consumer.min.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ReadOnly, Used;
        "Lower bound of the group setting `consumer.session.timeout.ms`."
    "group.consumer.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ReadOnly, Used;
        "Time without a heartbeat after which a member is removed from its group."
    "group.streams.assignment.interval.ms": Int = Is("1000"), AtLeast(0), Medium, ClusterWide, Used;
        "Minimum time between two target assignments of a streams group."
    "group.streams.assignors": List = Is("sticky"), Any, Medium, ReadOnly, Used;
        "Assignors that a streams group may use. The first is the default."
    "group.streams.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ReadOnly, Used;
        "Heartbeat interval given to members."
    "group.streams.initial.rebalance.delay.ms": Int = Is("3000"), AtLeast(0), Medium, ReadOnly, Used;
        "How long a new streams group waits for more members."
    "group.streams.max.assignment.interval.ms": Int = Is("15000"), AtLeast(0), Medium, ReadOnly, Used;
        "Upper bound of the group setting `streams.assignment.interval.ms`."
    "group.streams.max.heartbeat.interval.ms": Int = Is("15000"), AtLeast(1), Medium, ReadOnly, Used;
        "Upper bound of the group setting `streams.heartbeat.interval.ms`."
    "group.streams.max.session.timeout.ms": Int = Is("60000"), AtLeast(1), Medium, ReadOnly, Used;
        "Upper bound of the group setting `streams.session.timeout.ms`."
    "group.streams.max.size": Int = Is("2147483647"), AtLeast(1), Medium, ReadOnly, Used;
        "Maximum number of members per streams group."
    "group.streams.max.standby.replicas": Int = Is("2"), AtLeast(0), Medium, ReadOnly, Used;
        "Upper bound of the group setting `streams.num.standby.replicas`."
    "group.streams.min.assignment.interval.ms": Int = Is("0"), AtLeast(0), Medium, ReadOnly, Used;
        "Lower bound of the group setting `streams.assignment.interval.ms`."
    "group.streams.min.heartbeat.interval.ms": Int = Is("5000"), AtLeast(1), Medium, ReadOnly, Used;
        "Lower bound of the group setting `streams.heartbeat.interval.ms`."
    "group.streams.min.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ReadOnly, Used;
        "Lower bound of the group setting `streams.session.timeout.ms`."
    "group.streams.num.standby.replicas": Int = Is("0"), AtLeast(0), Medium, ReadOnly, Used;
        "Standby tasks per task."
    "group.streams.rack.aware.assignment.tags": List = Is(""), Any, Low, ReadOnly, Used;
        "Client tags over which a task and its standbys are spread. Default of the group setting `streams.rack.aware.assignment.tags`."
    "group.streams.session.timeout.ms": Int = Is("45000"), AtLeast(1), Medium, ReadOnly, Used;
        "Time without a heartbeat after which a member is removed from its group."
    "group.streams.topology.description.plugin.class": Class = Unset, Any, Medium, ReadOnly, NoEffect(reasons::TOPOLOGY);
        "Class that keeps the topologies of streams groups."
};
