//! The budget of file descriptors: how many the node reserves, and how many client connections that
//! leaves. A database that cannot open a file fails, and the node with it; a client without a
//! connection tries again.

use roadstead_base::settings::Limits;
use roadstead_store::{segments, state_engine};
use rustix::process::{Resource, getrlimit};

/// The event loop, the port, standard streams, look-ups of names, records, the witness; and the
/// connections that the port reserves for this machine and for health checks.
const OWN: u64 = 104;
/// The log database and the state database.
const DATABASES: u64 = (segments::FILES_MAX + state_engine::FILES_MAX) as u64;
/// Connections of two lanes, both ways, each with the one that replaces it.
const PER_PEER: u64 = 8;
/// With fewer connections than this a node is of no use.
const CONNECTIONS_MIN: u64 = 16;
/// By default the open file limit decides, and only fewer connections than this cause a warning.
const CONNECTIONS_USUAL: usize = 4_096;

/// The process's open file limit is too low to serve clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "the open file limit is {limit}, but the node needs {needed}: raise the limit (`LimitNOFILE=` \
     in the systemd unit, `ulimit -n` before starting the node, or setrlimit in a program that \
     embeds it)"
)]
pub struct TooFewFiles {
    /// The current open file limit.
    pub limit: u64,
    /// The minimum limit that the node needs.
    pub needed: u64,
}

/// How many connections there may be, of so many that are `asked` for, under this process's limit
/// of open files. The limit itself is left as it is: it belongs to the program, which may hold
/// files of its own.
pub(super) fn connections_max(asked: usize, peers: usize) -> Result<usize, TooFewFiles> {
    let Some(limit) = getrlimit(Resource::Nofile).current else { return Ok(asked) };
    let room = room(limit, peers)?;
    let is_default = asked == Limits::default().max_connections;
    let expected = if is_default { CONNECTIONS_USUAL } else { asked };
    if room < expected {
        tracing::warn!(
            "limits.max_connections is {asked}, but the open file limit ({limit}) allows only \
             {room} connections; raise the open file limit to accept more"
        );
    }
    Ok(room.min(asked))
}

fn room(limit: u64, peers: usize) -> Result<usize, TooFewFiles> {
    let kept = OWN + DATABASES + PER_PEER * peers as u64;
    let room = limit.saturating_sub(kept);
    if room < CONNECTIONS_MIN {
        return Err(TooFewFiles { limit, needed: kept + CONNECTIONS_MIN });
    }
    Ok(usize::try_from(room).unwrap_or(usize::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_get_what_the_node_does_not_need() {
        assert!(
            (512..1024).contains(&room(1024, 2).unwrap()),
            "the usual limit serves hundreds of clients"
        );
        let refused = room(256, 2).unwrap_err();
        assert_eq!(
            room(refused.needed, 2),
            Ok(CONNECTIONS_MIN as usize),
            "what the error asks for suffices"
        );
        assert_eq!(room(refused.needed - 1, 2).unwrap_err().needed, refused.needed);
        assert!(room(refused.needed, 3).is_err());
    }

    #[test]
    fn each_peer_reserves_its_connections() {
        assert_eq!([0, 3].map(|peers| room(1024, peers)), [Ok(632), Ok(608)]);
        assert_eq!(connections_max(16, 0), Ok(16));
    }

    #[test]
    fn a_limit_that_cannot_be_met_is_logged() {
        let most = connections_max(usize::MAX, 0).unwrap();
        let warns = |asked| !crate::tests::logged(|| _ = connections_max(asked, 0)).is_empty();
        assert_eq!([most, most + 1].map(warns), [false, true]);
    }
}
