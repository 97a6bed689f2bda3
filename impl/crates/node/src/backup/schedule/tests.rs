use super::*;
use crate::tests::{DEADLINE, assert_says, member, options, raft, run, start, until};

fn plan(dir: &Path, interval: Duration) -> BackupSchedule {
    let mut plan = BackupSchedule::new(dir, interval, 2.try_into().unwrap());
    plan.interval = interval; // below the minimum
    plan
}

#[test]
fn only_a_complete_backup_with_data_replaces_older_ones() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let schedule = Schedule { plan: plan(dir.path(), DEADLINE), prefix: "n-".to_owned() };
        let node = start(options(&[raft(1, "text", &[1]), raft(2, "text", &[1])])).await;
        for group in [1, 2] {
            member(&node, group).barrier().await.unwrap();
        }
        let foreign = dir.path().join("m-19700101T000000Z.backup");
        fs::write(&foreign, "").unwrap();
        let save = |second| schedule.save(&node, Duration::from_secs(second));
        let kept = || {
            let (good, incomplete) = schedule.files().unwrap();
            (Vec::from_iter(good.iter().map(|it| it.0.as_secs())), incomplete.len())
        };
        assert_eq!(save(1).await.unwrap(), dir.path().join("n-19700101T000001Z.backup"));
        assert_says(save(2).await.unwrap_err(), "all groups are empty");
        assert_eq!(kept(), (vec![1], 0));
        for (group, second, expected) in [(1, 3, [1, 3]), (2, 4, [3, 4])] {
            member(&node, group).write("a").await.answer().unwrap();
            save(second).await.unwrap();
            assert_eq!(kept(), (expected.into(), 0));
        }
        member(&node, 2).write("bad").await.answer().unwrap_err();
        for second in [5, 6, 6] {
            assert_says(save(second).await.unwrap_err(), "1 of the groups are missing");
            assert_eq!(kept(), (vec![3, 4], 1));
        }
        assert!(foreign.exists());
    });
}

#[test]
fn the_schedule_retries_until_it_has_a_new_backup() {
    run(async {
        let (dir, options) = (tempfile::tempdir().unwrap(), options(&[raft(1, "text", &[1])]));
        fs::write(dir.path().join("00000000-node1-19700101T000001Z.backup"), "").unwrap();
        let begin = keep_schedule(plan(dir.path(), Duration::from_millis(5)), &options).unwrap();
        let node = start(options).await;
        assert_eq!(node.backup_age(), None);
        begin(node.clone()).unwrap();
        let is_old = || node.backup_age().unwrap() > Duration::from_secs(86_400);
        until(async || is_old()).await;
        member(&node, 1).write("a").await.answer().unwrap();
        until(async || !is_old()).await;
    });
}
