//! Registers values that were read just now with the encoder of OpenMetrics.

use prometheus_client::{
    encoding::{EncodeMetric, MetricEncoder, NoLabelSet},
    metrics::MetricType,
    registry::Registry,
};
use roadstead_store::stats::{BOUNDS_US, Histogram};
use std::fmt;

pub(super) const NO_LABELS: [(&str, &str); 0] = [];

/// Values of one name, each with its labels.
#[derive(Debug)]
struct Values {
    kind: Kind,
    values: Vec<(Vec<(&'static str, String)>, f64)>,
}

#[derive(Clone, Copy, Debug)]
pub(super) enum Kind {
    Counter,
    Gauge,
}

impl Kind {
    fn encode(self, encoder: &mut MetricEncoder<'_>, value: &f64) -> Result<(), fmt::Error> {
        match self {
            Self::Counter => encoder.encode_counter::<NoLabelSet, _, u64>(value, None),
            Self::Gauge => encoder.encode_gauge(value),
        }
    }
}

impl EncodeMetric for Values {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for (labels, value) in &self.values {
            if labels.is_empty() {
                self.kind.encode(&mut encoder, value)?;
            } else {
                self.kind.encode(&mut encoder.encode_family(labels)?, value)?;
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        match self.kind {
            Kind::Counter => MetricType::Counter,
            Kind::Gauge => MetricType::Gauge,
        }
    }
}

pub(super) fn one(registry: &mut Registry, kind: Kind, name: &str, help: &str, value: f64) {
    registry.register(name, help, Values { kind, values: vec![(Vec::new(), value)] });
}

pub(super) fn many<'a, T: 'a>(
    registry: &mut Registry,
    kind: Kind,
    (name, help): (&str, &str),
    items: impl IntoIterator<Item = &'a T>,
    of: impl Fn(&T) -> (Vec<(&'static str, String)>, f64),
) {
    registry.register(name, help, Values { kind, values: items.into_iter().map(of).collect() });
}

/// Durations under one name.
#[derive(Debug)]
struct Times(Vec<Series>);

/// A histogram in seconds, with its labels.
#[derive(Debug)]
struct Series {
    labels: Vec<(&'static str, String)>,
    sum: f64,
    /// Upper bounds and counts; not cumulative.
    buckets: Vec<(f64, u64)>,
}

impl EncodeMetric for Times {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> Result<(), fmt::Error> {
        for Series { labels, sum, buckets } in &self.0 {
            let count = buckets.iter().map(|(_, count)| count).sum();
            if labels.is_empty() {
                encoder.encode_histogram::<NoLabelSet>(*sum, count, buckets, None)?;
            } else {
                encoder
                    .encode_family(labels)?
                    .encode_histogram::<NoLabelSet>(*sum, count, buckets, None)?;
            }
        }
        Ok(())
    }

    fn metric_type(&self) -> MetricType {
        MetricType::Histogram
    }
}

/// Upper bounds of a histogram's buckets, in seconds.
fn bounds() -> impl Iterator<Item = f64> {
    BOUNDS_US.iter().map(|us| *us as f64 / 1e6).chain([f64::INFINITY])
}

pub(super) fn times<S: ToString>(
    registry: &mut Registry,
    name: &str,
    help: &str,
    histograms: &[(impl AsRef<[(&'static str, S)]>, &Histogram)],
) {
    let series = histograms.iter().map(|(labels, histogram)| {
        let labels =
            labels.as_ref().iter().map(|(name, value)| (*name, value.to_string())).collect();
        Series {
            labels,
            sum: histogram.sum().as_secs_f64(),
            buckets: bounds().zip(histogram.counts()).collect(),
        }
    });
    registry.register(name, help, Times(series.collect()));
}
