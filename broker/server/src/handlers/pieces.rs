//! Splits a request's topics into pieces that each take one short step, and joins the pieces' results.
//!
//! A handler serves the pieces one after another, as if the client had sent them as separate requests.

use std::vec;

use thalweg_protocol::messages::TopicName;
use thalweg_reactor::yield_if_due;

/// The topics and partitions of one piece.
pub const PIECE_SIZE_MAX: usize = 1000;
/// So many bytes of a name take as long as a partition.
pub const NAME_BYTES_PER_ITEM: usize = 64;

/// A topic with its partitions, in a request or in a response.
pub trait OfTopic: Clone {
    type Partition;

    fn name(&self) -> &TopicName;

    fn is_same_topic(&self, other: &Self) -> bool;

    fn partitions(&mut self) -> &mut Vec<Self::Partition>;
}

/// Implements [`OfTopic`] from the fields for the name, the id if there is one, and the partitions.
macro_rules! of_topic {
    ($topic:ty, $name:ident $(& $id:ident)?, $partitions:ident: $partition:ty) => {
        impl $crate::handlers::pieces::OfTopic for $topic {
            type Partition = $partition;

            fn name(&self) -> &thalweg_protocol::messages::TopicName {
                &self.$name
            }

            fn is_same_topic(&self, other: &Self) -> bool {
                self.$name == other.$name $(&& self.$id == other.$id)?
            }

            fn partitions(&mut self) -> &mut Vec<$partition> {
                &mut self.$partitions
            }
        }
    };
}
pub(crate) use of_topic;

/// The pieces of a list of topics. A short list, even an empty one, is its own only piece.
pub struct Pieces<T: OfTopic> {
    size_max: usize,
    only: Option<Vec<T>>,
    topics: vec::IntoIter<T>,
    /// The topic at which the previous piece ended.
    split: Option<SplitTopic<T>>,
}

struct SplitTopic<T: OfTopic> {
    /// The topic without partitions.
    topic: T,
    partitions: vec::IntoIter<T::Partition>,
}

impl<T: OfTopic> Pieces<T> {
    pub fn new(topics: Vec<T>) -> Self {
        Self::of_size(PIECE_SIZE_MAX, topics)
    }

    pub fn of_size(size_max: usize, mut topics: Vec<T>) -> Self {
        let mut size = 0;
        let is_short = topics.iter_mut().all(|topic| {
            size += size_of_topic(topic);
            size <= size_max
        });
        let only = is_short.then(|| std::mem::take(&mut topics));
        Self { size_max: size_max.max(1), only, topics: topics.into_iter(), split: None }
    }

    /// Whether pieces of a long list are left.
    pub fn is_long(&self) -> bool {
        self.split.is_some() || self.topics.len() > 0
    }

    /// Lets other tasks run before each piece of a long list.
    pub async fn next_piece(&mut self) -> Option<Vec<T>> {
        if !self.is_long() {
            return self.only.take();
        }
        yield_if_due().await;

        let mut piece = Vec::new();
        let mut room = self.size_max;
        while room > 0
            && let Some(mut split) = self.next_topic()
        {
            let mut part = split.topic.clone();
            part.partitions().extend(split.partitions.by_ref().take(room));
            room = room.saturating_sub(size_of_topic(&mut part));
            piece.push(part);
            if split.partitions.len() > 0 {
                self.split = Some(split);
            }
        }
        Some(piece)
    }

    fn next_topic(&mut self) -> Option<SplitTopic<T>> {
        self.split.take().or_else(|| {
            let mut topic = self.topics.next()?;
            let partitions = std::mem::take(topic.partitions()).into_iter();
            Some(SplitTopic { topic, partitions })
        })
    }
}

fn size_of_topic(topic: &mut impl OfTopic) -> usize {
    1 + topic.name().len() / NAME_BYTES_PER_ITEM + topic.partitions().len()
}

/// Appends a piece's results to those of the earlier pieces. A topic that was split becomes one again.
pub fn append<T: OfTopic>(all: &mut Vec<T>, piece: Vec<T>) {
    let Some(last) = all.last_mut() else {
        *all = piece;
        return;
    };
    let mut piece = piece.into_iter().peekable();
    if let Some(mut rest) = piece.next_if(|first| first.is_same_topic(last)) {
        last.partitions().append(rest.partitions());
    }
    all.extend(piece);
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;

    use super::*;
    use crate::handlers::topics::wire;

    #[derive(Clone, PartialEq, Debug)]
    struct Topic {
        name: TopicName,
        partitions: Vec<usize>,
    }

    of_topic!(Topic, name, partitions: usize);

    #[test]
    fn the_pieces_are_short_and_make_up_the_list() {
        for counts in [&[][..], &[0], &[3], &[4], &[25], &[0, 9, 1, 0, 0, 0, 0, 2, 4]] {
            let topic = |(number, count): (usize, &usize)| Topic {
                name: wire(&number.to_string()),
                partitions: (0..*count).collect(),
            };
            let topics: Vec<Topic> = counts.iter().enumerate().map(topic).collect();

            let mut pieces = Pieces::of_size(4, topics.clone());
            let mut joined = Vec::new();
            let mut count = 0;
            while let Some(mut piece) = block_on(pieces.next_piece()) {
                assert!(piece.iter_mut().map(size_of_topic).sum::<usize>() <= 5, "{piece:?}");
                append(&mut joined, piece);
                count += 1;
            }

            assert_eq!(joined, topics);
            assert!(count > 0);
        }
    }
}
