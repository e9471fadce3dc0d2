//! The end of a cluster's cuts. After it the newest ones expire too, so it needs the word of every node.

use std::fmt;

use futures::future::join_all;
use thalweg_service::cluster::Cluster as _;

use crate::node::Shared;
use crate::{Error, Site};

pub(super) enum Ending {
    NotDue,
    Opposed(Objection),
    Agreed,
}

pub(super) enum Objection {
    WantsCuts { node: i32 },
    Silent { node: i32 },
}

impl Ending {
    /// The metadata cannot tell alone: it has no note of the cuts from before an upgrade.
    pub(super) async fn of_cuts<S: Site>(shared: &Shared<S>) -> Self {
        let image = shared.site.image();
        let are_on = shared.site.settings().remote.cut_interval.is_some() || image.remote.cut_interval_ms().is_some();
        if are_on {
            return Self::NotDue;
        }
        Objection::find(shared).await.map_or(Self::Agreed, Self::Opposed)
    }
}

impl Objection {
    pub(super) async fn find<S: Site>(shared: &Shared<S>) -> Option<Self> {
        let up = shared.site.members().await.up;
        let answers = join_all(up.into_iter().map(|node| shared.status_of(node, None))).await;
        let statuses: Vec<_> = answers.into_iter().flatten().collect();
        if let Some(status) = statuses.iter().find(|status| status.wants_cuts) {
            return Some(Self::WantsCuts { node: status.node });
        }

        let is_silent = |node: &i32| statuses.iter().all(|status| status.node != *node);
        shared.site.image().brokers.keys().copied().find(is_silent).map(|node| Self::Silent { node })
    }
}

impl From<Objection> for Error {
    fn from(objection: Objection) -> Self {
        let problem = format!("none are taken, because {objection}");
        match objection {
            Objection::WantsCuts { .. } => Self::Invalid(problem),
            Objection::Silent { .. } => Self::Unavailable(problem),
        }
    }
}

impl fmt::Display for Objection {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("the controller's leader has thalweg.remote.upload.interval.ms=-1, ")?;
        match self {
            Self::WantsCuts { node } => write!(formatter, "unlike node {node}; give all nodes the same value"),
            Self::Silent { node } => {
                let advice = "start it with the store's settings, or decommission it";
                write!(formatter, "and the value of node {node} is unknown; {advice}")
            }
        }
    }
}
