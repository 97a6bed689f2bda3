//! Lets the watches that catch up on the same keys read the store once for all of them.
//!
//! Watches of other keys have nothing to share: the store finds their changes by its index.

use super::{
    super::groups::Groups, changes::Changes, cursors::Wanted, feed::Feed, message::Events,
};
use parking_lot::Mutex;
use roadstead_base::flow::{Account, Permit};
use std::{
    collections::{BTreeMap, VecDeque, btree_map::Entry},
    sync::{Arc, Weak},
};
use tonic::Status;

/// What a page counts beside its events. It also bounds the pages that are searched.
const PAGE_BYTES: usize = 16 << 10;

/// Keys, and whether with what was there before.
type Subject = (Wanted, bool);

/// The scans of one feed, and so of one history.
#[derive(Debug, Default)]
pub(super) struct Scans(Arc<Running>);

type Running = Mutex<BTreeMap<Subject, Weak<Scan>>>;

/// What was read for a subject. It is there as long as a watch that is behind holds it.
#[derive(Debug)]
pub(super) struct Scan {
    subject: Subject,
    running: Arc<Running>,
    /// Locked while the store is read: who needs the same page waits for it.
    pages: tokio::sync::Mutex<Pages>,
}

/// In the order in which they were read.
#[derive(Debug)]
struct Pages {
    kept: VecDeque<Page>,
    account: Account,
}

/// All changes of the subject in some revisions.
#[derive(Debug)]
struct Page {
    from: i64,
    through: i64,
    events: Arc<Events>,
    _permit: Permit,
}

impl Scans {
    /// The scan of a subject. If there is none, its pages will be charged to `account`.
    pub(super) fn join(&self, subject: Subject, account: Account) -> Arc<Scan> {
        let mut running = self.0.lock();
        if let Some(scan) = running.get(&subject).and_then(Weak::upgrade) {
            return scan;
        }
        let pages = Pages { kept: VecDeque::new(), account }.into();
        let scan = Arc::new(Scan { subject: subject.clone(), running: Arc::clone(&self.0), pages });
        running.insert(subject, Arc::downgrade(&scan));
        scan
    }
}

impl Drop for Scan {
    fn drop(&mut self) {
        let mut running = self.running.lock();
        if let Entry::Occupied(entry) = running.entry(self.subject.clone())
            && entry.get().strong_count() == 0
        {
            entry.remove();
        }
    }
}

impl Scan {
    /// The changes from a revision on, as the store would answer now. Earlier ones may be among
    /// them.
    pub(super) async fn read(
        self: &Arc<Self>,
        groups: &Groups,
        feed: &Feed,
        from: i64,
    ) -> Result<Changes, Status> {
        let (wanted, prev_kv) = &self.subject;
        let read_store = || feed.changes(groups, wanted, (from, *prev_kv));
        let mut pages = self.pages.lock().await;
        let Some((through, events)) = pages.find(from) else {
            let read = read_store().await?;
            if Arc::strong_count(self) > 1 && read.through >= from {
                pages.keep(from, read.through, &read.events);
            }
            return Ok(read);
        };
        drop(pages);
        // The store says who the users are now, and whether the page was compacted meanwhile. What
        // was there before its first change is of the revision before.
        let now = feed.changes(groups, &Wanted::none(), (from - 1, false)).await?;
        if now.compact_revision > 0 {
            read_store().await
        } else {
            Ok(Changes { through, events, ..now })
        }
    }
}

impl Pages {
    /// The end and the events of the page that leads furthest from a revision.
    fn find(&self, from: i64) -> Option<(i64, Arc<Events>)> {
        let covering = self.kept.iter().filter(|page| (page.from..=page.through).contains(&from));
        covering
            .max_by_key(|page| page.through)
            .map(|page| (page.through, Arc::clone(&page.events)))
    }

    /// Gives up the oldest pages to make room, and this one if that does not suffice.
    fn keep(&mut self, from: i64, through: i64, events: &Arc<Events>) {
        loop {
            if let Ok(permit) = self.account.acquire(PAGE_BYTES + events.bytes()) {
                let events = Arc::clone(events);
                return self.kept.push_back(Page { from, through, events, _permit: permit });
            }
            if self.kept.pop_front().is_none() {
                return;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_base::flow::AtomicQuota;

    #[test]
    fn pages_are_shared_within_their_quota_and_go_with_the_last_watch() {
        let (scans, quota) = (Scans::default(), AtomicQuota::new(4 * PAGE_BYTES));
        let join = |prev_kv| scans.join((Wanted::all(), prev_kv), quota.account());
        let (first, second, other) = (join(false), join(false), join(true));
        let events = Arc::new(Events::new([].into_iter(), false));
        for (from, through) in [(1, 9), (10, 19), (15, 29)] {
            first.pages.try_lock().unwrap().keep(from, through, &events);
        }
        let end = |scan: &Scan, from| scan.pages.try_lock().unwrap().find(from).map(|it| it.0);
        let ends = [9, 10, 15, 29, 30].map(|from| end(&second, from));
        assert_eq!(ends, [None, Some(19), Some(29), Some(29), None]);
        assert_eq!(end(&other, 10), None);
        drop((first, second, other));
        assert_eq!((quota.available(), scans.0.lock().len()), (4 * PAGE_BYTES, 0));
    }
}
