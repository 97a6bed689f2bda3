//! One group's id, or a range of them.

use roadstead_spec::{GroupId, cluster::GROUPS_MAX};
use std::{fmt, str::FromStr};

/// Groups of one command at most.
const COUNT_MAX: i64 = GROUPS_MAX as i64;

/// Both ends are included. They are wider than an id, so that a wrong one gets an answer that says
/// what is allowed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ids {
    /// The lowest id.
    pub first: i64,
    /// The highest id.
    pub last: i64,
}

impl Ids {
    /// Every id.
    pub const ALL: Self = Self { first: 0, last: i32::MAX as i64 };

    /// Parses ids that groups can have.
    pub fn valid(text: &str) -> Result<Self, String> {
        let ids: Self = text.parse()?;
        let is_valid = ids.first >= 0 && ids.last <= Self::ALL.last;
        is_valid.then_some(ids).ok_or_else(|| format!("group ids are in 0..={}", i32::MAX))
    }

    /// The fewest ranges that cover these ascending ids, each short enough for one command.
    pub fn covering(ids: impl IntoIterator<Item = i32>) -> Vec<Self> {
        let mut ranges: Vec<Self> = Vec::new();
        for id in ids.into_iter().map(i64::from) {
            match ranges.last_mut() {
                Some(range) if id - range.first < COUNT_MAX => range.last = id,
                _ => ranges.push(Self { first: id, last: id }),
            }
        }
        ranges
    }

    /// The ids as an argument of a command.
    pub fn argument(self) -> String {
        self.single().map_or_else(|| format!("{}..{}", self.first, self.last), |id| id.to_string())
    }

    /// The id, unless this is a range.
    pub fn single(self) -> Option<i32> {
        self.first.try_into().ok().filter(|_| self.first == self.last)
    }

    /// Whether the id is one of these.
    pub fn contains(self, id: i32) -> bool {
        (self.first..=self.last).contains(&id.into())
    }

    /// The first and the last of [valid](Self::valid) ids.
    pub fn ends(self) -> [GroupId; 2] {
        [self.first, self.last].map(|it| GroupId::new(it as i32).unwrap_or_default())
    }
}

impl FromStr for Ids {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let ends = ["..=", "...", "..", "…"].iter().find_map(|dots| text.split_once(dots));
        let (first, last) = ends.unwrap_or((text, text));
        let (Ok(first), Ok(last)) = (first.trim().parse::<i64>(), last.trim().parse::<i64>())
        else {
            return Err("expected a whole number, or a range such as 1..1000".to_owned());
        };
        match last.checked_sub(first) {
            _ if last < first => Err(format!("write the lower id first: {last}..{first}")),
            Some(more) if more < COUNT_MAX => Ok(Self { first, last }),
            _ => Err(format!("one command takes at most {COUNT_MAX} groups")),
        }
    }
}

impl fmt::Display for Ids {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { first, last } if first == last => write!(f, "group {first}"),
            Self { first, last } => write!(f, "groups {first}..{last}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Ids;

    #[test]
    fn covering_ranges_are_valid_arguments() {
        let ranges = Ids::covering([0, 7, 99_999, 100_000, 1_000_000_001, 1_000_000_020]);
        let arguments = Vec::from_iter(ranges.iter().map(|it| it.argument()));
        assert_eq!(arguments, ["0..99999", "100000", "1000000001..1000000020"]);
        assert_eq!(Vec::from_iter(arguments.iter().map(|it| Ids::valid(it).unwrap())), ranges);
    }

    #[test]
    fn ranges_are_read_as_people_type_them() {
        for text in ["1..1000", "1..=1000", "1...1000", "1…1000", " 1 .. 1000"] {
            assert_eq!(text.parse(), Ok(Ids { first: 1, last: 1_000 }), "{text}");
        }
        assert_eq!("-7".parse(), Ok(Ids { first: -7, last: -7 }));
        for (text, why) in [
            ("1-1000", "such as 1..1000"),
            ("1..", "such as 1..1000"),
            ("9..1", "1..9"),
            ("0..100000", "at most 100000"),
            ("-9223372036854775808..1", "at most 100000"),
        ] {
            assert!(text.parse::<Ids>().unwrap_err().contains(why), "{text}");
        }
    }
}
