//! Random requests, as lines of the case files. Few keys, values and leases, so that they meet.

use rand::{RngExt, SeedableRng, rngs::StdRng};

/// No more than twelve: beyond that, Go's sort no longer keeps equal items in their order.
const KEYS: [&str; 8] = ["a", "a\\0", "ab", "b", "c", "c/1", "c/2", "d"];
const VALUES: [&str; 4] = ["''", "1", "2", "10"];
const LEASES: i64 = 3;
/// Revisions are drawn from so far back.
const PAST: i64 = 12;

pub(crate) struct Requests {
    rng: StdRng,
    /// The store's revision.
    newest: i64,
}

impl Requests {
    pub(crate) fn new(seed: u64) -> Self {
        Self { rng: StdRng::seed_from_u64(seed), newest: 1 }
    }

    /// A request to a store at this revision.
    pub(crate) fn draw(&mut self, newest: i64) -> String {
        self.newest = newest;
        match self.rng.random_range(0..100) {
            0..25 => self.put(),
            25..42 => self.get(),
            42..57 => format!("stale {}", self.get()),
            57..64 => self.delete(true),
            64..92 => self.txn(2),
            92..95 => format!("compact {}", self.revision()),
            95..98 => format!("grant {}", self.lease()),
            _ => format!("revoke {}", self.lease()),
        }
    }

    fn pick(&mut self, words: &[&'static str]) -> &'static str {
        words[self.rng.random_range(0..words.len())]
    }

    /// Mostly a recent one, now and then one of the future.
    fn revision(&mut self) -> i64 {
        self.rng.random_range((self.newest - PAST).max(1)..=self.newest + 1)
    }

    fn lease(&mut self) -> i64 {
        self.rng.random_range(1..=LEASES)
    }

    /// Each of the options, with its chance in a hundred.
    fn some<const N: usize>(&mut self, options: [(u32, String); N]) -> String {
        let chosen = options.into_iter().filter(|(chance, _)| self.rng.random_ratio(*chance, 100));
        chosen.flat_map(|(_, option)| [" ".to_owned(), option]).collect()
    }

    fn span(&mut self, may_be_open: bool) -> String {
        let key = self.pick(&KEYS);
        match self.rng.random_range(0..10) {
            0..4 => key.to_owned(),
            4..6 => format!("{key} ..{}", self.pick(&KEYS)),
            6..8 if may_be_open => format!("{key} ..\\0"),
            _ => format!("{key} ..z"),
        }
    }

    fn put(&mut self) -> String {
        let options = [
            (30, "prev".to_owned()),
            (15, format!("lease={}", self.lease())),
            (4, "ignore_value".to_owned()),
            (6, "ignore_lease".to_owned()),
        ];
        format!("put {} {}{}", self.pick(&KEYS), self.pick(&VALUES), self.some(options))
    }

    fn get(&mut self) -> String {
        let options = [
            (25, format!("rev={}", self.revision())),
            (30, format!("limit={}", self.rng.random_range(1..4))),
            (35, format!("sort={}", self.pick(&["ascend", "descend"]))),
            (35, format!("by={}", self.pick(&["key", "version", "create", "mod", "value"]))),
            (15, "keys".to_owned()),
            (10, "count".to_owned()),
            (8, format!("minmod={}", self.revision())),
            (8, format!("maxmod={}", self.revision())),
            (8, format!("mincreate={}", self.revision())),
            (8, format!("maxcreate={}", self.revision())),
        ];
        format!("get {}{}", self.span(true), self.some(options))
    }

    fn delete(&mut self, may_be_open: bool) -> String {
        format!("del {}{}", self.span(may_be_open), self.some([(50, "prev".to_owned())]))
    }

    fn compare(&mut self) -> String {
        let (target, given) = match self.rng.random_range(0..6) {
            0 => ("ver", self.rng.random_range(0..4).to_string()),
            1 => ("create", "0".to_owned()),
            2 => ("create", self.revision().to_string()),
            3 => ("mod", self.revision().to_string()),
            4 => ("lease", self.rng.random_range(0..=LEASES).to_string()),
            _ => ("val", self.pick(&VALUES).to_owned()),
        };
        format!("{target} {} {} {given}", self.span(true), self.pick(&["=", "!=", ">", "<"]))
    }

    fn txn(&mut self, depth: u32) -> String {
        let operation = |requests: &mut Self| match requests.rng.random_range(0..10) {
            0..4 => requests.put(),
            // A deletion up to the last key can end etcd's process here: see `CRASHES_OF_ETCD`.
            4 => requests.delete(false),
            5 if depth > 0 => requests.txn(depth - 1),
            _ => requests.get(),
        };
        let compares = self.list(Self::compare);
        format!("txn [{compares}] [{}] [{}]", self.list(operation), self.list(operation))
    }

    fn list(&mut self, item: impl Fn(&mut Self) -> String) -> String {
        let count = self.rng.random_range(0..3);
        (0..count).map(|_| item(self)).collect::<Vec<_>>().join("; ")
    }
}
