//! Which changes of a PBFT group a command approves. A Byzantine node can forge the catalog, so
//! they must follow from the operator's own request.

use roadstead_spec::{GroupId, NodeId, cluster::Request};

/// Whether the request asks for a group's voters to change from `now` to `next`.
pub(super) fn follows(request: &Request, id: GroupId, now: &[u32], next: &[u32]) -> bool {
    let leave = Vec::from_iter(now.iter().filter(|it| !next.contains(it)).map(|it| NodeId(*it)));
    let join = Vec::from_iter(next.iter().filter(|it| !now.contains(it)).map(|it| NodeId(*it)));
    match *request {
        // Keeping the voters withdraws the approval of a change that would add the node.
        Request::RemoveNode { .. } if now == next => true,
        Request::RemoveNode { node, successor } => {
            leave == [node] && join.len() == 1 && successor.is_none_or(|it| join == [it])
        }
        Request::Balance { leaders_only: false } => leave.len() == join.len(),
        Request::SetGroups { first, last, replicas, .. } if (first..=last).contains(&id) => {
            replicas == Some(next.len()) && (leave.is_empty() || join.is_empty())
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_forged_change_is_not_approved() {
        let [id, other] = [7, 8].map(|it| GroupId::new(it).unwrap());
        let remove = |successor| Request::RemoveNode { node: NodeId(4), successor };
        let (replicas, is_pinned, is_public) = (Some(5), None, None);
        let set = |id| Request::SetGroups { first: id, last: id, replicas, is_pinned, is_public };
        let goals = [&[1, 2, 3, 5][..], &[1, 2, 5, 6], &[1, 2, 3, 4, 5], &[1, 2, 3, 5, 6]];
        let approved = |request| goals.map(|next| follows(&request, id, &[1, 2, 3, 4], next));
        assert_eq!(approved(remove(None)), [true, false, false, false]);
        assert_eq!(approved(set(id)), [false, false, true, false]);
        assert_eq!(approved(Request::Balance { leaders_only: false }), [true, true, false, false]);
        let unrelated =
            [remove(Some(NodeId(6))), set(other), Request::Balance { leaders_only: true }];
        assert_eq!(unrelated.map(approved), [[false; 4]; 3]);
    }
}
