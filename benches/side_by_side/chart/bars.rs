//! A bar chart of the main figures of a part. The report has all others.
//!
//! A figure's name is a situation and a quantity, such as `1000/s alone: p99, ms`. All figures of a quantity
//! share a scale that begins at zero, so that situations can be compared as well as brokers.

use super::{COLOURS, document, text};
use crate::latency;
use crate::report::shown;

const MARGIN: f64 = 16.0;
const LINE: f64 = 16.0;
/// The bars begin after the names of the brokers, and leave room for their values.
const LEFT: f64 = 150.0;
const LONGEST: f64 = 500.0;

const LESS: &str = "less is better";
const MORE: &str = "more is better";
/// The quantities that are drawn, each with a hint for the reader.
const QUANTITIES: [(&str, &str); 11] = [
    (latency::P99, LESS),
    ("commit p50, ms", LESS),
    ("per second, one producer", MORE),
    ("MiB/s", MORE),
    ("MiB/s produced", MORE),
    ("the reader's MiB/s", MORE),
    ("accepted records/s", MORE),
    ("MiB per second of broker CPU", MORE),
    (latency::CPU, LESS),
    ("broker CPU per MiB produced, ms", LESS),
    ("broker CPU per 1,000 records, µs", LESS),
];

/// The results of all brokers for one figure.
pub(crate) struct Figure<'a> {
    pub(crate) name: &'a str,
    pub(crate) bars: Vec<Bar>,
}

/// The result of one broker: not a number if it was not measured, and infinite if it was not sustained.
pub(crate) struct Bar {
    pub(crate) name: &'static str,
    pub(crate) value: f64,
}

/// The bars of a quantity in one situation.
struct Row<'a> {
    situation: &'a str,
    bars: &'a [Bar],
}

/// The elements of a chart, which grows downwards.
#[derive(Default)]
struct Canvas {
    elements: Vec<String>,
    baseline: f64,
}

/// Draws the quantities one below the other. `None` if no figure has one of them.
pub(crate) fn draw(title: &str, figures: &[Figure<'_>]) -> Option<String> {
    let mut canvas = Canvas::default();
    for (quantity, hint) in QUANTITIES {
        let rows = rows_of(quantity, figures);
        if rows.is_empty() {
            continue;
        }
        canvas.add_heading(&format!("{quantity} ({hint})"));
        let largest = largest_value(&rows);
        for row in &rows {
            canvas.add_row(row, largest);
        }
    }
    let has_bars = !canvas.elements.is_empty();
    has_bars.then(|| document(title, canvas.baseline + MARGIN, &canvas.elements))
}

fn rows_of<'a>(quantity: &str, figures: &'a [Figure<'_>]) -> Vec<Row<'a>> {
    let rows = figures.iter().filter_map(|figure| {
        let situation = figure.name.strip_suffix(quantity)?.strip_suffix(": ")?;
        let bars = &figure.bars;
        Some(Row { situation, bars })
    });
    rows.collect()
}

fn largest_value(rows: &[Row<'_>]) -> f64 {
    let values = rows.iter().flat_map(|row| row.bars).map(|bar| bar.value);
    values.filter(|value| value.is_finite()).fold(0.0, f64::max)
}

/// The length of a bar in pixels. A rate that was not sustained has only its text.
fn length(value: f64, largest: f64) -> f64 {
    match value.is_finite() && value > 0.0 {
        true => (LONGEST * value / largest).ceil(),
        false => 0.0,
    }
}

impl Canvas {
    fn add_heading(&mut self, heading: &str) {
        self.baseline += LINE + MARGIN;
        let heading = text((MARGIN, self.baseline), "start", "#000", heading);
        let bold = format!(r#"<g font-weight="bold">{heading}</g>"#);
        self.elements.push(bold);
    }

    fn add_row(&mut self, row: &Row<'_>, largest: f64) {
        self.baseline += LINE + MARGIN / 2.0;
        self.add_text(MARGIN, "start", "#000", row.situation);
        let coloured = row.bars.iter().zip(COLOURS);
        for (bar, colour) in coloured.filter(|(bar, _)| !bar.value.is_nan()) {
            self.baseline += LINE;
            let length = length(bar.value, largest);
            let top = self.baseline - 11.0;
            self.add_text(LEFT - 8.0, "end", colour, bar.name);
            self.elements.push(format!(
                r#"<rect x="{LEFT}" y="{top}" width="{length}" height="13" fill="{colour}"/>"#
            ));
            self.add_text(LEFT + length + 6.0, "start", "#333", &shown(bar.value));
        }
    }

    fn add_text(&mut self, x: f64, anchor: &str, colour: &str, words: &str) {
        let element = text((x, self.baseline), anchor, colour, words);
        self.elements.push(element);
    }
}

#[test]
fn the_figures_of_a_quantity_share_a_scale_and_others_are_left_out() {
    let figure = |name, values: [f64; 2]| Figure {
        name,
        bars: values.map(|value| Bar { name: "", value }).into(),
    };
    let figures = [
        figure("alone: p99, ms", [2.0, 8.0]),
        figure("alone: p99.9, ms", [50.0, 60.0]),
        figure("beside a reader: p99, ms", [4.0, f64::INFINITY]),
        figure("a reader: MiB/s", [900.0, f64::NAN]),
    ];
    let chart = draw("", &figures).expect("it has bars");
    let bars = chart.lines().filter(|line| line.starts_with("<rect x="));
    let widths = bars.filter_map(|bar| bar.split("width=\"").nth(1)?.split('"').next());
    assert_eq!(Vec::from_iter(widths), ["125", "500", "250", "0", "500"]);
    assert_eq!(draw("", &figures[1..2]), None);
}
