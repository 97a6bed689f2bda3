//! Limits the cost of a GraphQL query. async-graphql's own limits apply too late: its parser
//! recurses for each bracket, and its checks expand all fragments before they count.

use super::error;
use crate::group::{ANSWERED, Group};
use async_graphql::{
    Request, Response, ServerResult, Value,
    extensions::{Extension, ExtensionContext, ExtensionFactory, NextResolve, ResolveInfo},
    parser::types::{BaseType, ExecutableDocument, Selection, SelectionSet},
};
use std::sync::Arc;

pub(super) const QUERY_BYTES_MAX: usize = 16 << 10;
/// Opening brackets of a query, wherever they stand.
const BRACKETS_MAX: usize = 256;
/// Fields and fragments, with each fragment counted wherever it is used. GraphiQL's question for
/// the schema must fit.
const SELECTIONS_MAX: usize = 900;
/// Arguments of a field: the library reports an error for each of them and each other field of its
/// name.
const ARGUMENTS_MAX: usize = 4;
/// Every error of a field repeats the aliases above it.
const ALIAS_BYTES_MAX: usize = 64;
/// What a parsed value takes, without its text.
const VALUE_BYTES: usize = 128;
/// What a field of an answer takes, without its name and its text.
const FIELD_BYTES: usize = 512;

/// Checks a request of so many bytes before it runs, and gives it its group.
pub(super) fn admit(
    mut request: Request,
    bytes: usize,
    group: &Arc<Group>,
) -> ServerResult<Request> {
    let query = &request.query;
    if query.len() > QUERY_BYTES_MAX || query.matches(['{', '[', '(']).count() > BRACKETS_MAX {
        return Err(error(format!(
            "a query may have at most {QUERY_BYTES_MAX} bytes and {BRACKETS_MAX} opening \
             brackets; pass data as variables"
        )));
    }
    let bytes = bytes + request.variables.values().map(values).sum::<usize>() * VALUE_BYTES;
    let document = request.parsed_query()?;
    check_definitions(document)?;
    let operations = document.operations.iter().map(|(_, it)| &it.node.selection_set.node);
    let fragments = document.fragments.values().map(|it| &it.node.selection_set.node);
    let copies = copies(document, operations.chain(fragments).collect())?;
    // None is larger than the request.
    group.spend(copies.saturating_mul(bytes)).map_err(error)?;
    Ok(request.data(Arc::clone(group)))
}

fn values(value: &Value) -> usize {
    match value {
        Value::List(all) => 1 + all.iter().map(values).sum::<usize>(),
        Value::Object(all) => 1 + all.values().map(values).sum::<usize>(),
        _ => 1,
    }
}

/// No directive belongs on a definition, but the library copies its variables before it says so.
/// And it panics over the default of a list of an unknown type.
fn check_definitions(document: &ExecutableDocument) -> ServerResult<()> {
    let operations = || document.operations.iter().map(|(_, it)| &it.node);
    let variables = || operations().flat_map(|it| &it.variable_definitions).map(|it| &it.node);
    let mut directives = (operations().map(|it| &it.directives))
        .chain(variables().map(|it| &it.directives))
        .chain(document.fragments.values().map(|it| &it.node.directives));
    if directives.any(|it| !it.is_empty()) {
        return Err(error("directives on GraphQL definitions are not supported"));
    }
    if variables()
        .any(|it| it.default_value.is_some() && matches!(it.var_type.node.base, BaseType::List(_)))
    {
        return Err(error(
            "default values for list variables are not supported; pass the value explicitly",
        ));
    }
    Ok(())
}

/// How often these selections copy an argument or a variable, unless they are too many.
fn copies<'d>(
    document: &'d ExecutableDocument,
    mut open: Vec<&'d SelectionSet>,
) -> ServerResult<usize> {
    let (mut selections, mut copies) = (0, 0);
    while let Some(set) = open.pop() {
        selections += set.items.len();
        if selections > SELECTIONS_MAX {
            return Err(error(format!(
                "a query may have at most {SELECTIONS_MAX} fields; split the query"
            )));
        }
        for selection in set.items.iter().map(|it| &it.node) {
            let (inner, arguments) = match selection {
                Selection::Field(it)
                    if it.node.arguments.len() > ARGUMENTS_MAX
                        || it.node.response_key().node.len() > ALIAS_BYTES_MAX =>
                {
                    return Err(error(format!(
                        "a field may have at most {ARGUMENTS_MAX} arguments, and a name at most \
                         {ALIAS_BYTES_MAX} bytes"
                    )));
                }
                Selection::Field(it) => (Some(&it.node.selection_set), &it.node.arguments[..]),
                Selection::InlineFragment(it) => (Some(&it.node.selection_set), &[][..]),
                Selection::FragmentSpread(it) => {
                    let fragment = document.fragments.get(&it.node.fragment_name.node);
                    (fragment.map(|it| &it.node.selection_set), &[][..])
                }
            };
            open.extend(inner.map(|it| &it.node));
            let of_directives = selection.directives().iter().flat_map(|it| &it.node.arguments);
            for (_, value) in arguments.iter().chain(of_directives) {
                copies += 1 + value.node.to_string().matches('$').count();
            }
        }
    }
    Ok(copies)
}

/// An answer that became too large is one error, and not one for each field that was left out.
pub(super) fn whole(answer: Response, group: &Group) -> Response {
    group.spend(0).map_or_else(|why| Response::from_errors(vec![error(why)]), |()| answer)
}

/// Counts each field as it is resolved: aliases and lists multiply what a group has answered.
pub(super) struct CountsFields;

impl ExtensionFactory for CountsFields {
    fn create(&self) -> Arc<dyn Extension> {
        Arc::new(Self)
    }
}

#[async_graphql::async_trait::async_trait]
impl Extension for CountsFields {
    async fn resolve(
        &self,
        context: &ExtensionContext<'_>,
        info: ResolveInfo<'_>,
        next: NextResolve<'_>,
    ) -> ServerResult<Option<Value>> {
        let group = context.data::<Arc<Group>>().map_err(|missing| error(missing.message))?;
        group.spend(FIELD_BYTES + info.alias.map_or(0, str::len)).map_err(error)?;
        let value = next.run(context, info).await?;
        let bytes = match &value {
            Some(Value::String(text)) => text.len() * ANSWERED,
            // `__typename` is answered without a call of this.
            Some(Value::Object(fields)) => {
                fields.keys().map(|name| FIELD_BYTES / 4 + name.len()).sum()
            }
            _ => 0,
        };
        group.spend(bytes).map(|()| value).map_err(error)
    }
}
