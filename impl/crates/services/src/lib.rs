//! The built-in services (replicated state machines), by their names in the configuration.
//!
//! [`SERVICES`] is the registry used by the configuration, `roadstead dev`, the nodes and the
//! service tests.

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

use roadstead_base::state_machine::StateMachine;

#[cfg(feature = "evm")]
pub mod contract;
mod genesis;
mod initial;
pub mod ledger;

pub use genesis::check_new_genesis;
pub use roadstead_base::call::Call;
#[doc(inline)]
pub use roadstead_kv as kv;

/// A constructor for a service's empty state machine.
pub type Make = fn() -> Box<dyn StateMachine>;

/// All services, by name.
pub const SERVICES: &[(&str, Make)] = &[
    ("kv", || Box::<kv::Kv>::default()),
    #[cfg(feature = "evm")]
    ("contract", || Box::<contract::Contracts>::default()),
    ("utxo", || Box::new(ledger::Ledger::utxo())),
    ("ledger", || Box::<ledger::Ledger>::default()),
];

/// What a build with these services lacks; it stands behind the names of services in errors.
pub fn lacking(services: &[(&str, Make)]) -> &'static str {
    if services.iter().any(|(name, _)| *name == "contract") {
        ""
    } else {
        " (\"contract\" needs a build with the cargo feature `evm`)"
    }
}

/// The service of a group that does not specify one.
pub const DEFAULT: &str = "kv";

/// Creates a state machine for the named service. Returns `None` if the name is not in [`names`].
pub fn create(name: &str) -> Option<Box<dyn StateMachine>> {
    SERVICES.iter().find(|(known, _)| *known == name).map(|(_, make)| make())
}

/// The names of all services.
pub fn names() -> impl Iterator<Item = &'static str> {
    SERVICES.iter().map(|(name, _)| *name)
}

/// The service's name, if there is such a service.
pub fn known(name: &str) -> Option<&'static str> {
    names().find(|known| *known == name)
}

/// What [`known`] knows, for error messages.
pub fn allowed() -> String {
    allowed_among(SERVICES)
}

fn allowed_among(services: &[(&str, Make)]) -> String {
    let names: Vec<_> = services.iter().map(|(name, _)| format!("{name:?}")).collect();
    names.join(" or ") + lacking(services)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_build_that_lacks_a_service_names_the_cargo_feature() {
        let slim: Vec<_> = SERVICES.iter().copied().filter(|it| it.0 != "contract").collect();
        let end = r#""ledger" ("contract" needs a build with the cargo feature `evm`)"#;
        assert!(allowed_among(&slim).ends_with(end));
        assert_eq!(allowed().ends_with(end), !cfg!(feature = "evm"));
    }

    #[test]
    fn services_are_found_by_name() {
        assert!(names().all(|name| create(name).is_some() && known(name) == Some(name)));
        assert_eq!(names().next(), Some(DEFAULT));
        assert!(create("KV").is_none() && create("").is_none());
    }
}
