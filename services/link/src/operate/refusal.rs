//! The reasons for which an operator's request cannot succeed as it is. Each says what to do.

use std::time::Duration;

use thalweg_messages::link::{Stop, TopicGeneration};
use thalweg_messages::loss::Unaccepted;

use crate::Error;
use crate::life::Obstacle;
use crate::limits::{LINKS_MAX, NAME_BYTES_MAX};

#[derive(Debug, thiserror::Error)]
pub(crate) enum Refusal {
    #[error("there is no link `{name:.80}`; {}", known_links(known))]
    NoSuchLink { name: String, known: Vec<String> },
    #[error("link `{0}` has no such mirror")]
    NoSuchMirror(String),

    #[error(
        "a link's name has up to {NAME_BYTES_MAX} letters, digits, `.`, `_` and `-`, and begins with a letter or digit"
    )]
    Name,
    #[error("a prefix has up to {NAME_BYTES_MAX} letters, digits, `.`, `_` and `-`, and does not begin with `__`")]
    Prefix,
    #[error("schemas cannot be followed under a prefix, because both registries assign ids")]
    PrefixedSchemas,
    #[error("access rules cannot be followed under a prefix, because they name the source's topics")]
    PrefixedRules,
    #[error("the addresses exceed 4096 bytes, or the bandwidth or the replication factor is 0")]
    Bounds,
    #[error("the expressions for the topics and the groups exceed 1 MiB")]
    LongSelection,
    #[error("link `{0}` already exists")]
    Exists(String),
    #[error("a cluster has at most {LINKS_MAX} links")]
    TooMany,
    #[error("{0} is this cluster; run the command against the one that receives")]
    OwnCluster(String),
    #[error("{0} is another cluster than the link's source; `thalweg link follow --from` changes the source")]
    OtherCluster(String),
    #[error("`{0}` is still a mirror: promote or fail over to keep the topics, or pass --with-mirrors to delete them")]
    StillMirror(String),
    #[error(
        "`{topic}` stays, and its records may need the mirrored schemas; first keep them with `thalweg link promote {link} \
         --topics _schemas`, or with `failover` in place of `promote` if the source's registry is lost or must stay writable"
    )]
    SchemasInUse { topic: String, link: String },
    #[error("the promotion of `{0}` is sealed, and its source is fenced; let it finish, or fail over")]
    Sealed(String),
    #[error(
        "`{topic}` cannot go on: {stop}; `thalweg link follow --topics` sets the difference aside, or delete it, and the link copies it again"
    )]
    NotResumable { topic: String, stop: Stop },
    #[error("no such mirror of link `{0}` is stopped")]
    NotStopped(String),

    #[error("the failback of `{0}` is not finished; --topics leaves it out")]
    Returning(String),
    #[error(
        "`{0}` is fenced, because another cluster has taken it over; `thalweg link follow` mirrors that cluster, and if it \
         is lost, `thalweg link unfence` admits producers without its later records"
    )]
    Fenced(String),
    #[error(
        "`{0}` was failed over, so its source is not fenced and may have more; `thalweg link follow` mirrors it again, \
         and --topics leaves it out"
    )]
    FailedOver(String),
    #[error("`{0}` was failed over without --rehearsal, which fences its source; `thalweg link follow` undoes that")]
    NoRehearsal(String),
    #[error(transparent)]
    Obstacle(#[from] Obstacle),
    #[error(transparent)]
    Losses(#[from] Unaccepted),
    #[error("no promotion of link `{0}` is waiting")]
    NotDraining(String),
    #[error("`{topic}` is {} behind its source, which is more than --max-age", age.map_or("an unknown time".to_owned(), |age| format!("{age:.1?}")))]
    TooOld { topic: String, age: Option<Duration> },

    #[error("only a Thalweg cluster can take records at given offsets; see docs/sites/migration.md for the way back")]
    NotThalweg,
    #[error("a link with a prefix cannot be turned around")]
    Prefixed,
    #[error("link `{0}` must be promoted or failed over first")]
    NotPromoted(String),
    #[error(
        "link `{0}` was turned around before, and the old site serves again; `thalweg link failback` there restores the standby"
    )]
    UsedUp(String),
    #[error(
        "link `{0}` was turned around before; `thalweg link status` at the old site shows whether that still follows"
    )]
    TurnedBefore(String),
    #[error("`{0}` takes no writes in the cluster that would become the source, so perhaps no site would take any")]
    Unwritable(String),
    #[error(
        "another cluster has taken `{0}` over from this one, so the link's source must stay fenced; --from names that cluster"
    )]
    TakenOver(String),
    #[error(
        "`{0}` has just been switched in the cluster that would become the source; check `thalweg link status` there"
    )]
    SourceSwitched(String),
    #[error(
        "`{topic}` is in generation {own} at the old site, and in {theirs} at the promoted one, which is out of date; \
         `thalweg link follow` at the old site rewinds it anyway"
    )]
    Superseded { topic: String, own: TopicGeneration, theirs: TopicGeneration },
    #[error("`{topic}` is a mirror of link `{link}`; promote it, or delete that link")]
    OtherLink { topic: String, link: String },
    #[error("{0} does not lead to the promoted cluster from here")]
    NotThePromoted(String),
    #[error("no such topic of this cluster has a history in common with that source")]
    NothingToFollow,
    #[error("`{0}` was promoted, and takes writes here; --force gives them back to the source")]
    Promoted(String),
    #[error("`{0}` is being promoted; cancel that first")]
    Switching(String),
    #[error("`{0}` would stay a mirror of the link's earlier source; include it, fail it over, or delete it")]
    Stranded(String),
}

fn known_links(names: &[String]) -> String {
    match names {
        [] => "this cluster has none, and links belong to the cluster that receives".to_owned(),
        names => format!("this cluster has {}", names.join(", ")),
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        Self::Invalid(refusal.to_string())
    }
}
