//! `thalweg reassign …`

pub(super) mod moves;
mod pinned;
mod plan;
mod throttle;

use std::path::PathBuf;

use clap::Subcommand;
use serde::Serialize;
use thalweg_admin::reassign::{self, Move};
use thalweg_admin::scope::{self, Scope};
use thalweg_client::metadata::{Partition, Topic};
use thalweg_messages::admin::{AdminReply, AdminRequest};

use self::plan::Goal;
use crate::cli::Global;
use crate::cluster::{Cluster, wait};
use crate::failure::Failure;
use crate::output::{bytes, commas, count};
use crate::repeat::Repeat;
use crate::{progress, rate};

const EXAMPLES: &str = "Examples:
  thalweg reassign plan --from 3
  thalweg reassign start --from 3 --throttle 50MiB
  thalweg reassign start --topic orders --replication-factor 3
  thalweg reassign start --topic orders:0 --replicas 2,3,4

To empty a node for good, use `thalweg node decommission`.";

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Show the moves for a goal, and change nothing
    #[command(after_help = EXAMPLES)]
    Plan {
        #[command(flatten)]
        goal: Goal,
        /// Save the plan, for `reassign start --file`
        #[arg(short, long, value_name = "FILE")]
        out: Option<PathBuf>,
    },
    /// Move replicas and wait for them. The moves continue after Ctrl-C
    #[command(after_help = EXAMPLES)]
    Start {
        #[command(flatten)]
        goal: Goal,
        /// Limit each node's traffic for the moves, in bytes per second, such as 50MiB
        #[arg(long, value_name = "RATE", value_parser = rate::parse)]
        throttle: Option<u64>,
        /// Save the current replicas; `reassign start --file` restores them
        #[arg(long, value_name = "FILE")]
        undo_file: Option<PathBuf>,
        /// Return at once; `reassign wait` removes the throttle later
        #[arg(long)]
        no_wait: bool,
    },
    /// Show the moves in progress, including the balancer's
    Status(Repeat),
    /// Wait for the moves in progress, then remove their throttle
    Wait,
    /// Change the throttle of the moves in progress
    Throttle {
        /// Bytes per second, such as 50MiB
        #[arg(value_parser = rate::parse, required_unless_present = "off")]
        rate: Option<u64>,
        /// Remove the throttle
        #[arg(long, conflicts_with = "rate")]
        off: bool,
    },
    /// List the partitions that were placed by hand, and that the balancer leaves alone
    Pinned,
    /// Return partitions that were placed by hand to the balancer
    Release {
        /// Only this topic, or these partitions of it; may be repeated
        #[arg(long = "topic", value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
        topics: Vec<Scope>,
    },
    /// Stop moves, and return their partitions to the old replicas
    Cancel {
        /// Only this topic, or these partitions of it; may be repeated
        #[arg(long = "topic", value_name = "TOPIC[:0,1]", value_parser = scope::parse)]
        topics: Vec<Scope>,
    },
}

#[derive(Serialize)]
struct Report {
    /// `planned`, `moving`, `done` or `cancelled`.
    state: &'static str,
    moves: Vec<Move>,
    bytes_to_copy: u64,
    throttle_bytes_per_second: Option<u64>,
}

impl Report {
    fn new(state: &'static str, moves: Vec<Move>, throttle_bytes_per_second: Option<u64>) -> Self {
        Self { state, bytes_to_copy: moves.iter().map(Move::bytes_to_copy).sum(), moves, throttle_bytes_per_second }
    }

    fn text(&self) -> String {
        let throttle = self.throttle_bytes_per_second.map(|rate| format!("; throttled to {}/s", bytes(rate)));
        let (moves, size) = (count(self.moves.len() as u64, "move"), bytes(self.bytes_to_copy));
        let summary = match self.state {
            "moving" if self.moves.is_empty() => "no partition is moving".to_owned(),
            _ if self.moves.is_empty() => "nothing to move".to_owned(),
            "planned" => format!("{moves} planned, {size} to copy; `thalweg reassign start` takes the same options"),
            "moving" => format!("{moves} in progress, {size} to copy"),
            state => format!("{moves} {state}"),
        };
        format!("{}{summary}{}", moves::table(&self.moves), throttle.unwrap_or_default())
    }
}

pub(crate) fn run(global: &Global, command: Command) -> Result<(), Failure> {
    let mut cluster = Cluster::connect(global)?;
    let report = match command {
        Command::Plan { goal, out } => {
            let moves = goal.plan(&mut cluster)?;
            out.iter().try_for_each(|file| plan::write(file, &moves, |it| &it.to))?;
            Report::new("planned", moves, None)
        }
        Command::Start { goal, throttle, undo_file, no_wait } => {
            let moves = goal.plan(&mut cluster)?;
            // A repeated command finds nothing to move, and must keep the first one's file.
            undo_file.iter().filter(|_| !moves.is_empty()).try_for_each(|it| plan::write(it, &moves, |it| &it.from))?;
            start(&mut cluster, moves, throttle, no_wait)?
        }
        Command::Status(repeat) => return repeat.run(global.output(), move || status(&mut cluster), Report::text),
        Command::Pinned => return pinned::list(global, &mut cluster),
        Command::Release { topics } => return pinned::release(global, &mut cluster, &topics),
        Command::Wait => {
            let moves = in_progress(&mut cluster, &[])?;
            finish(&mut cluster, moves, true)?
        }
        Command::Throttle { rate, .. } => change_throttle(&mut cluster, rate)?,
        Command::Cancel { topics } => {
            let moves = in_progress(&mut cluster, &topics)?;
            wait(reassign::cancel(cluster.brokers(), &moves))?;
            moves::wait(&mut cluster, &moves)?;
            throttle::clear(&mut cluster, false)?;
            Report::new("cancelled", moves, None)
        }
    };
    global.output().emit(&report, Report::text)
}

fn start(cluster: &mut Cluster, moves: Vec<Move>, rate: Option<u64>, no_wait: bool) -> Result<Report, Failure> {
    if moves.is_empty() {
        return Ok(Report::new("done", moves, None));
    }
    note_balancer(cluster);
    let started = rate.iter().try_for_each(|rate| throttle::set(cluster, &moves, *rate));
    if let Err(failure) = started.and_then(|()| moves::start(cluster, &moves)) {
        let _ = rate.map(|_| throttle::clear(cluster, false));
        return Err(failure);
    }
    if no_wait { Ok(Report::new("moving", moves, rate)) } else { finish(cluster, moves, rate.is_some()) }
}

pub(super) fn note_balancer(cluster: &mut Cluster) {
    if matches!(cluster.admin(&AdminRequest::Balance), Ok(AdminReply::Balance(report)) if report.enabled) {
        progress::note("note: the balancer leaves these partitions alone until `thalweg reassign release`");
    }
}

fn finish(cluster: &mut Cluster, moves: Vec<Move>, clears_throttle: bool) -> Result<Report, Failure> {
    moves::wait(cluster, &moves)?;
    if clears_throttle {
        throttle::clear(cluster, false)?;
    }
    let topics = cluster.topics()?;
    let has_arrived = |it: &&Move| {
        let replicas = partition_of(&topics, it).map_or(&it.to, |partition| &partition.replicas);
        it.to.iter().all(|node| replicas.contains(node))
    };
    match moves.iter().find(|it| !has_arrived(it)) {
        Some(it) => {
            Err(Failure::new(format!("{} is not on {}: its move was cancelled or replaced", it.name(), commas(&it.to)))
                .hint("`thalweg audit --action partition.reassign` shows by whom"))
        }
        None => Ok(Report::new("done", moves, None)),
    }
}

fn change_throttle(cluster: &mut Cluster, rate: Option<u64>) -> Result<Report, Failure> {
    let moves = in_progress(cluster, &[])?;
    match rate {
        Some(_) if moves.is_empty() => {
            return Err(Failure::new("no partition is moving").hint("`thalweg reassign start` takes --throttle RATE"));
        }
        Some(rate) => throttle::set(cluster, &moves, rate)?,
        None => throttle::clear(cluster, true)?,
    }
    Ok(Report::new("moving", moves, rate))
}

fn status(cluster: &mut Cluster) -> Result<Report, Failure> {
    Ok(Report::new("moving", in_progress(cluster, &[])?, throttle::current(cluster).unwrap_or_default()))
}

fn in_progress(cluster: &mut Cluster, scopes: &[Scope]) -> Result<Vec<Move>, Failure> {
    wait(reassign::in_progress(cluster.brokers(), scopes))
}

/// `topics` and their partitions are sorted.
fn partition_of<'a>(topics: &'a [Topic], of: &Move) -> Option<&'a Partition> {
    let topic = topics.get(topics.binary_search_by(|topic| topic.name.cmp(&of.topic)).ok()?)?;
    topic.partitions.get(usize::try_from(of.partition).ok()?)
}
