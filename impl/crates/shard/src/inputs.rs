//! Dispatches each input of a turn.

use crate::{
    Shard,
    io::{Input, Origin},
};
use roadstead_spec::wire::Lane;

impl Shard {
    pub(super) fn input(&mut self, input: Input) {
        match input {
            Input::PeerFrames { peer, frames } => {
                frames.into_iter().for_each(|frame| self.frames().peer_frame(peer, frame))
            }
            Input::ClientFrames { conn, frames } => {
                frames.into_iter().for_each(|frame| self.requests().client_frame(conn, frame))
            }
            Input::Local { group, request } => {
                self.requests().request(Origin::Client, group, request)
            }
            Input::Linked(linked) => {
                // What the peer sent on the connection before this one may be lost.
                self.ctx.net.nodes.liveness.doubt(linked.peer);
                self.ctx.leadership.priorities.linked.insert(linked.peer, self.ctx.now);
                // A handshake that this node began with the peer's previous boot can complete late.
                // The peer's messages arrive on the connections that it opens, so those always count.
                let boots = &mut self.ctx.net.boots;
                if !linked.dialled || linked.boot > boots.get(&linked.peer).copied() {
                    boots.extend(linked.boot.map(|boot| (linked.peer, boot)));
                }
                self.ctx.records.linked(linked);
            }
            Input::PeerUp(peer) => {
                self.ctx.net.links.insert(peer);
                self.ctx.net.nodes.liveness.doubt(peer);
                self.announcements.announce(&mut self.ctx.net, peer);
                let leads = self.reports().counts().leading > 0;
                self.ctx.leadership.targets.up(self.ctx.now, peer, leads);
                self.groups
                    .for_each_awake(&mut self.ctx, |replica, ctx| replica.reachable(ctx, peer));
            }
            Input::PeerDown(peer) => {
                self.ctx.net.links.remove(&peer);
                self.ctx.leadership.targets.down(peer);
                self.ctx.net.clocks.forget(peer);
                self.groups.peer_down(&mut self.ctx, peer);
            }
            Input::AnswersLost(peer) => self.ctx.abandon_forwarded(|asked| asked.to == peer),
            Input::BulkDown(peer) => {
                self.groups
                    .for_each_awake(&mut self.ctx, |replica, ctx| replica.bulk_lost(ctx, peer));
                self.ctx.abandon_forwarded(|asked| asked.to == peer && asked.lane == Lane::Bulk);
            }
            Input::LegacyUp { peer, conn } => {
                self.ctx.net.nodes.liveness.doubt(peer);
                self.ctx.net.legacy.up(self.ctx.now, self.ctx.options.node, peer, conn)
            }
            Input::LegacyDown { peer, conn } => {
                if self.ctx.net.legacy.down(peer, conn) {
                    self.groups.peer_down(&mut self.ctx, peer);
                }
            }
            Input::LegacyRequests { peer, conn, frames } => {
                frames
                    .iter()
                    .for_each(|frame| self.requests().legacy_request(conn, Some(peer), frame));
            }
            Input::LegacyAnswers { peer, conn, frames } => {
                self.frames().legacy_answers(peer, conn, &frames)
            }
            Input::Gone(conn) => {
                self.ctx.requests.certified.gone(conn);
                self.ctx.net.legacy.gone(conn)
            }
            Input::Durable(all) => all.into_iter().for_each(|one| self.completions().durable(one)),
            Input::Done(done) => done.into_iter().for_each(|done| self.completions().done(done)),
            Input::Checked(all) => all.into_iter().for_each(|one| self.completions().checked(one)),
            Input::LogRead { read, entries } => self.completions().log_read(&read, entries),
        }
    }
}
