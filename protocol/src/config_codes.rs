//! Kafka's numbers in the requests that describe and change settings.

/// The resource type of a topic.
pub const TOPIC_RESOURCE: i8 = 2;
/// The resource type of a broker.
pub const BROKER_RESOURCE: i8 = 4;
/// The resource type of a broker's log levels.
pub const LOGGER_RESOURCE: i8 = 8;
/// The resource type of a group.
pub const GROUP_RESOURCE: i8 = 32;

/// The source of a value that is set on the topic itself.
pub const SET_ON_TOPIC: i8 = 1;
/// The same for a group.
pub const SET_ON_GROUP: i8 = 8;

/// The operation of IncrementalAlterConfigs that sets a value, or removes the setting if there is none.
pub fn operation_for<T>(value: Option<&T>) -> i8 {
    const SET: i8 = 0;
    const DELETE: i8 = 1;
    if value.is_some() { SET } else { DELETE }
}
