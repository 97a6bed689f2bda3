//! Alarms, and the requests that they block.

use crate::{
    auth::{ask, put},
    member::Member,
    requests::txn,
};
use roadstead_kv::{
    Alarm::{Corrupt, NoSpace},
    AlarmRequest::{Activate, Deactivate, List},
    *,
};

fn alarms(member: &mut Member, request: AlarmRequest) -> Result<Vec<Alarm>, KvError> {
    match member.propose(&Request::Alarm(request))? {
        Response::Alarm(answer) => Ok(answer.alarms),
        other => panic!("{other:?}"),
    }
}

#[test]
fn the_worst_alarm_decides_what_clients_may_do() {
    let (full, corrupt) = (Some(KvError::NoSpace), Some(KvError::Corrupt));
    for (request, errors) in [
        (put("a"), [full, corrupt]),
        (txn(vec![RequestOp::Put(PutRequest::new("a", ""))]), [full, corrupt]),
        (Request::Lease(LeaseRequest::Grant { id: 1, ttl: 9 }), [full, corrupt]),
        (txn(vec![RequestOp::DeleteRange(DeleteRangeRequest::key("a"))]), [None, corrupt]),
        (Request::Range(RangeRequest::key("a")), [None, corrupt]),
        (Request::Lease(LeaseRequest::Renew { ids: vec![] }), [None, None]),
    ] {
        let mut member = Member::default();
        for (alarm, error) in [NoSpace(2), Corrupt(1)].into_iter().zip(errors) {
            alarms(&mut member, Activate(alarm)).unwrap();
            member.reopen();
            assert_eq!(member.propose(&request).err(), error, "{request:?}");
        }
        ask(&mut member, &Asker::Node, &request).unwrap();
    }
}

#[test]
fn a_group_holds_64_alarms() {
    let member = &mut Member::default();
    for alarm in (0..64).map(NoSpace) {
        assert_eq!(alarms(member, Activate(alarm)), Ok(vec![alarm]));
    }
    assert_eq!(alarms(member, Activate(NoSpace(64))), Err(KvError::TooManyAlarms));
    assert_eq!(alarms(member, Deactivate(NoSpace(0))), Ok(vec![NoSpace(0)]));
    assert_eq!(alarms(member, Deactivate(NoSpace(0))), Ok(vec![]));
    member.reopen();
    assert_eq!(alarms(member, List), Ok((1..64).map(NoSpace).collect()));
}
