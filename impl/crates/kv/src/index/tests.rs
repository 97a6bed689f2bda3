//! Checks the tree against an ordered map.

use super::{tree::FANOUT, *};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::collections::BTreeMap;

type Model = BTreeMap<Vec<u8>, History>;

/// Keys that are prefixes of each other, end in zeros, tie in their first bytes, or overflow.
fn key(random: &mut StdRng, seed: u64) -> Vec<u8> {
    const STEMS: [&[u8]; 7] = [
        b"",
        b"/registry/pods/default/web-",
        b"/registry/pods/default-2/web-",
        &[0; 5],
        &[255; 254],
        &[255; 300],
        &[1; 256],
    ];
    let stem = match seed % 4 {
        0 => return random.random::<[u8; 16]>().into(),
        1 => STEMS[random.random_range(1..3)],
        _ => STEMS[random.random_range(0..STEMS.len())],
    };
    let rest = (0..random.random_range(0..9)).map(|_| [0, 1, 255][random.random_range(0..3)]);
    [stem, &Vec::from_iter(rest)].concat()
}

fn change(main: i64, before: Option<&History>, is_put: bool) -> History {
    let first = Generation { create: main, version: 1 };
    let generation = before.and_then(History::live).map_or(first, |(_, it)| it);
    History::new(Revision { main, sub: 0 }, 1, is_put.then_some(generation))
}

/// Removes most of the first keys within bounds, and adds tombstones to the others.
fn thin_out<const N: usize>(
    (tree, model): (&mut Tree<N>, &mut Model),
    bounds: Bounds<'_>,
    main: i64,
    random: &mut StdRng,
) {
    let keys = model.range::<[u8], _>(bounds).take(random.random_range(0..400));
    let mut keys = Vec::from_iter(keys.map(|(key, _)| key.clone())).into_iter();
    let kept = random.random_range(0..4);
    tree.visit(bounds, &mut |key, history| {
        let Some(expected) = keys.next() else { return Visit::Stop };
        assert_eq!(key.to_vec(), expected);
        if random.random_ratio(kept, 8) {
            history.push(&change(main, None, false));
            model.insert(expected, history.clone());
            Visit::Next
        } else {
            model.remove(&expected);
            Visit::Remove
        }
    });
    assert_eq!(keys.next(), None);
}

fn compare_with_model<const N: usize>(seed: u64) {
    let random = &mut StdRng::seed_from_u64(seed);
    let (mut tree, mut model) = (Tree::<N>::default(), Model::new());
    let keys = Vec::from_iter((0..600).map(|_| key(random, seed)));
    for main in 1..1_500 {
        let [key, one, other] = [(); 3].map(|()| &keys[random.random_range(0..keys.len())][..]);
        let (start, end) = (one.min(other), one.max(other));
        let end = [Bound::Included(end), Bound::Excluded(end), Bound::Unbounded];
        let start = if random.random_ratio(1, 4) { &[] } else { start };
        let bounds = (Bound::Included(start), end[random.random_range(0..3)]);
        if random.random_ratio(1, 120) {
            thin_out((&mut tree, &mut model), bounds, main, random);
        } else {
            let next = change(main, model.get(key), random.random_ratio(3, 4));
            model.entry(key.into()).and_modify(|it| it.push(&next)).or_insert(next.clone());
            tree.add(key, |_| next);
        }
        for key in [key, one] {
            assert_eq!(tree.get(key).map(|it| it.last), model.get(key).map(|it| it.last), "{seed}");
        }
        if main % 8 == 0 {
            let expected = model.range::<[u8], _>(bounds);
            let found = tree.range(bounds).map(|(key, it)| (key.to_vec(), key.len(), it.last));
            let items = expected.clone().map(|(key, it)| (key.clone(), key.len(), it.last));
            assert!(found.eq(items), "{seed}");
            let at = (main - random.random_range(0..30)).max(0);
            let live = expected.clone().filter(|(_, it)| it.put_at(at).is_some()).count();
            let counted = tree.count(bounds, at);
            assert_eq!((counted.keys, counted.live), (expected.count(), live), "{seed}");
        }
    }
}

#[test]
fn the_tree_behaves_like_an_ordered_map() {
    for seed in 0..8 {
        // With small nodes, a few keys make a deep tree.
        compare_with_model::<4>(seed);
        compare_with_model::<8>(seed);
        compare_with_model::<FANOUT>(seed);
    }
}

#[test]
fn a_span_that_does_not_end_after_its_start_is_empty() {
    let is_empty = |end: &str| Span::new(b"b", end.as_bytes()).bounds().is_none();
    assert_eq!(["a", "b", "b\0", "", "\0"].map(is_empty), [true, true, false, false, false]);
}

#[test]
fn changes_are_paged_by_whole_revisions() {
    let random = &mut StdRng::seed_from_u64(1);
    let (mut index, mut log, span) = (Index::default(), Vec::new(), Span::new(&[0], &[0]));
    for main in 1..20 {
        for (key, sub) in (0..5).filter(|_| main == 1 || random.random_ratio(1, 2)).zip(0..) {
            index.put(&[key], Revision { main, sub }, 1);
            log.push(Revision { main, sub });
        }
    }
    for (from, count) in (1..22).flat_map(|from| (1..12).map(move |count| (from, count))) {
        let mut page = Vec::from_iter(log.iter().copied().filter(|it| it.main >= from));
        let through = page.get(count).map(|_| page[count - 1].main);
        page.retain(|it| it.main <= through.unwrap_or(i64::MAX));
        assert_eq!(index.changes(span, from, count, 5), Some((page, through)), "{from} {count}");
        assert_eq!(index.changes(span, from, count, 4), None);
    }
}
