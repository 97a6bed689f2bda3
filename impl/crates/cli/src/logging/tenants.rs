//! Adds the field `tenant` to each line whose `group` belongs to one.

use roadstead_base::tenant_names;
use roadstead_config::LogFormat;
use roadstead_spec::{GroupId, tenant::TenantName};
use std::fmt;
use tracing::{Event, Subscriber, field::Field};
use tracing_subscriber::{
    fmt::{FmtContext, FormatEvent, FormatFields, format::Writer},
    registry::LookupSpan,
};

/// Wraps the formatter of the given format.
pub(super) struct WithTenant<F>(pub(super) F, pub(super) LogFormat);

impl<S, N, F> FormatEvent<S, N> for WithTenant<F>
where
    S: Subscriber + for<'a> LookupSpan<'a>,
    N: for<'a> FormatFields<'a> + 'static,
    F: FormatEvent<S, N>,
{
    fn format_event(
        &self,
        context: &FmtContext<'_, S, N>,
        mut writer: Writer<'_>,
        event: &Event<'_>,
    ) -> fmt::Result {
        let Self(inner, format) = self;
        let Some(tenant) = missing_tenant(event) else {
            return inner.format_event(context, writer, event);
        };
        // `tracing` cannot add a field to an event. A name is a DNS label, and needs no escaping.
        let mut line = String::new();
        inner.format_event(context, Writer::new(&mut line), event)?;
        match (format, line.trim_end().strip_suffix('}')) {
            (LogFormat::Json, Some(fields)) => {
                writeln!(writer, r#"{fields},"tenant":"{tenant}"}}"#)
            }
            _ => writeln!(writer, "{} tenant={tenant}", line.trim_end()),
        }
    }
}

fn missing_tenant(event: &Event<'_>) -> Option<TenantName> {
    let (mut group, mut is_named) = (None, false);
    event.record(&mut |field: &Field, value: &dyn fmt::Debug| match field.name() {
        "group" => group = format!("{value:?}").parse().ok().and_then(GroupId::new),
        "tenant" => is_named = true,
        _ => {}
    });
    tenant_names::of(group.filter(|_| !is_named)?)
}
