//! Expires the archives of groups that have been purged or removed.

use super::{Archive, Subject, store::blocking};
use crate::Error;
use roadstead_env::{clock::unix_time, rt::task::spawn_local};
use roadstead_spec::archive::{Content, Object, next_number};
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

#[derive(Debug)]
pub(super) struct Sweeper {
    keep_seconds: u64,
    /// When the directory of each group expires.
    endings: RefCell<BTreeMap<Subject, u64>>,
    is_busy: Cell<bool>,
}

impl Sweeper {
    pub(super) fn new(keep_seconds: u64) -> Rc<Self> {
        Rc::new(Self { keep_seconds, endings: RefCell::default(), is_busy: Cell::new(false) })
    }

    /// Works in the background, unless the last sweep still does.
    pub(super) fn start(self: &Rc<Self>, archive: Archive, ended: Vec<Subject>) {
        if self.is_busy.replace(true) {
            return;
        }
        let this = Rc::clone(self);
        spawn_local(async move {
            for subject in ended {
                if let Err(error) = this.age_out(&archive, subject).await {
                    tracing::warn!(%error, "failed to expire the archive of a deleted group");
                }
            }
            this.is_busy.set(false);
        });
    }

    /// Marks the end of a group, and deletes its objects once that has expired.
    async fn age_out(&self, archive: &Archive, subject: Subject) -> Result<(), Error> {
        if self.endings.borrow().get(&subject).is_some_and(|it| unix_time().as_secs() < *it) {
            return Ok(());
        }
        let (folder, keep) = (archive.folder(&subject), self.keep_seconds);
        let ended = blocking(move || {
            let (listing, time) = (folder.list()?, unix_time());
            match listing.objects.last() {
                Some(last) if last.content != Content::End => {
                    let number = next_number(Some(last.number), time.as_millis() as u64);
                    let end =
                        Object { number, saved_at: time.as_secs(), content: Content::End, ..*last };
                    folder
                        .write(&end, &[], |it| it.finish().map(|_| Ok(())))
                        .map(|_| Some(end.saved_at))
                }
                Some(last)
                    if listing.chain().expired(time.as_secs(), keep) < listing.objects.len() =>
                {
                    Ok(Some(last.saved_at))
                }
                _ => listing.erase().map(|()| None),
            }
        });
        match ended.await? {
            Some(time) => self.endings.borrow_mut().insert(subject, time.saturating_add(keep)),
            None => self.endings.borrow_mut().remove(&subject),
        };
        Ok(())
    }
}
