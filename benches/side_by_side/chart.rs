//! Charts as SVG: p99 against the rate, with logarithmic axes, and [`bars`] for the other parts.

pub(crate) mod bars;

use std::ops::Range;

const WIDTH: f64 = 760.0;
const HEIGHT: f64 = 400.0;
/// The area of the curves, in pixels. The lowest latency is at the bottom.
const ACROSS: Range<f64> = 70.0..730.0;
const UP: Range<f64> = 340.0..50.0;
/// The values at the ends of the axes.
const RATES: Range<f64> = 700.0..100_000.0;
const MILLISECONDS: Range<f64> = 0.1..100.0;
const RATE_TICKS: [u32; 7] = [1_000, 2_000, 5_000, 10_000, 20_000, 50_000, 100_000];
const MILLISECOND_TICKS: [f64; 7] = [0.1, 0.3, 1.0, 3.0, 10.0, 30.0, 100.0];
/// Colours that differ also for readers who cannot tell red from green.
const COLOURS: [&str; 3] = ["#0072b2", "#d55e00", "#777777"];

/// The results of one server.
pub(crate) struct Curve {
    pub(crate) name: &'static str,
    /// Messages per second and p99 in milliseconds, for the rates that it sustains.
    pub(crate) points: Vec<(f64, f64)>,
}

/// Where a value lies between two pixels. Values beyond the axis are drawn at its end.
fn pixel(value: f64, values: Range<f64>, pixels: Range<f64>) -> f64 {
    let share = (value / values.start).ln() / (values.end / values.start).ln();
    (pixels.start + share.clamp(0.0, 1.0) * (pixels.end - pixels.start)).round()
}

fn text((x, y): (f64, f64), anchor: &str, colour: &str, text: &str) -> String {
    let text = text.replace('&', "&amp;").replace('<', "&lt;");
    format!(r#"<text x="{x}" y="{y}" text-anchor="{anchor}" fill="{colour}">{text}</text>"#)
}

fn axes() -> Vec<String> {
    let line = |path: String| format!(r##"<path d="{path}" stroke="#e0e0e0"/>"##);
    let mut elements = Vec::new();
    for rate in RATE_TICKS {
        let x = pixel(rate.into(), RATES, ACROSS);
        let label = format!("{},000", rate / 1_000);
        elements.push(line(format!("M{x} {}V{}", UP.start, UP.end)));
        elements.push(text((x, UP.start + 20.0), "middle", "#333", &label));
    }
    for latency in MILLISECOND_TICKS {
        let y = pixel(latency, MILLISECONDS, UP);
        let label = format!("{latency} ms");
        elements.push(line(format!("M{} {y}H{}", ACROSS.start, ACROSS.end)));
        elements.push(text((ACROSS.start - 8.0, y + 4.0), "end", "#333", &label));
    }
    let below = (f64::midpoint(ACROSS.start, ACROSS.end), UP.start + 44.0);
    let label = "messages per second; a curve ends at the last rate that was sustained";
    elements.push(text(below, "middle", "#333", label));
    elements
}

/// Draws at most three curves.
pub(crate) fn draw(curves: &[Curve]) -> String {
    const TITLE: &str = "p99 from producer to consumer, linger 0";
    let mut elements = axes();
    elements.push(text((ACROSS.start, 30.0), "start", "#000", TITLE));
    for ((curve, colour), left) in curves.iter().zip(COLOURS).zip([420.0, 490.0, 640.0]) {
        elements.push(text((left, 30.0), "start", colour, curve.name));
        let mut path = Vec::new();
        for &(rate, p99) in &curve.points {
            let x = pixel(rate, RATES, ACROSS);
            let y = pixel(p99, MILLISECONDS, UP);
            path.push(format!("{x},{y}"));
            elements.push(format!(
                r#"<circle cx="{x}" cy="{y}" r="3.5" fill="{colour}"/>"#
            ));
        }
        let path = path.join(" ");
        elements.push(format!(
            r#"<polyline points="{path}" fill="none" stroke="{colour}" stroke-width="2"/>"#
        ));
    }
    document(TITLE, HEIGHT, &elements)
}

fn document(title: &str, height: f64, elements: &[String]) -> String {
    let elements = elements.join("\n");
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" font-family="sans-serif" font-size="14">
<title>{title}</title>
<rect width="{WIDTH}" height="{height}" fill="white"/>
{elements}
</svg>
"#
    )
}

#[test]
fn equal_factors_are_equal_distances_and_nothing_leaves_the_chart() {
    let heights = [0.01, 0.1, 1.0, 10.0, 100.0, 1e4].map(|ms| pixel(ms, MILLISECONDS, UP));
    assert_eq!(heights, [340.0, 340.0, 243.0, 147.0, 50.0, 50.0]);
}
