//! `klamm cluster cost`: what the traffic between zones costs, and how to lower it.

use std::time::Duration;

use clap::Args;
use klamm_admin_api::cost::{Advice, CostItem, PERIOD_MAX, ZoneCost, parse_price};
use klamm_model::wording::short_list;

use super::show::rate;
use crate::admin::Admin;
use crate::connection::duration;
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell, printable};
use crate::push::note_unreachable;

#[derive(Debug, Args)]
pub(super) struct Cost {
    /// Dollars for each GiB between two zones [default: the broker setting klamm.zone.price]
    #[arg(long, value_name = "DOLLARS", value_parser = parse_price, allow_negative_numbers = true)]
    price: Option<f64>,
    /// How far to look back, such as 30s [default: 1h, or since the last start or relevant change of settings]
    #[arg(long, value_name = "TIME", value_parser = period)]
    period: Option<Duration>,
}

const COLUMNS: &[TypedColumn<CostItem>] = &[
    ("TRAFFIC", |item| cell(&item.traffic)),
    ("SAME ZONE", |item| {
        cell(rate(item.bytes_per_second.same as u64))
    }),
    ("OTHER ZONE", |item| {
        cell(rate(item.bytes_per_second.other as u64))
    }),
    ("UNKNOWN", |item| {
        cell(rate(item.bytes_per_second.unknown as u64))
    }),
    ("MEASURED", |item| {
        cell(format!("${:.2}", item.measured_dollars))
    }),
    ("ESTIMATED", |item| {
        cell(format!("${:.2}", item.estimated_dollars))
    }),
];
/// The columns before those with dollars.
const RATE_COLUMNS: usize = 4;
const TOPICS_SHOWN_MAX: usize = 5;

impl Cost {
    pub(super) fn run(self, admin: &Admin, printer: &mut Printer) -> Result<(), CliError> {
        let price = self.price.map(|price| format!("price={price}"));
        let period = self
            .period
            .map(|period| format!("seconds={}", period.as_secs()));
        let query = Vec::from_iter(price.into_iter().chain(period)).join("&");
        let cost =
            admin.query::<ZoneCost>(format!("/cluster/cost?{query}").trim_end_matches('?'))?;
        printer.say(&cost.json, &summary(&cost))?;
        if !printer.is_json() {
            details(printer, &cost)?;
        }
        note_unreachable(&cost.unreachable);
        Ok(())
    }
}

fn period(text: &str) -> Result<Duration, String> {
    match duration(text)? {
        period if (Duration::from_secs(1)..=PERIOD_MAX).contains(&period) => Ok(period),
        _ => Err("the period must be from 1s to 1h".to_owned()),
    }
}

fn summary(cost: &ZoneCost) -> String {
    let mut lengths = vec![length(cost.seconds_min), length(cost.seconds_max)];
    lengths.dedup();
    let period = lengths.join(" to ");
    let Some(dollars) = cost.dollars else {
        return format!(
            "The cost of traffic between zones is unknown.\nRates of the last {period}.\n"
        );
    };
    let mut total = format!("Traffic between zones costs ${dollars:.2} a month");
    if cost.estimated_dollars > 0.0 {
        total += &format!(", of which ${:.2} is estimated", cost.estimated_dollars);
    }
    if !cost.unreachable.is_empty() {
        total += ", without the brokers that are missing";
    }
    format!(
        "{total}.\nAt the rates of the last {period}, and ${} per GiB.\n",
        cost.price
    )
}

fn length(seconds: f64) -> String {
    match seconds as u64 {
        seconds @ ..120 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    }
}

fn details(printer: &mut Printer, cost: &ZoneCost) -> Result<(), CliError> {
    let columns = match cost.dollars {
        Some(_) => COLUMNS,
        None => &COLUMNS[..RATE_COLUMNS],
    };
    printer.table::<CostItem>(columns, &cost.items)?;
    for (number, advice) in (1..).zip(&cost.advice) {
        show_advice(printer, number, advice)?;
    }
    match cost.advice.len() {
        0 if cost.dollars.is_some() => {
            printer.raw(b"\nFound no change that would save a dollar a month.\n")?
        }
        0 | 1 => {}
        _ => printer
            .raw(b"\nThe savings are estimates for each change alone, and do not add up.\n")?,
    }
    for note in &cost.notes {
        printer.raw(format!("\nnote: {}\n", printable(note)).as_bytes())?;
    }
    printer.flush()
}

fn show_advice(printer: &mut Printer, number: u32, advice: &Advice) -> Result<(), CliError> {
    let title = printable(&advice.title);
    printer.title(&format!(
        "\n{number}. {title}: saves about ${:.0} a month",
        advice.saved_dollars
    ))?;
    let mut lines = Vec::new();
    if !advice.topics.is_empty() {
        lines.push(format!(
            "Topics: {}",
            short_list(&advice.topics, TOPICS_SHOWN_MAX)
        ));
    }
    lines.extend(sentences(&advice.action));
    lines.extend(advice.commands.iter().map(|command| format!("  {command}")));
    lines.extend(sentences(&advice.caveat));
    for line in lines {
        printer.raw(format!("   {}\n", printable(&line)).as_bytes())?;
    }
    Ok(())
}

/// Each sentence gets a line, so that settings are not broken at the edge of the terminal.
fn sentences(text: &str) -> impl Iterator<Item = String> {
    text.split_inclusive(". ")
        .map(|sentence| sentence.trim_end().to_owned())
}
