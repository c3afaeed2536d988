//! A bar chart with one group for each figure. Each group has its own scale, which begins at zero.

use super::{COLOURS, document, text};
use crate::report::shown;

const MARGIN: f64 = 16.0;
const LINE: f64 = 18.0;
/// The bars begin after the names of the brokers, and leave room for their values.
const LEFT: f64 = 140.0;
const LONGEST: f64 = 520.0;

/// The results of all brokers for one figure.
pub(crate) struct Group<'a> {
    pub(crate) title: &'a str,
    pub(crate) bars: Vec<Bar>,
}

/// The result of one broker: not a number if it was not measured, and infinite if it was not sustained.
pub(crate) struct Bar {
    pub(crate) name: &'static str,
    pub(crate) value: f64,
}

/// Draws the groups one below the other.
pub(crate) fn draw(title: &str, groups: &[Group<'_>]) -> String {
    let mut elements = Vec::new();
    let mut baseline = 0.0;
    for group in groups {
        baseline += LINE + MARGIN / 2.0;
        elements.push(text((MARGIN, baseline), "start", "#000", group.title));
        let measured = group.bars.iter().zip(COLOURS);
        for (bar, colour) in measured.filter(|(bar, _)| !bar.value.is_nan()) {
            baseline += LINE;
            let length = length(bar.value, &group.bars);
            elements.push(text((LEFT - 8.0, baseline), "end", colour, bar.name));
            elements.push(format!(
                r#"<rect x="{LEFT}" y="{}" width="{length}" height="13" fill="{colour}"/>"#,
                baseline - 11.0
            ));
            let after_bar = (LEFT + length + 6.0, baseline);
            elements.push(text(after_bar, "start", "#333", &shown(bar.value)));
        }
    }
    document(title, baseline + MARGIN, &elements)
}

/// The length of a bar in pixels. A rate that was not sustained has only its text.
fn length(value: f64, group: &[Bar]) -> f64 {
    let values = group.iter().map(|bar| bar.value);
    let largest = values.filter(|value| value.is_finite()).fold(0.0, f64::max);
    match value.is_finite() && value > 0.0 {
        true => (LONGEST * value / largest).ceil(),
        false => 0.0,
    }
}

#[test]
fn lengths_are_proportional_within_a_group() {
    let values = [8.0, 2.0, 0.0, f64::INFINITY, f64::NAN];
    let group = values.map(|value| Bar { name: "", value });
    let lengths = values.map(|value| length(value, &group));
    assert_eq!(lengths, [LONGEST, LONGEST / 4.0, 0.0, 0.0, 0.0]);
}
