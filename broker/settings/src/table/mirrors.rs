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
        "Maximum rate at which this broker's [mirrors](migration.md) catch up on a backlog. The total copy rate is this rate plus the rate of new writes at the source cluster.",
    ),
    boolean("klamm.mirror.aws.role.enable", "false").says(
        "Whether mirrors may log in to Amazon MSK with this broker's own AWS credentials. The broker uses its credentials only for `amazonaws.com` hosts. The host's certificate must come from a CA that the system trusts.",
    ),
];
