//! How many partitions each internal topic needs (Kafka's `RepartitionTopics`, `CopartitionedTopicsEnforcer`,
//! `ChangelogTopics`).

use std::collections::{BTreeMap, BTreeSet};

use thalweg_protocol::{Quoted, StrBytes};

use super::configure::Failed;
use super::{CopartitionGroup, Subtopology, Topology};
use crate::group::ErrorCode;
use crate::group::consumer::Refusal;
use crate::group::limits::TASKS_MAX;

/// Partition counts by topic.
pub(crate) type Counts = BTreeMap<StrBytes, i32>;

pub(crate) struct Deciding<'a> {
    /// Sorted by id.
    subtopologies: Vec<&'a Subtopology>,
    partitions_of: &'a dyn Fn(&str) -> Option<i32>,
    decided: Counts,
}

impl<'a> Deciding<'a> {
    pub(crate) fn new(topology: &'a Topology, partitions_of: &'a dyn Fn(&str) -> Option<i32>) -> Self {
        let mut subtopologies: Vec<&Subtopology> = topology.subtopologies.iter().collect();
        subtopologies.sort_by(|a, b| a.id.cmp(&b.id));
        Self { subtopologies, partitions_of, decided: Counts::new() }
    }

    pub(crate) fn into_counts(self) -> Counts {
        self.decided
    }

    /// A topic's actual partition count, or else its planned one.
    fn count(&self, name: &StrBytes) -> Option<i32> {
        (self.partitions_of)(name).or_else(|| self.decided.get(name).copied())
    }

    fn count_or_fail(&self, name: &StrBytes) -> Result<i32, Failed> {
        let message = || format!("Number of partitions is not set for topic: {name}");
        self.count(name).ok_or_else(|| Failed::Refused(Refusal::new(ErrorCode::UnknownServerError, message())))
    }

    /// By default, a repartition topic has one partition per task of its writer. Writers may read other repartition
    /// topics, so this iterates until all counts are known.
    pub(crate) fn repartition_topics(&mut self) -> Result<(), Failed> {
        let subtopologies = self.subtopologies.clone();
        for topic in subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources) {
            if topic.partitions != 0 {
                self.decided.insert(topic.name.clone(), topic.partitions);
            }
        }
        loop {
            let (mut progress, mut open) = (false, false);
            for writer in &subtopologies {
                let mut undecided =
                    writer.repartition_sinks.iter().filter(|sink| !self.decided.contains_key(*sink)).peekable();
                if undecided.peek().is_none() {
                    continue;
                }
                let Some(count) = self.written_with(writer) else {
                    open = true;
                    continue;
                };
                let undecided: Vec<StrBytes> = undecided.cloned().collect();
                self.decided.extend(undecided.into_iter().map(|sink| (sink, count)));
                progress = true;
            }
            if !open {
                break;
            }
            if !progress {
                return Err(Failed::invalid(
                    "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                     topology that cannot be resolved."
                        .to_owned(),
                ));
            }
        }
        let mut sources = subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources);
        if sources.all(|topic| self.decided.contains_key(&topic.name)) {
            return Ok(());
        }
        Err(Failed::invalid(
            "Failed to compute number of partitions for all repartition topics, because a repartition source topic is \
             never used as a sink topic."
                .to_owned(),
        ))
    }

    /// The largest known partition count among the writer's sources.
    fn written_with(&self, writer: &Subtopology) -> Option<i32> {
        let internal = writer.repartition_sources.iter().filter_map(|topic| self.decided.get(&topic.name).copied());
        let external = writer.source_topics.iter().filter_map(|name| self.count(name));
        internal.chain(external).max()
    }

    pub(crate) fn enforce_copartitioning(&mut self) -> Result<(), Failed> {
        let repartition = self.subtopologies.iter().flat_map(|subtopology| &subtopology.repartition_sources);
        let fixed = repartition.filter(|topic| topic.partitions != 0).map(|topic| topic.name.clone());
        let fixed: BTreeSet<StrBytes> = fixed.collect();
        for subtopology in self.subtopologies.clone() {
            for group in &subtopology.copartition_groups {
                self.copartition(subtopology, group, &fixed)?;
            }
        }
        Ok(())
    }

    /// Gives the topics of one copartition group the same partition count. `fixed` holds the repartition topics with an
    /// explicit count, across all subtopologies. As in Kafka, they must all agree if the group has only repartition
    /// topics.
    fn copartition(
        &mut self,
        subtopology: &Subtopology,
        group: &CopartitionGroup,
        fixed: &BTreeSet<StrBytes>,
    ) -> Result<(), Failed> {
        let at = |index: &i16| usize::try_from(*index).ok();
        let sources = group.source_topics.iter().filter_map(|index| subtopology.source_topics.get(at(index)?));
        let repartition = group.repartition_sources.iter();
        let repartition = repartition.filter_map(|index| subtopology.repartition_sources.get(at(index)?));
        let sources = self.counts_of(sources)?;
        let repartition = self.counts_of(repartition.map(|topic| &topic.name))?;
        let wanted = if sources.is_empty() && repartition.is_empty() {
            return Ok(());
        } else if !sources.is_empty() {
            same(&sources, &sources)?
        } else if !fixed.is_empty() {
            same(&self.counts_of(fixed.iter())?, &repartition)?
        } else {
            repartition.values().copied().max().unwrap_or(0)
        };
        for (name, count) in repartition {
            if fixed.contains(&name) && count != wanted {
                return Err(Failed::incorrect(format!(
                    "Number of partitions [{count}] of repartition topic [{name}] doesn't match number of partitions \
                     [{wanted}] of the source topic."
                )));
            }
            self.decided.insert(name, wanted);
        }
        Ok(())
    }

    fn counts_of<'b>(&self, names: impl Iterator<Item = &'b StrBytes>) -> Result<Counts, Failed> {
        names.map(|name| Ok((name.clone(), self.count_or_fail(name)?))).collect()
    }

    /// A changelog has a partition for each task.
    pub(crate) fn changelogs(&mut self) -> Result<(), Failed> {
        for subtopology in self.subtopologies.clone() {
            let tasks = self.tasks_of(subtopology)?;
            for changelog in &subtopology.changelogs {
                self.decided.insert(changelog.name.clone(), tasks);
            }
        }
        Ok(())
    }

    /// The task count of each subtopology.
    pub(crate) fn tasks(&self) -> Result<BTreeMap<StrBytes, i32>, Failed> {
        let of = |subtopology: &&Subtopology| Ok((subtopology.id.clone(), self.tasks_of(subtopology)?));
        let tasks: BTreeMap<StrBytes, i32> = self.subtopologies.iter().map(of).collect::<Result<_, _>>()?;
        let count: i64 = tasks.values().copied().map(i64::from).sum();
        if count > TASKS_MAX {
            return Err(Failed::invalid(format!("The topology has {count} tasks. The limit is {TASKS_MAX}.")));
        }
        Ok(tasks)
    }

    fn tasks_of(&self, subtopology: &Subtopology) -> Result<i32, Failed> {
        let counts = self.counts_of(subtopology.sources())?;
        let none =
            || Failed::invalid(format!("No source topics found for subtopology {}", Quoted(subtopology.id.as_str())));
        counts.values().copied().max().ok_or_else(none)
    }
}

/// The count shared by all of `counts`. If they differ, the error lists `shown`.
fn same(counts: &Counts, shown: &Counts) -> Result<i32, Failed> {
    let first = counts.values().next().copied().unwrap_or(0);
    if counts.values().all(|count| *count == first) {
        return Ok(first);
    }
    let listed: Vec<String> = shown.iter().map(|(name, count)| format!("{name}={count}")).collect();
    let listed = listed.join(", ");
    Err(Failed::incorrect(format!("Following topics do not have the same number of partitions: [{{{listed}}}]")))
}
