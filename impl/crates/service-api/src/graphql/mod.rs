//! GraphQL for groups of the services `ledger`, `utxo` and `kv`.

mod kv;
mod ledger;
mod limits;
pub mod socket;

use crate::group::Group;
use async_graphql::{Context, Request, Response, ServerError};
use roadstead_kv::Asker;
use std::sync::Arc;

/// The schema of a service.
#[derive(Clone, Copy, PartialEq)]
pub enum Schema {
    /// Of `kv`. It has no subscriptions.
    Kv,
    /// Of `ledger` and `utxo`.
    Ledger,
}

impl Schema {
    /// `None` if the service has none.
    pub fn of(service: &str) -> Option<Self> {
        match service {
            "kv" => Some(Self::Kv),
            "ledger" | "utxo" => Some(Self::Ledger),
            _ => None,
        }
    }

    /// Runs a query or mutation. Fails if `body` is not a GraphQL request.
    pub async fn execute(
        self,
        group: &Arc<Group>,
        asker: Option<Asker>,
        body: &[u8],
    ) -> serde_json::Result<Response> {
        let request: Request = serde_json::from_slice(body)?;
        let answer = match (limits::admit(request.data(asker), body.len(), group), self) {
            (Ok(request), Self::Kv) => kv::SCHEMA.execute(request).await,
            (Ok(request), Self::Ledger) => ledger::SCHEMA.execute(request).await,
            (Err(error), _) => Response::from_errors(vec![error]),
        };
        Ok(limits::whole(answer, group))
    }
}

/// The group that a resolver is asked about.
fn group<'a>(context: &Context<'a>) -> async_graphql::Result<&'a Arc<Group>> {
    context.data()
}

fn error(why: impl ToString) -> ServerError {
    ServerError::new(why.to_string(), None)
}

#[cfg(test)]
mod tests {
    use std::{env, fs};

    /// Goal: no schema changes unnoticed. `ROADSTEAD_REWRITE=1` writes the files.
    #[test]
    fn the_schemas_are_those_of_the_documents() {
        for (name, schema) in
            [("kv", super::kv::SCHEMA.sdl()), ("ledger", super::ledger::SCHEMA.sdl())]
        {
            let file =
                format!("{}/../../../docs/use/services/{name}.graphql", env!("CARGO_MANIFEST_DIR"));
            if env::var_os("ROADSTEAD_REWRITE").is_some() {
                fs::write(&file, &schema).unwrap();
            }
            assert_eq!(fs::read_to_string(&file).unwrap(), schema, "{file}");
        }
    }
}
