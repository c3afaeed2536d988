//! `docs/compatibility.md` lists exactly the APIs that the broker serves, with their versions.

use std::collections::BTreeSet;

use klamm_protocol::APIS;

use crate::tree::assert_none;

const PAGE: &str = include_str!("../../docs/compatibility.md");

#[test]
fn the_manual_lists_the_served_apis() {
    let served: BTreeSet<_> = APIS
        .iter()
        .map(|api| {
            if api.min == api.max {
                format!("{} {}", api.key, api.max)
            } else {
                format!("{} {}–{}", api.key, api.min, api.max)
            }
        })
        .collect();
    let (_, table) = PAGE
        .split_once("| area | APIs |\n|---|---|\n")
        .expect("the page has the table");
    let listed: BTreeSet<_> = table
        .lines()
        .map_while(|row| row.split('|').nth(2))
        .flat_map(|cell| cell.split(','))
        .map(|entry| entry.trim().to_owned())
        .collect();
    let missing = served.difference(&listed).map(|api| format!("add {api}"));
    let extra = listed
        .difference(&served)
        .map(|api| format!("remove {api}"));
    assert_none(
        &missing.chain(extra).collect::<Vec<_>>(),
        "docs/compatibility.md lists the APIs of protocol/src/api.rs",
    );
}
