//! A core's state for its clients.

use std::cell::{Cell, RefCell};
use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;
use std::task::Waker;

use slab::Slab;
use thalweg_model::CoreId;

use super::Shared;
use crate::clients::Connections;
use crate::clients::fetch::session::FetchSessions;
use crate::clients::fetch::watch::Watch;
use crate::clients::share_sessions::ShareSessions;
use crate::quota::Quotas;
use crate::usage::Tallies;

/// Connections, and the state that outlives a request.
pub(crate) struct Clients {
    pub(crate) connections: Connections,
    pub(crate) quotas: Quotas,
    pub(crate) tallies: Tallies,
    pub(crate) fetch_sessions: RefCell<FetchSessions>,
    /// The sessions of the members that hash to this core.
    pub(crate) share_sessions: RefCell<ShareSessions>,
    /// Fetches that wait here, so that their cores or a shutdown can cancel them.
    pub(crate) watches: RefCell<HashMap<(CoreId, u64), Rc<Watch>>>,
    /// The tasks of fetches whose wait only a shutdown ends early.
    pub(crate) sleepers: RefCell<Slab<Waker>>,
    pub(crate) next_watch: Cell<u64>,
}

impl Clients {
    pub(super) fn new(core: CoreId, shared: &Shared) -> Self {
        let Shared { state_memory, fetch_slots, share_slots, .. } = shared;
        Self {
            connections: Connections::default(),
            quotas: Quotas::default(),
            tallies: Tallies::new(Arc::clone(&shared.usage)),
            fetch_sessions: RefCell::new(FetchSessions::new(
                core,
                shared.cores,
                fetch_slots.clone(),
                Arc::clone(state_memory),
            )),
            share_sessions: RefCell::new(ShareSessions::new(share_slots.clone(), Arc::clone(state_memory))),
            watches: RefCell::default(),
            sleepers: RefCell::default(),
            next_watch: Cell::new(0),
        }
    }
}
