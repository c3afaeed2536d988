//! `klamm devices`: the ports at which devices write, and what they have taken and refused.

use clap::Args;
use klamm_admin_api::devices::{DevicePort, DevicePorts};

use crate::admin::{Admin, BrokerResponse};
use crate::error::CliError;
use crate::output::{Printer, TypedColumn, cell};
use crate::push::note_unreachable;

/// `klamm devices`.
#[derive(Debug, Args)]
pub struct Devices {
    #[command(flatten)]
    admin: Admin,
}

const COLUMNS: &[TypedColumn<DevicePort>] = &[
    ("BROKER", |port| cell(port.broker)),
    ("ADDRESS", |port| cell(port.urls.join(" "))),
    ("CONNECTIONS", |port| cell(port.connections)),
    ("RECORDS", |port| cell(port.records)),
    ("REFUSED", |port| {
        let counts = port
            .refusals
            .iter()
            .map(|(reason, count)| format!("{count} {reason}"));
        cell(counts.collect::<Vec<_>>().join(", "))
    }),
];

impl Devices {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let answer = BrokerResponse::<DevicePorts>::parse(&self.admin.get_available("/devices")?)?;
        let rows = BrokerResponse::<Vec<BrokerResponse<DevicePort>>>::from_json(
            answer.json["ports"].clone(),
        )?
        .into_fields();
        let none =
            "there are no ports for devices: set klamm.ingest.listeners or klamm.mqtt.listeners";
        Printer::new(self.admin.options.output).rows(COLUMNS, &rows, none)?;
        note_unreachable(&answer.unreachable);
        Ok(())
    }
}
