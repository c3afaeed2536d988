//! The layers of a broker's configuration, in order of precedence: settings for this broker,
//! settings for all brokers, settings given at start, and the defaults of the table.

use crate::setting::{Setting, Synonym, Table, Value};
use crate::topic_config::Configs;

/// The source of a value. The numbers are those of `DescribeConfigs`
/// (`DescribeConfigsResponse.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConfigSource {
    /// Set for the topic.
    Topic = 1,
    /// Set dynamically for this broker.
    DynamicBroker = 2,
    /// Set dynamically for all brokers.
    DynamicDefaultBroker = 3,
    /// Given at start, in a file, the environment or the command line.
    StaticBroker = 4,
    /// The default.
    Default = 5,
    /// Set for the subscription to client metrics.
    ClientMetrics = 7,
    /// Set for the group.
    Group = 8,
}

/// The configuration of one broker, in layers.
#[derive(Clone, Copy, Debug)]
pub struct BrokerLayers<'a> {
    /// Dynamic settings of this broker.
    pub dynamic: &'a Configs,
    /// Dynamic settings of all brokers.
    pub dynamic_default: &'a Configs,
    /// Settings given at start.
    pub fixed: &'a Configs,
    /// The defaults.
    pub table: &'a Table,
}

/// A value that a setting has, or would have without the layers above.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name of the setting that provides the value.
    pub name: String,
    /// The value; `None` for secrets.
    pub value: Option<String>,
    /// The source of the value.
    pub source: ConfigSource,
}

impl<'a> BrokerLayers<'a> {
    /// All values of `synonyms`, in order of precedence: layer by layer, and within a layer in the
    /// order of the synonyms.
    pub fn values(&self, synonyms: &[Synonym]) -> Vec<(Synonym, &'a str, ConfigSource)> {
        let layers = [
            (self.dynamic, ConfigSource::DynamicBroker),
            (self.dynamic_default, ConfigSource::DynamicDefaultBroker),
            (self.fixed, ConfigSource::StaticBroker),
        ];
        let mut values = Vec::new();
        for (layer, source) in layers {
            let given = synonyms
                .iter()
                .filter_map(|s| Some((*s, layer.get(s.name)?.as_str())));
            values.extend(given.map(|(synonym, value)| (synonym, value, source)));
        }
        let default = |s: &Synonym| Some((*s, self.table.get(s.name)?.default?));
        let defaults = synonyms.iter().filter_map(default);
        values.extend(defaults.map(|(synonym, value)| (synonym, value, ConfigSource::Default)));
        values
    }

    /// The value of a topic or group setting that is not set for the resource itself; `None` means
    /// "not set".
    pub fn topic_default(&self, row: &Setting) -> Option<Value> {
        let given = self.first_that_parses(row, row.synonyms);
        given
            .map(|(value, _)| value)
            .or_else(|| row.default_value())
    }

    /// The value of a broker setting; `None` means "not set".
    pub fn broker_value(&self, row: &'static Setting) -> Option<Value> {
        self.broker_value_and_source(row).map(|(value, _)| value)
    }

    /// The value of a broker setting, and its source.
    pub fn broker_value_and_source(&self, row: &'static Setting) -> Option<(Value, ConfigSource)> {
        self.first_that_parses(row, &row.broker_synonyms())
    }

    /// The first value that is valid. One written by another version of Klamm may not be, and is
    /// skipped.
    fn first_that_parses(
        &self,
        row: &Setting,
        synonyms: &[Synonym],
    ) -> Option<(Value, ConfigSource)> {
        let values = self.values(synonyms).into_iter();
        values
            .filter_map(|(synonym, text, source)| {
                Some((row.parse(&synonym.convert(text)).ok()?, source))
            })
            .next()
    }
}
