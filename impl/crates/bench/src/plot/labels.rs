//! Short texts for the numbers in a chart.

/// A number of requests, short.
pub(super) fn count(value: f64) -> String {
    match value {
        v if v >= 1e6 => trim(v / 1e6, "M"),
        v if v >= 10_000.0 => trim(v / 1e3, "k"),
        v if v >= 1_000.0 => format!("{},{:03}", (v.round() / 1e3).floor(), v.round() % 1e3),
        v => trim(v, ""),
    }
}

/// A value of an axis that reaches to `largest`, with the unit of all its values.
pub(super) fn tick(value: f64, largest: f64) -> String {
    match largest {
        _ if value == 0.0 => "0".to_owned(),
        l if l >= 10e6 => trim(value / 1e6, "M"),
        l if l >= 10e3 => trim(value / 1e3, "k"),
        _ => count(value),
    }
}

/// A latency, short.
pub(super) fn latency(seconds: f64) -> String {
    match seconds {
        s if s < 0.999_5e-3 => trim(s * 1e6, " µs"),
        s if s < 0.999_5 => trim(s * 1e3, " ms"),
        s => trim(s, " s"),
    }
}

/// Three significant digits at most, without zeros at the end.
fn trim(value: f64, unit: &str) -> String {
    let digits = if value >= 100.0 {
        0
    } else if value >= 10.0 {
        1
    } else {
        2
    };
    let text = format!("{value:.digits$}");
    let text =
        if text.contains('.') { text.trim_end_matches('0').trim_end_matches('.') } else { &text };
    format!("{text}{unit}")
}

#[cfg(test)]
mod tests {
    use super::{count, latency, tick};

    #[test]
    fn labels_are_short() {
        let counts = [
            (0.0, "0"),
            (950.0, "950"),
            (1_069.2, "1,069"),
            (1_005.0, "1,005"),
            (26_000.0, "26k"),
            (12_841.0, "12.8k"),
            (1.5e6, "1.5M"),
        ];
        assert!(
            counts.iter().all(|(value, text)| count(*value) == *text),
            "{:?}",
            counts.map(|(value, _)| count(value))
        );
        let ticks = [
            (0.0, 12e3, "0"),
            (8e3, 12e3, "8k"),
            (8e3, 9e3, "8,000"),
            (2.5e6, 1e7, "2.5M"),
            (500.0, 12e3, "0.5k"),
        ];
        assert!(ticks.iter().all(|(value, largest, text)| tick(*value, *largest) == *text));
        let latencies = [(0.00002, "20 µs"), (0.001, "1 ms"), (0.0123, "12.3 ms"), (2.0, "2 s")];
        assert!(
            latencies.iter().all(|(value, text)| latency(*value) == *text),
            "{:?}",
            latencies.map(|(value, _)| latency(value))
        );
    }
}
