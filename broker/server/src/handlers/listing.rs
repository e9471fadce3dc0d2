//! Lists the groups or the transactional ids of a shard, page by page.

use std::ops::Range;

use thalweg_model::security::acl::{Operation, ResourceType, Rights};
use thalweg_protocol::{Encodable, ErrorCode, StrBytes};
use thalweg_reactor::{unblock, yield_if_due};

use super::stepwise;
use crate::request::Allowance;

/// The items that one step reads from a shard.
const PAGE_SIZE: usize = 1000;

/// A client's view of a list. It travels to the cores of the shards.
#[derive(Clone)]
pub struct Listing<T> {
    /// The client sees the items that it may describe.
    pub rights: Rights,
    pub resource: ResourceType,
    pub name: fn(&T) -> &StrBytes,
    pub allowance: Allowance,
}

impl<T: Encodable + Send + 'static> Listing<T> {
    /// Lists the visible items of a shard that has `count` now. `page` reads those at a range of positions.
    ///
    /// A shard changes between pages. A removal moves other items only towards the start, so a walk from the end
    /// misses none that stays. It may meet one twice.
    pub async fn of_shard(
        &self,
        count: usize,
        page: impl AsyncFn(Range<usize>) -> Result<Vec<T>, ErrorCode>,
    ) -> Result<Vec<T>, ErrorCode> {
        let name = self.name;
        let is_visible = |item: &T| self.rights.allow(Operation::Describe, self.resource, name(item));

        let mut listed = Vec::new();
        // An empty shard has one page, which reports its errors.
        for number in (0..count.div_ceil(PAGE_SIZE).max(1)).rev() {
            yield_if_due().await;
            let items = page(number * PAGE_SIZE..(number + 1) * PAGE_SIZE).await?;
            let mut visible = stepwise::filter(items, is_visible).await;
            self.allowance.pay_for_all(&visible)?;
            listed.append(&mut visible);
        }

        Ok(if count > PAGE_SIZE { unblock(move || stepwise::once(listed, name)).await } else { listed })
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::unwrap_used, reason = "tests")]
    use std::cell::RefCell;

    use futures::executor::block_on;
    use thalweg_protocol::messages::GroupId;
    use thalweg_protocol::messages::list_groups_response::ListedGroup;

    use super::*;

    fn group(number: usize) -> ListedGroup {
        ListedGroup::default().with_group_id(GroupId(StrBytes::from_string(number.to_string())))
    }

    fn list(allowance_bytes: usize, shard: &RefCell<Vec<usize>>) -> Result<Vec<ListedGroup>, ErrorCode> {
        let listing = Listing::<ListedGroup> {
            rights: Rights::default(),
            resource: ResourceType::Group,
            name: |group| &group.group_id.0,
            allowance: Allowance::new(allowance_bytes, 5),
        };
        let count = shard.borrow().len();
        block_on(listing.of_shard(count, async |positions: Range<usize>| {
            let mut shard = shard.borrow_mut();
            let page = shard.iter().copied().take(positions.end).skip(positions.start).map(group).collect();
            shard.swap_remove(7);
            Ok(page)
        }))
    }

    #[test]
    fn items_that_stay_are_listed_once_while_others_are_removed() {
        let shard = RefCell::new((0..3 * PAGE_SIZE + 5).collect());
        let listed = list(usize::MAX, &shard).unwrap();
        for number in shard.take() {
            let name = group(number).group_id;
            assert_eq!(listed.iter().filter(|group| group.group_id == name).count(), 1, "{number}");
        }
    }

    #[test]
    fn a_list_beyond_its_allowance_fails() {
        assert_eq!(list(1000, &RefCell::new((0..100).collect())), Err(ErrorCode::PolicyViolation));
    }
}
