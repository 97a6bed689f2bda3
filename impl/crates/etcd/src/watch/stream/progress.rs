//! Tells a client up to which revision its watches are complete.

use super::{NO_WATCH, Over, Stream, Watch, header};
use roadstead_env::rt::time::Instant;

impl Stream {
    /// Serves progress requests once the watches have nothing to send. Each can take a round trip to
    /// another node, so a client that kept asking would otherwise keep its watches from catching up.
    pub(super) async fn serve_progress(&mut self) -> Result<(), Over> {
        self.answer_progress();
        if self.progress_requested && self.waker.is_quiet() {
            self.out.flush().await?;
            self.read_progress().await;
            self.answer_progress();
        }
        Ok(())
    }

    /// The answer is to cover all that this member has applied by now.
    async fn read_progress(&mut self) {
        for (group, (feed, _)) in &self.feeds {
            if let Ok((revision, _)) = self.service.groups.revision(&self.asked, *group, true).await
            {
                feed.reached(revision).await;
            }
        }
        (self.progress_requested, self.progress_due) = (false, true);
    }

    /// One response for all watches if they are at one revision of one group, else one for each
    /// that may have one.
    fn answer_progress(&mut self) {
        if !self.progress_due || !self.waker.is_quiet() {
            return;
        }
        let of = |(id, watch): (&i64, &Watch)| Some((watch.feed.progress(watch.cursor)?, *id));
        let each: Vec<_> = self.watches.iter().filter_map(of).collect();
        // A feed on another thread may have woken a watch meanwhile.
        if each.len() < self.watches.len() && !self.waker.is_quiet() {
            return;
        }
        self.progress_due = false;
        match each.first() {
            Some((at, _)) if self.feeds.len() == 1 && each.len() == self.watches.len() => {
                self.out.push(&header(*at, NO_WATCH), &[]);
            }
            _ => each.into_iter().for_each(|(at, id)| self.out.push(&header(at, id), &[])),
        }
    }

    /// Progress notifications for the watches that asked for them, and had no events. One that
    /// may have lost its permission gets none.
    pub(super) fn notify(&mut self) {
        self.notify_at = Some(Instant::now() + self.service.progress_interval);
        for (id, watch) in self.watches.iter_mut().filter(|(_, watch)| watch.progress_notify) {
            if !std::mem::take(&mut watch.was_busy)
                && let Some(at) = watch.feed.progress(watch.cursor)
                && watch.permitted == Some(watch.feed.users())
            {
                self.out.push(&header(at, *id), &[]);
            }
        }
    }
}
