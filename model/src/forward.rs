//! One copy of a protocol's core for all of its mutants.
//!
//! `step_with::<R>` compiles the whole core for each `R`. Mutants instead share one copy, which
//! calls their rules through function pointers. Production's rules keep their static dispatch.

/// Defines `step::<R>`, which behaves like `step_with::<R>`, from the signatures of `Rules`.
/// Generic rules have no pointer, and are implemented in a final block.
macro_rules! forward_rules {
    (
        $(fn $rule:ident $(<$life:lifetime>)? ($($arg:ident: $type:ty),*) -> $result:ty;)*
        $({ $($generic:item)* })?
    ) => {
        struct Table {
            $($rule: $(for<$life>)? fn($($type),*) -> $result,)*
        }

        thread_local! {
            /// The rules of this thread's latest step. Steps do not nest.
            static TABLE: std::cell::Cell<Option<&'static Table>> =
                const { std::cell::Cell::new(None) };
        }

        struct Forwarded;

        // A rule that is missing here would ignore the mutants that override it.
        #[deny(clippy::missing_trait_methods)]
        impl Rules for Forwarded {
            $(fn $rule $(<$life>)? ($($arg: $type),*) -> $result {
                (TABLE.get().expect("`step` selects the rules").$rule)($($arg),*)
            })*
            $($($generic)*)?
        }

        pub(super) fn step<R: Rules>(
            params: &Params,
            state: &mut State,
            event: Event,
            out: &mut Vec<Effect>,
        ) {
            TABLE.set(Some(const { &Table { $($rule: R::$rule,)* } }));
            shared_step(params, state, event, out);
        }

        #[inline(never)]
        fn shared_step(params: &Params, state: &mut State, event: Event, out: &mut Vec<Effect>) {
            step_with::<Forwarded>(params, state, event, out);
        }
    };
}

pub(crate) use forward_rules;
