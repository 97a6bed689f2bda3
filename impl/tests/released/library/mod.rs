//! One program per release, which uses every item that the release's crate page offered and the
//! types in their signatures. If one no longer compiles, neither do the programs of users: change
//! the library, not the program. These files only grow. From 0.3 on, a program omits what an
//! earlier one uses.
//!
//! Most of a program is there to be compiled, not run:
//!
//! | item | how it is used |
//! |---|---|
//! | struct | a literal without `..`; with private fields, each public one is read |
//! | enum | a match without `_`, unless it is `#[non_exhaustive]` |
//! | function | a pointer of its type; if generic, `const` or `async`, a call from its like |
//! | constant | a constant of its type |
//! | trait | implemented with the required methods alone, and with all |
//! | trait implementation | `implements!` |
//! | second path to an item | a function from the one type to the other |
//!
//! The crate page lets the inside of a node (`store`, `port`, `applier`) change. Its types are here
//! whole if an offered signature names them, and only by name and traits if another inner type
//! does. The statistics in an `Observation` are read field by field, so that they can grow.
#![allow(dead_code, reason = "compiling is the test")]
#![allow(unused_must_use, reason = "a later release may add a warning")]
#![allow(deprecated, reason = "a program keeps the names of its release")]
#![allow(
    clippy::too_many_arguments,
    clippy::type_complexity,
    clippy::result_large_err,
    reason = "the signatures are the release's"
)]

/// Compiles if the type has these traits.
macro_rules! implements {
    ($type:ty: $($bounds:tt)+) => {
        const _: () = {
            const fn check<T: $($bounds)+>() {}
            check::<$type>()
        };
    };
}

mod v0_1;
mod v0_2;
mod v0_3;

/// Compiles if the value has this type.
fn typed<T>(_: T) {}
