//! Settings of mirrors.

use klamm_metadata::setting::{Kind, Setting, Unit, ValidValues, setting};

use super::boolean;

pub(super) const ROWS: &[Setting] = &[
    setting(
        "klamm.mirror.bytes.per.second",
        Kind::Long,
        Some("67108864"),
    )
    .unit(Unit::Bytes)
    .valid(ValidValues::AtLeast(1))
    .at_once()
    .says(
        "How fast this broker's [mirrors](migration.md) reduce their backlog. What the \
            source receives in the meantime is copied in addition.",
    ),
    boolean("klamm.mirror.aws.role.enable", "false").says(
        "Whether mirrors may log in at Amazon MSK with this broker's own AWS credentials. \
            They are then used only for hosts under `amazonaws.com` whose certificates the \
            system trusts.",
    ),
];
