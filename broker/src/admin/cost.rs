//! `GET /cluster/cost`: what the traffic between zones costs. Each broker's part comes from its `GET /zone-traffic`.

use std::time::Duration;

use klamm_admin_api::cost::{BrokerRates, PERIOD_MAX, ZoneCost, parse_price};
use klamm_admin_api::to_json;
use klamm_http::Parameters;
use klamm_metadata::image::RELAY_LEVEL;
use klamm_operations::CostModel;

use super::call::{Call, Failure, Outcome, json, malformed};
use super::gathering;

pub(super) async fn show(call: Call<'_>) -> Outcome {
    let mut parameters = Parameters::decoded(call.query);
    let price = parameters.text("price").map(|text| parse_price(&text));
    let price = price.transpose().map_err(malformed)?;
    let period = period(&mut parameters)?;
    parameters.end().map_err(malformed)?;

    let own = call.ask(async move |broker| {
        let image = broker.shard.image();
        CostModel {
            price: price.unwrap_or(broker.shard.config().zones.price),
            racks: image
                .brokers()
                .filter_map(|broker| broker.rack.clone())
                .collect(),
            has_relay_level: image.level() >= RELAY_LEVEL,
            brokers: vec![broker.zone_traffic.rates(period)],
        }
    });
    let mut model = own.await?;
    let query = period.map(|period| format!("?seconds={}", period.as_secs()));
    let target = format!("/zone-traffic{}", query.unwrap_or_default());
    let (others, unreachable) = gathering::ask_others::<BrokerRates>(&call, target).await?;
    model.brokers.extend(others);
    model.brokers.sort_by_key(|rates| rates.broker);
    Ok(json(&to_json(&ZoneCost {
        unreachable,
        ..model.report()
    })))
}

pub(super) async fn own_traffic(call: Call<'_>) -> Outcome {
    let mut parameters = Parameters::decoded(call.query);
    let period = period(&mut parameters)?;
    parameters.end().map_err(malformed)?;
    let rates = call.ask(async move |broker| broker.zone_traffic.rates(period));
    Ok(json(&to_json(&rates.await?)))
}

fn period(parameters: &mut Parameters) -> Result<Option<Duration>, Failure> {
    let most = PERIOD_MAX.as_secs();
    match parameters.text("seconds").map(|text| text.parse::<u64>()) {
        None => Ok(None),
        Some(Ok(seconds)) if (1..=most).contains(&seconds) => {
            Ok(Some(Duration::from_secs(seconds)))
        }
        Some(_) => Err(malformed(format!(
            "seconds must be a whole number from 1 to {most}"
        ))),
    }
}
