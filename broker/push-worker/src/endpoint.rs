//! Calls the destination of a subscription: one HTTP request for each batch.

mod payload;
mod result;
mod sizes;
mod webhook;

use std::rc::Rc;

use klamm_push::{Definition, Destination};

use self::payload::Labels;
pub(crate) use self::result::CallResult;
use self::result::EndpointKind;
use crate::host::{Host, Transport};
use crate::record::Record;
use crate::subscription::Context;

/// The destination of one subscription.
pub(crate) struct Endpoint {
    host: Rc<dyn Host>,
    transport: Box<dyn Transport>,
    kind: EndpointKind,
    definition: Definition,
    labels: Labels,
}

impl Endpoint {
    pub(crate) fn new(context: &Context) -> Result<Self, String> {
        let definition = &context.subscription.definition;
        let kind = match definition.options.to.parse()? {
            Destination::Http { .. } => EndpointKind::WebService,
            Destination::Lambda { .. } => EndpointKind::Lambda,
        };
        Ok(Self {
            host: context.host.clone(),
            transport: context.host.transport(&context.subscription)?,
            kind,
            definition: definition.clone(),
            labels: Labels {
                cluster: context.cluster.clone(),
                topic_id: definition.topic_id.clone(),
                bootstrap: context.address.clone(),
            },
        })
    }

    /// An upper bound of a record's size in the body of a call. It also serves as an estimate of its memory.
    pub(crate) fn size_in_call(&self, record: &Record) -> usize {
        sizes::in_call(self.definition.options.format, record)
    }

    pub(crate) async fn call(&self, records: &[Rc<Record>]) -> CallResult {
        let mut request = payload::request(self.definition.options.format, records, &self.labels);
        if self.kind == EndpointKind::WebService {
            let id = self.labels.call_id(records);
            webhook::sign(&mut request, &id, &self.definition, self.host.wall());
        }
        match self.transport.post(request).await {
            Ok(exchange) => {
                CallResult::from_response(&exchange.response, records, self.kind, || {
                    self.transport.masked_body(&exchange)
                })
            }
            Err(error) => error.into(),
        }
    }
}
