//! Yields the objects of lists, and reads each of their pages once.

use std::collections::BTreeSet;

use thalweg_raft_types::remote::{Extent, ObjectId, PageId, PageRef, SegmentList};
use thalweg_service::cluster::Cluster as _;

use crate::node::Shared;
use crate::{Error, Result, Site};

pub(super) struct Tracer<'a, S> {
    shared: &'a Shared<S>,
    visited: BTreeSet<PageId>,
    unread: Vec<PageRef>,
    /// The reason why a page was skipped. The names below it are unknown.
    pub(super) damage: Option<Error>,
    pub(super) extent_count: usize,
}

impl<'a, S: Site> Tracer<'a, S> {
    pub(super) const fn new(shared: &'a Shared<S>) -> Self {
        Self { shared, visited: BTreeSet::new(), unread: Vec::new(), damage: None, extent_count: 0 }
    }

    /// Visits the list's objects, its pages included, except those below a page that was visited before.
    pub(super) async fn trace(&mut self, list: &SegmentList, visit: &mut dyn FnMut(ObjectId)) -> Result<()> {
        self.enter(list, visit);
        while let Some(page) = self.read_next(visit).await? {
            visit(page);
        }
        Ok(())
    }

    pub(super) fn queue(&mut self, page: &PageRef) {
        if self.visited.insert(page.id()) {
            self.unread.push(page.clone());
        }
    }

    /// Visits the segments of one queued page, and queues its pages. Returns the page's own object.
    pub(super) async fn read_next(&mut self, visit: &mut dyn FnMut(ObjectId)) -> Result<Option<ObjectId>> {
        let Some(page) = self.unread.pop() else { return Ok(None) };
        if !self.shared.site.image().remote.lost.contains(&page.object.owner) {
            match self.shared.pages.read(&page).await {
                Err(error @ (Error::Missing(_) | Error::Unreadable { .. })) => self.damage = Some(error),
                read => self.enter(&read?, visit),
            }
        }
        Ok(Some(page.object))
    }

    fn enter(&mut self, list: &SegmentList, visit: &mut dyn FnMut(ObjectId)) {
        self.extent_count += list.extents().len();
        for extent in list.extents() {
            match extent {
                Extent::Segment(segment) => visit(segment.object),
                Extent::Page(page) => self.queue(page),
            }
        }
    }
}
