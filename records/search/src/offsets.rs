//! Shows the records of `__consumer_offsets` as JSON.
//!
//! Their keys are binary too, so one object has the fields of both key and value. A tombstone has
//! the fields of its key, and `deleted`.

mod modern;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use klamm_coordinator::record::{
    self, CommittedOffset, GroupMetadata, MemberMetadata, RecordError,
};
use klamm_model::Timestamp;
use klamm_model::record_batch::Record;
use klamm_view::json::Object;

pub(crate) fn to_json(record: &Record) -> Result<String, String> {
    let key = record.key.as_deref().ok_or(RecordError::NoKey);
    let decoded = key.and_then(|key| record::Record::decode(key, record.value.as_deref()));
    let mut json = Vec::new();
    match decoded.map_err(|error| error.to_string())? {
        record::Record::Offset {
            group_id,
            topic,
            partition,
            value,
        } => Object::write(&mut json, |object| {
            object.text("type", "offset");
            object.text("group", &group_id);
            object.text("topic", &topic);
            object.value("partition", partition);
            match &value {
                Some(offset) => write_offset(object, offset),
                None => object.value("deleted", true),
            }
        }),
        record::Record::Group { group_id, value } => Object::write(&mut json, |object| {
            object.text("type", "group");
            object.text("group", &group_id);
            match &value {
                Some(group) => write_group(object, group),
                None => object.value("deleted", true),
            }
        }),
        record::Record::Part {
            group_type,
            group_id,
            part,
            value,
        } => Object::write(&mut json, |object| {
            modern::write(object, group_type, &group_id, &part, value.as_ref());
        }),
        record::Record::Unknown => {
            return Err("the record belongs to an unknown kind of group".to_owned());
        }
    }
    Ok(String::from_utf8(json).expect("JSON is UTF-8"))
}

fn write_offset(object: &mut Object<'_>, offset: &CommittedOffset) {
    object.value("offset", offset.offset);
    object.value("leader_epoch", offset.leader_epoch);
    object.text("metadata", &offset.metadata);
    object.value("commit_timestamp", offset.commit_timestamp.millis());
    object.value(
        "expire_timestamp",
        offset.expire_timestamp.map(Timestamp::millis),
    );
    let topic_id = Some(offset.topic_id).filter(|id| !id.is_zero());
    object.value("topic_id", topic_id.map(|id| id.to_string()));
}

fn write_group(object: &mut Object<'_>, group: &GroupMetadata) {
    object.text("protocol_type", &group.protocol_type);
    object.value("generation", group.generation);
    object.value("protocol", group.protocol.as_deref());
    object.value("leader", group.leader.as_deref());
    object.value(
        "state_timestamp",
        group.state_timestamp.map(Timestamp::millis),
    );
    object.list("members", &group.members, write_member);
}

fn write_member(object: &mut Object<'_>, member: &MemberMetadata) {
    object.text("member", &member.member_id);
    object.value("instance_id", member.instance_id.as_deref());
    object.text("client_id", &member.client_id);
    object.text("host", &member.client_host);
    object.value("rebalance_timeout_ms", member.rebalance_timeout_ms);
    object.value("session_timeout_ms", member.session_timeout_ms);
    // Only the clients know the format of these two.
    object.text(
        "subscription_base64",
        &STANDARD.encode(&member.subscription),
    );
    object.text("assignment_base64", &STANDARD.encode(&member.assignment));
}

#[cfg(test)]
mod tests {
    use klamm_coordinator::LogRecord;
    use klamm_coordinator::record::{group_record, offset_record};
    use klamm_model::TopicId;

    use super::*;

    fn check(stored: LogRecord, expected: &str) {
        let mut record = crate::sample::record(stored.key, "");
        record.value = stored.value;
        assert_eq!(to_json(&record).as_deref(), Ok(expected));
    }

    #[test]
    fn an_offset_has_the_fields_of_its_key_and_its_value() {
        let offset = CommittedOffset {
            offset: 17,
            leader_epoch: 2,
            metadata: String::new(),
            commit_timestamp: Timestamp(5),
            expire_timestamp: None,
            topic_id: TopicId::ZERO,
        };
        let key = r#"{"type":"offset","group":"g","topic":"t","partition":3"#;
        let value = r#""offset":17,"leader_epoch":2,"metadata":"","commit_timestamp":5"#;
        let expected = format!(r#"{key},{value},"expire_timestamp":null,"topic_id":null}}"#);
        check(offset_record("g", "t", 3, Some(&offset)), &expected);
        check(
            offset_record("g", "t", 3, None),
            &format!(r#"{key},"deleted":true}}"#),
        );
    }

    #[test]
    fn a_group_lists_its_members() {
        let member = MemberMetadata {
            member_id: "m".to_owned(),
            instance_id: None,
            client_id: "c".to_owned(),
            client_host: "h".to_owned(),
            rebalance_timeout_ms: 1,
            session_timeout_ms: 2,
            subscription: vec![0xff].into(),
            assignment: Vec::new().into(),
        };
        let group = GroupMetadata {
            protocol_type: "consumer".to_owned(),
            generation: 4,
            protocol: Some("range".to_owned()),
            leader: Some("m".to_owned()),
            state_timestamp: None,
            members: vec![member],
        };
        let expected = concat!(
            r#"{"type":"group","group":"g","protocol_type":"consumer","generation":4,"#,
            r#""protocol":"range","leader":"m","state_timestamp":null,"members":[{"member":"m","#,
            r#""instance_id":null,"client_id":"c","host":"h","rebalance_timeout_ms":1,"#,
            r#""session_timeout_ms":2,"subscription_base64":"/w==","assignment_base64":""}]}"#
        );
        check(group_record("g", Some(&group)), expected);
    }
}
