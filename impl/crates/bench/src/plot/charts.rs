//! Draws the charts with plotters: one of throughput, and one of latencies for each workload.

use std::io;

use plotters::{
    coord::Shift,
    prelude::*,
    style::text_anchor::{HPos, Pos, VPos},
};

use super::{
    labels::{count, latency, tick},
    series::{Case, Figure},
};
use crate::ratio::median;

type Area<'a> = DrawingArea<SVGBackend<'a>, Shift>;
type Error = DrawingAreaErrorKind<io::Error>;

/// Sizes in pixels. The height of the picture follows from the number of charts.
const WIDTH: u32 = 960;
const MARGIN: u32 = 24;
const HEADER_HEIGHT: u32 = 68;
const CHART_HEIGHT: u32 = 300;

/// Colours of series, which people with any of the common kinds of colour blindness tell apart.
/// Source: Okabe and Ito, "Color Universal Design", 2008.
const COLOURS: [RGBColor; 6] = [
    RGBColor(0x00, 0x72, 0xb2),
    RGBColor(0xd5, 0x5e, 0x00),
    RGBColor(0x00, 0x9e, 0x73),
    RGBColor(0xcc, 0x79, 0xa7),
    RGBColor(0xe6, 0x9f, 0x00),
    RGBColor(0x56, 0xb4, 0xe9),
];
const TEXT: RGBColor = RGBColor(0x1f, 0x29, 0x37);
const GREY: RGBColor = RGBColor(0x6b, 0x72, 0x80);
const GRID: RGBColor = RGBColor(0xe5, 0xe7, 0xeb);

/// The quantiles that have a label on the axis and a dot on each curve.
const NAMED: [(f64, &str); 7] = [
    (0.5, "p50"),
    (0.9, "p90"),
    (0.99, "p99"),
    (0.999, "p99.9"),
    (0.9999, "p99.99"),
    (0.99999, "p99.999"),
    (1.0, "max"),
];

/// The whole picture: title, legend, throughput, and latencies in two columns.
pub(super) fn svg(title: &str, figure: &Figure) -> Result<String, Error> {
    let (rows, columns) = (figure.cases.len().div_ceil(2), figure.cases.len().min(2));
    let height = 2 * MARGIN + HEADER_HEIGHT + (1 + rows as u32) * CHART_HEIGHT;
    let mut svg = String::new();
    {
        let page = SVGBackend::with_string(&mut svg, (WIDTH, height)).into_drawing_area();
        page.fill(&WHITE)?;
        let (top, charts) =
            page.margin(MARGIN, MARGIN, MARGIN, MARGIN).split_vertically(HEADER_HEIGHT);
        let (bars, curves) = charts.split_vertically(CHART_HEIGHT);
        header(&top, title, figure)?;
        throughput(&bars, figure)?;
        for (area, case) in curves.split_evenly((rows, columns)).iter().zip(&figure.cases) {
            latencies(area, case)?;
        }
        page.present()?;
    }
    Ok(svg)
}

fn header(area: &Area, title: &str, figure: &Figure) -> Result<(), Error> {
    area.draw_text(title, &bold(20.0), (0, 0))?;
    area.draw_text(&figure.circumstances, &font(12.0).color(&GREY), (0, 26))?;
    let mut left = 0;
    for (number, name) in figure.names.iter().enumerate() {
        area.draw(&Rectangle::new([(left, 47), (left + 12, 59)], colour(number).filled()))?;
        area.draw_text(name, &bold(13.0), (left + 18, 48))?;
        left += 42 + width_of(name, 13.0) as i32;
    }
    Ok(())
}

/// A bar for each workload and name: the median of its runs, with a whisker over their range.
fn throughput(area: &Area, figure: &Figure) -> Result<(), Error> {
    area.draw_text("Throughput, requests per second", &bold(14.0), (0, 8))?;
    let rates = figure.cases.iter().flat_map(|case| case.series.values()).flat_map(|it| &it.rates);
    // With room for the label above the highest bar. plotters needs a finite axis.
    let top = (rates.copied().fold(1.0, f64::max) * 1.15).min(1e15);
    let cases = figure.cases.len() as f64;
    let mut chart = ChartBuilder::on(area)
        .margin_top(34)
        .margin_bottom(44)
        .y_label_area_size(52)
        .build_cartesian_2d(0.0..cases, 0.0..top)?;
    chart
        .configure_mesh()
        .disable_x_mesh()
        .max_light_lines(0)
        .bold_line_style(GRID)
        .axis_style(GRID)
        .label_style(font(11.0).color(&GREY))
        .y_labels(8)
        .y_label_formatter(&|rate| tick(*rate, top))
        .draw()?;
    let plot = chart.plotting_area();
    let label = |text: &str, at: (f64, f64), down: i32, style: TextStyle<'static>| {
        let style = style.pos(Pos::new(HPos::Center, VPos::Top));
        plot.draw(&(EmptyElement::at(at) + Text::new(text.to_owned(), (0, down), style)))
    };
    // Each workload has one unit of the axis, which is so many pixels.
    let unit = f64::from(plot.dim_in_pixel().0) / cases;
    for (number, case) in figure.cases.iter().enumerate() {
        let middle = number as f64 + 0.5;
        let lines = match case.title.rsplit_once(", ") {
            Some((operation, step)) if width_of(&case.title, 12.0) > unit => vec![operation, step],
            _ => vec![case.title.as_str()],
        };
        for (line, down) in lines.into_iter().zip([8, 23]) {
            label(line, (middle, 0.0), down, font(12.0).color(&TEXT))?;
        }
        let bars = case.series.len() as f64;
        let width = (0.7 / bars).min(64.0 / unit);
        for (place, (name, series)) in case.series.iter().enumerate() {
            let x = middle + (place as f64 + 0.5 - bars / 2.0) * width;
            let rates = || series.rates.iter().copied();
            let rate = median(rates()).unwrap_or(0.0);
            let (least, most) = (rates().fold(rate, f64::min), rates().fold(rate, f64::max));
            let corners = [(x - 0.47 * width, rate), (x + 0.47 * width, 0.0)];
            plot.draw(&Rectangle::new(corners, colour(*name).filled()))?;
            if most > least {
                let (left, right) = (x - 5.0 / unit, x + 5.0 / unit);
                let end = |y| [(x, y), (left, y), (right, y), (x, y)];
                plot.draw(&PathElement::new([end(least), end(most)].concat(), TEXT))?;
            }
            let fits = width_of(&count(rate), 12.0) <= width * unit;
            let (text, size) = if fits { (count(rate), 12.0) } else { (tick(rate, top), 9.0) };
            label(&text, (x, most), -15, bold(size))?;
        }
    }
    Ok(())
}

/// A curve for each name. Both axes are logarithmic, so that p50 and p99.99 can be read alike.
fn latencies(area: &Area, case: &Case) -> Result<(), Error> {
    area.draw_text(&format!("Latency by percentile, {}", case.title), &bold(14.0), (0, 8))?;
    // The fastest requests are of no interest, and the line to them would be steep.
    let is_shown = |(quantile, _): &&(f64, f64)| *quantile >= 0.05;
    let points = || case.series.values().flat_map(|series| &series.curve).filter(is_shown);
    let values = || points().map(|(_, value)| *value).filter(|value| *value > 0.0);
    let Some(smallest) = values().reduce(f64::min) else { return Ok(()) };
    let ticks = round_values(smallest, values().fold(smallest, f64::max));
    let (low, high) = (ticks[0], ticks[ticks.len() - 1]);
    let rarest = points().map(|(quantile, _)| *quantile).filter(|it| *it < 1.0).fold(0.5, f64::max);
    // One request of so many is slower. The maximum stands a little right of the rarest quantile.
    let x = |quantile: f64| (1.0 / (1.0 - quantile.min(1.0))).min(4.0 / (1.0 - rarest));
    let named = || NAMED.into_iter().filter(|(it, _)| *it <= rarest || *it == 1.0);
    let mut chart = ChartBuilder::on(area)
        .margin_top(34)
        .margin_right(28)
        .x_label_area_size(40)
        .y_label_area_size(52)
        .build_cartesian_2d(
            (1.0..x(1.0)).log_scale().with_key_points(named().map(|(it, _)| x(it)).collect()),
            (low..high).log_scale().with_key_points(ticks),
        )?;
    chart
        .configure_mesh()
        .bold_line_style(GRID)
        .axis_style(GRID)
        .label_style(font(11.0).color(&GREY))
        .x_label_formatter(&|at| named().filter(|it| x(it.0) == *at).map(|it| it.1).collect())
        .y_label_formatter(&|seconds| latency(*seconds))
        .draw()?;
    let plot = chart.plotting_area();
    let place = |(quantile, value): &(f64, f64)| (x(*quantile), value.max(low));
    for (name, series) in &case.series {
        let curve = Vec::from_iter(series.curve.iter().filter(is_shown).map(place));
        plot.draw(&PathElement::new(curve, colour(*name).stroke_width(2)))?;
        for point in series.curve.iter().filter(|point| named().any(|it| it.0 == point.0)) {
            plot.draw(&Circle::new(place(point), 3, colour(*name).filled()))?;
        }
    }
    Ok(())
}

/// At least two ticks of a logarithmic axis of seconds, around these values: 1, 2 and 5 times the
/// powers of ten, or only the powers if those are more than ten. plotters' own ticks begin at a
/// power of ten, so a narrow range would have none.
fn round_values(smallest: f64, largest: f64) -> Vec<f64> {
    let around = |factors: &[f64]| {
        let power = |power| factors.iter().map(move |factor| factor * 10f64.powi(power) / 1e6);
        let all = Vec::from_iter((0..12).flat_map(power));
        let first = all[..all.len() - 1].iter().rposition(|it| *it <= smallest).unwrap_or(0);
        let last = all.iter().position(|it| *it >= largest).unwrap_or(all.len() - 1);
        all[first..=last.max(first + 1)].to_vec()
    };
    let fine = around(&[1.0, 2.0, 5.0]);
    if fine.len() <= 10 { fine } else { around(&[1.0]) }
}

fn colour(name: usize) -> RGBColor {
    COLOURS[name % COLOURS.len()]
}

/// plotters divides a size by 1.24 for SVG.
fn font(pixels: f64) -> FontDesc<'static> {
    ("sans-serif", pixels * 1.24).into_font()
}

fn bold(pixels: f64) -> TextStyle<'static> {
    font(pixels).style(FontStyle::Bold).color(&TEXT)
}

/// About how wide a text is. Without fonts plotters estimates too little, and texts would overlap.
fn width_of(text: &str, pixels: f64) -> f64 {
    text.chars().count() as f64 * pixels * 0.58
}

#[cfg(test)]
mod tests {
    use super::{Figure, round_values, svg};

    /// Two rounds of two names that have XML's special characters.
    fn figure() -> Figure {
        let text = include_str!("../../data/bench-comparison.json");
        let results = serde_json::Deserializer::from_str(text).into_iter();
        Figure::of(results.collect::<Result<_, _>>().unwrap()).unwrap()
    }

    #[test]
    fn a_picture_names_everything_and_is_well_formed() {
        let figure = figure();
        assert_eq!(figure.names, ["a<b", "c&d"]);
        assert_eq!(figure.cases.len(), 1);
        let svg = svg("1 < 2", &figure).unwrap();
        for part in
            ["1 &lt; 2", "a&lt;b", "c&amp;d", "puts, 64 clients", "p99", "requests per second"]
        {
            assert!(svg.contains(part), "{part} is missing");
        }
        assert!(!svg.contains("NaN") && !svg.contains("inf"), "every place is a number");
        assert_eq!(svg.matches("<text").count(), svg.matches("</text>").count());
        assert!(svg.starts_with("<svg ") && svg.ends_with("</svg>\n"));
    }

    #[test]
    fn a_linear_axis_has_round_numbers() {
        for (largest, expected) in
            [(26_000.0, "0 5k 10k 15k 20k 25k"), (4.0, "0 1 2 3 4"), (0.0, "0 0.2 0.4 0.6 0.8 1")]
        {
            let mut figure = figure();
            figure.cases[0].series.values_mut().for_each(|series| series.rates = vec![largest]);
            let svg = svg("", &figure).unwrap();
            let texts = Vec::from_iter(svg.lines().filter(|line| !line.starts_with('<'))).join(" ");
            assert!(texts.contains(&format!("per second {expected} puts")), "{texts}");
        }
    }

    #[test]
    fn a_logarithmic_axis_holds_its_values() {
        for (smallest, largest, low, high, count) in [
            (0.0003, 0.03, 0.0002, 0.05, 8),
            (0.001, 0.001, 0.001, 0.002, 2),
            (1e-5, 9.0, 1e-5, 10.0, 7),
            (0.0, 0.1, 1e-6, 0.1, 6),
            (1e300, 1e300, 2e5, 5e5, 2),
        ] {
            let ticks = round_values(smallest, largest);
            assert_eq!((ticks[0], ticks[ticks.len() - 1], ticks.len()), (low, high, count));
        }
    }
}
