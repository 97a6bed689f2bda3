//! What members say to each other about one group. Everything here is signed by its sender.

use super::position::{Certificate, Position, View};
use crate::NodeId;
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

/// A VIEW-CHANGE as a NEW-VIEW carries it: who signed it, and the lock that it reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Change {
    /// Who signed it.
    pub by: NodeId,
    /// The highest certificate that this member knows.
    pub lock: Certificate,
}

/// A message to all members, its sender included.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Message {
    /// The primary's proposal: a batch that follows `prev` and ends the log at `end`. Its bytes
    /// travel beside it, and hash to `end`. Paper §4.2.
    PrePrepare {
        /// The primary's view.
        view: View,
        /// The log before the batch.
        prev: Position,
        /// The log with it.
        end: Position,
    },
    /// "My disk has the log through `at`, as this view has it." Paper §4.2.
    Prepare {
        /// The view in which it counts.
        view: View,
        /// The end of a batch, or the beginning of the view.
        at: Position,
    },
    /// "My disk has the certificate that a quorum prepared `at`." Paper §4.2.
    Commit {
        /// The view in which it counts.
        view: View,
        /// What is certified.
        at: Position,
    },
    /// "This view does not serve." Promises nothing, and changes nothing by itself.
    Complaint {
        /// The view that should end.
        view: View,
    },
    /// "I take part in no view before this one." Paper §4.4.
    ViewChange {
        /// The view that should begin.
        view: View,
        /// The highest certificate that the sender knows.
        lock: Certificate,
    },
    /// The primary of a view shows where it begins. Paper §4.4.
    NewView {
        /// The view.
        view: View,
        /// A quorum's VIEW-CHANGEs for it.
        changes: Vec<Change>,
    },
}

impl Message {
    /// The view that it speaks of.
    pub const fn view(&self) -> View {
        match self {
            Self::PrePrepare { view, .. }
            | Self::Prepare { view, .. }
            | Self::Commit { view, .. }
            | Self::Complaint { view }
            | Self::ViewChange { view, .. }
            | Self::NewView { view, .. } => *view,
        }
    }
}
