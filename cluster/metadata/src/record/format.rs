//! The encoding of metadata records.
//!
//! ```text
//! record   version u8 (1), kind u8, body
//! kinds    1 cluster        id text
//!          2 broker         id i32, rack text?, listeners: read only, 9 is written
//!          3 topic          name text, id 16 bytes
//!          4 partition      topic id 16 bytes, index i32, count, count x i32: read only, 10 is written
//!          5 remove topic   id 16 bytes
//!          6 config         resource kind u8, resource name text, key text, value text?
//!          7 producer ids   next i64
//!          8 client quota   user name?, client-id name?, key u8, limit f64?
//!          9 broker         id i32, incarnation 16 bytes, disks: count, count x 16 bytes,
//!                           peer: u8 (0 none, 1: host text, port u16), rack text?, listeners,
//!                           version u16
//!         10 partition      topic id 16 bytes, index i32, replicas: count, count x (i32, id u64),
//!                           adding: count, count x i32, removing: count, count x i32, last id u64
//!         11 remove broker  id i32
//!         12 feature        name text, level u16
//!         13 broker number  id i32
//!         14 partition      as 10, then the last unclean election: number u64, survivor u64, term u64, index u64,
//!                           offset i64, leader epoch i32
//!         15 replay         name text, state u8 (0: the replay is deleted, and the record ends here), request text, reason text
//!         16 acl            resource type u8, pattern type u8, name text, principal text, host text,
//!                           operation u8, permission u8
//!         17 remove acl     as 16
//!         18 scram          user text, mechanism u8, iterations u32 (0: the credential is removed, and the
//!                           record ends here), salt bytes, stored key bytes, server key bytes
//!         19 token          id text, owner text? (none: the token is removed, and the record ends here),
//!                           requester text, renewers: count, count x text, issued i64, expires i64,
//!                           expires at most i64
//!         20 address quota  address bytes (0, 4 or 16; none is the default), limit f64?
//!         21 replay         as 15, then user text
//!         22 broker duty    id i32, duty u8, since i64, reason text
//!         23 balancing      u8 (0 stops, 1 starts)
//!         24 archive claim  generation u64, keeps disks u8, accepts loss u8
//!         25 snapshot       part u32, parts u32, count, count x bytes: records of other kinds
//!         26 push           name text, definition text? (none: the subscription is deleted, and the record
//!                           ends here), user text, pause text?
//!         27 mirror         name text, definition text? (none: the mirror is deleted)
//!         28 mirror link    topic id 16 bytes, mirror text? (none: the link is removed, and the record ends
//!                           here), source id 16 bytes, origin text, phase u8, operation u64, deadline i64,
//!                           note text, fence u8, fence state u8, size before text?, is forced u8,
//!                           translates u8, accepts gap u8, complete at i64, shared ids end i64,
//!                           count, count x (start i64, term i32, end i64: -1 for none)
//!         29 mirror group   mirror text, group text, home u8 (0: the group is forgotten)
//!         30 topic identity topic id 16 bytes, identity 16 bytes
//!         31 partition      as 14, then the cut: end i64, is done u8, archive state bytes (empty for none)
//! listeners                 count, count x (name text, host text, port u16)
//! ```
//! - Counts and lengths are LEB128 (at most 5 bytes). Other numbers have a fixed width and are
//!   big-endian.
//! - Bytes are their length, followed by themselves.
//! - A text is its length followed by UTF-8. For an optional text (`?`) the length is increased by
//!   one, and 0 means none.
//! - A name in a quota entity starts with a byte: 0 for none, 1 for the default, 2 for a text that
//!   follows. An optional limit starts with 0 or 1.
//! - An incarnation of zeros means none.
//! - No bytes may follow the record.
//!
//! A new kind of record gets a new number, and so does a changed body. Old kinds must remain
//! readable forever, since they are on users' disks.
//!
//! Kind 31 is written for partitions whose last unclean election was a cut, kind 14 after any other unclean
//! election, and kind 10 for all others. A broker of kind 2 has no incarnation, disks or peer. The replicas of kind 4 are
//! numbered from 1. Kind 21 is written for replays of users, and kind 15 for those of `User:ANONYMOUS`.

pub(super) const VERSION: u8 = 1;
pub(super) const CLUSTER: u8 = 1;
/// The old form, without incarnation, disks and peer.
pub(super) const REGISTER_BROKER_ALONE: u8 = 2;
pub(super) const TOPIC: u8 = 3;
/// The old form, without replica ids.
pub(super) const PARTITION_OF_BROKERS: u8 = 4;
pub(super) const REMOVE_TOPIC: u8 = 5;
pub(super) const CONFIG: u8 = 6;
pub(super) const PRODUCER_IDS: u8 = 7;
pub(super) const CLIENT_QUOTA: u8 = 8;
pub(super) const REGISTER_BROKER: u8 = 9;
pub(super) const PARTITION: u8 = 10;
pub(super) const UNREGISTER_BROKER: u8 = 11;
pub(super) const FEATURE: u8 = 12;
pub(super) const BROKER_NUMBER: u8 = 13;
pub(super) const PARTITION_AFTER_UNCLEAN_ELECTION: u8 = 14;
pub(super) const REPLAY: u8 = 15;
pub(super) const ACL: u8 = 16;
pub(super) const REMOVE_ACL: u8 = 17;
pub(super) const SCRAM_CREDENTIAL: u8 = 18;
pub(super) const DELEGATION_TOKEN: u8 = 19;
pub(super) const ADDRESS_QUOTA: u8 = 20;
pub(super) const REPLAY_OF_USER: u8 = 21;
pub(super) const BROKER_DUTY: u8 = 22;
pub(super) const BALANCING: u8 = 23;
pub(super) const ARCHIVE_CLAIM: u8 = 24;
pub(super) const SNAPSHOT: u8 = 25;
pub(super) const PUSH: u8 = 26;
pub(super) const MIRROR: u8 = 27;
pub(super) const MIRROR_LINK: u8 = 28;
pub(super) const MIRROR_GROUP: u8 = 29;
pub(super) const TOPIC_IDENTITY: u8 = 30;
pub(super) const PARTITION_AFTER_CUT: u8 = 31;

pub(super) const NO_NAME: u8 = 0;
pub(super) const DEFAULT_NAME: u8 = 1;
pub(super) const NAMED: u8 = 2;
