//! The hash of the product's sources, and the seed that follows from it.

use std::path::Path;

use klamm_xtask::Sources;

/// Every other file belongs to the product.
const OUTSIDE_PRODUCT: &[&str] = &["README.md", "benches", "docs", "fuzz", "tests", "xtask"];
/// Seeds stay below this number, so that they are easy to type.
const SEED_LIMIT: u64 = 1_000_000;

/// A hash of the product's sources.
pub(crate) fn product_hash(sources: &Sources) -> u64 {
    sources.hash(is_product)
}

/// The seed for all suites. Every run of one product chooses the same cases, and the next change tries others.
pub(crate) fn seed(product_hash: u64) -> u64 {
    let given = std::env::var("SEED").ok();
    let given = given.and_then(|text| text.parse().ok());
    given.unwrap_or(product_hash % SEED_LIMIT)
}

fn is_product(path: &Path) -> bool {
    !is_in(path, OUTSIDE_PRODUCT)
}

fn is_in(path: &Path, places: &[&str]) -> bool {
    places.iter().any(|place| path.starts_with(place))
}
