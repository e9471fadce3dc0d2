//! Compares a flow's figures with the limits of the host and its device.

use super::names::asks_for_durability;
use crate::probe::{Limits, Micros};
use crate::result::{Flow, Role, RunResult, Step};

/// The lowest possible latency of a flow: a round trip, plus a durable write if the flow writes records.
pub(super) fn floor<'a>(limits: &'a Limits, result: &RunResult, role: Role) -> &'a Micros {
    if role == Role::CatchUp || !asks_for_durability(result) { &limits.round_trip } else { &limits.floor }
}

/// The comparison as one sentence. It omits the latency if the flow has none.
pub(super) fn sentence(limits: &Limits, result: &RunResult, step: &Step, flow: &Flow) -> String {
    let volatile = flow.role == Role::CatchUp || !asks_for_durability(result);
    let us = flow.first_latency().filter(|(_, latency)| latency.count > 0).map(|(_, latency)| latency.us);
    let latency = us.map(|us| match volatile {
        true => format!("p50 {}, p99 {}", limits.volatile_p50(us.p50), limits.volatile_p99(us.p99)),
        false => format!("p50 {}, p99 {}", limits.durable_p50(us.p50), limits.durable_p99(us.p99)),
    });
    let bytes_s = flow.mb_s(step) * 1e6;
    let bandwidth = match flow.role {
        Role::Produce => Some(format!("bandwidth {}", limits.written(bytes_s))),
        Role::Tail => None,
        Role::CatchUp => Some(format!("bandwidth {}", limits.read(bytes_s))),
    };
    [latency, bandwidth].into_iter().flatten().collect::<Vec<_>>().join(", ")
}
