//! The log lines about the cores and memory budgets that a node starts with.

use thalweg_host::Resources;
use thalweg_model::config::Config;

/// Logs the resources of the process and their division. Warns if the settings ask for more than there is.
pub fn report_resources(config: &Config) {
    let Resources { cpus, memory_bytes: memory } = config.machine.resources;
    tracing::info!(
        cpus = cpus.amount,
        cpus_set_by = cpus.set_by,
        available_mib = memory.amount >> 20,
        available_set_by = memory.set_by,
        cores = config.cores,
        memory_mib = config.memory_bytes >> 20,
        state_memory_mib = config.state_memory_bytes >> 20,
        read_cache_mib = config.read_cache_bytes >> 20,
        "cores and memory budgets"
    );
    let budgets = config.budgets_bytes();
    if budgets > memory.amount {
        tracing::warn!(
            budgets_mib = budgets >> 20,
            available_mib = memory.amount >> 20,
            "the memory budgets exceed the available memory, so the kernel may kill the broker under load: lower \
             thalweg.memory.bytes, thalweg.state.memory.bytes or thalweg.read.cache.bytes"
        );
    }
}
