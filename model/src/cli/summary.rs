//! The short table of a `check` that found nothing.

use crate::{
    catalog::Catalog,
    report::{Checked, Lines, Strolled, count, table},
};

/// The catalog lists the main models first. The rest share one row.
const MODELS_MAX: usize = 6;

pub(super) fn by_model(catalog: &Catalog, checked: &[Checked], strolled: &[Strolled]) -> String {
    let mut models = Vec::from_iter(catalog.models.iter().map(|model| model.name));
    models.retain(|name| {
        checked.iter().any(|it| it.model == *name) || strolled.iter().any(|it| it.model == *name)
    });
    let (main, rest) = models.split_at(models.len().min(MODELS_MAX));
    let mut rows =
        table(&["model", ">exhaustive searches", ">states", ">max depth", ">random steps"]);
    for names in main.chunks(1).chain([rest]) {
        let name = match names {
            [] => continue,
            [name] => (*name).to_owned(),
            _ => format!("{} others", names.len()),
        };
        let searches = || checked.iter().filter(|it| names.contains(&it.model));
        let walks = strolled.iter().filter(|it| names.contains(&it.model));
        rows.add_row([
            name,
            searches().count().to_string(),
            count(searches().map(|it| it.states).sum()),
            searches().map(|it| it.depth).max().unwrap_or(0).to_string(),
            count(walks.map(|it| it.steps).sum()),
        ]);
    }
    rows.text()
}
