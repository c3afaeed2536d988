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
    ("BROKER", |it| cell(it.broker)),
    ("ADDRESS", |it| cell(it.urls.join(" "))),
    ("CONNECTIONS", |it| cell(it.connections)),
    ("RECORDS", |it| cell(it.records)),
    ("REFUSED", |it| {
        let counts = it
            .refusals
            .iter()
            .map(|(reason, count)| format!("{count} {reason}"));
        cell(counts.collect::<Vec<_>>().join(", "))
    }),
];

impl Devices {
    pub(crate) fn run(self) -> Result<(), CliError> {
        let answer = BrokerResponse::<DevicePorts>::parse(&self.admin.get_available("/devices")?)?;
        let rows =
            BrokerResponse::<Vec<BrokerResponse<DevicePort>>>::of(answer.json["ports"].clone())?
                .into_fields();
        let none =
            "there are no ports for devices: set klamm.ingest.listeners or klamm.mqtt.listeners";
        Printer::new(self.admin.options.output).rows(COLUMNS, &rows, none)?;
        note_unreachable(&answer.unreachable);
        Ok(())
    }
}
