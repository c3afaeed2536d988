//! Finds the large values that Debezium has left out of updates. Each comes from the last earlier row of its key that has
//! it, the *donor*. That is a row of the same round, or else the key's current row.

use std::collections::{BTreeMap, BTreeSet};

use klamm_table::UNCHANGED_ID;
use roaring::RoaringTreemap;

use super::copied::{self, Origins, UnchangedColumns};
use super::keyed::{KeyedFiles, KeyedRow, Rank, RowLocation};
use super::winners::{Winner, Winners};
use crate::error::LakeError;
use crate::folder::Side;
use crate::format::schema::{COPIED_ID, Field};
use crate::rewrite::{Cells, Input};
use crate::table::rewriter_for;

/// About the memory for one [`Gaps`], without its values.
const GAPS_BYTES: usize = 1000;

/// The values for the winners that lack some.
#[derive(Default)]
pub(super) struct MissingValues {
    by_identity: BTreeMap<u128, Gaps>,
    /// The memory that the values use.
    bytes: usize,
    bytes_max: usize,
    /// The last identity that fits into memory; `None` if all do.
    last_identity: Option<u128>,
}

/// The missing values of one row.
struct Gaps {
    winner: Winner,
    unchanged: UnchangedColumns,
    /// By the id of the column.
    donors: BTreeMap<i32, Donor>,
    /// By the id of the stored column.
    values: BTreeMap<i32, Cells>,
}

#[derive(Clone, Copy)]
struct Donor {
    /// The record that has sent the value.
    rank: Rank,
    /// `None` for a delete. The rows before it belong to an earlier life of the key.
    row: Option<(Side, RowLocation)>,
}

/// For each file, column and position, the identity that gets the value.
type Requests = BTreeMap<u32, BTreeMap<i32, BTreeMap<u64, u128>>>;

impl MissingValues {
    /// `large_columns` are the ids that any row of the round lacks. Shortens the slice of the winners if their values do not
    /// fit into `bytes_max`.
    pub(super) async fn find(
        winners: &mut Winners,
        large_columns: BTreeSet<i32>,
        [history, current]: [&KeyedFiles<'_>; 2],
        columns: &[Field],
        bytes_max: usize,
    ) -> Result<Self, LakeError> {
        let mut filling = Self::new(winners, bytes_max);
        if filling.by_identity.is_empty() {
            return Ok(filling);
        }
        filling = history
            .scan(filling, move |filling, row| {
                filling.offer_history_row(row, &large_columns)
            })
            .await?;
        filling = current.scan(filling, Self::offer_current_row).await?;
        for (side, files) in [(Side::Rows, history), (Side::Current, current)] {
            for (file, requests) in filling.requests(side) {
                let rewriter = rewriter_for(columns)?;
                let file = &files.files[file as usize];
                let read =
                    files
                        .table
                        .with_input(files.version, files.deletes, file, move |mut input| {
                            for (column, identities) in requests {
                                input.keep_only(&RoaringTreemap::from_iter(identities.keys()));
                                rewriter.read_column(&input, column, |position, id, cells| {
                                    filling.add(identities[&position], id, cells)
                                })?;
                            }
                            Ok(filling)
                        });
                filling = read.await?;
            }
        }
        if let Some(last) = filling.last_identity {
            winners.end_slice_at(last);
        }
        Ok(filling)
    }

    fn new(winners: &Winners, bytes_max: usize) -> Self {
        let mut with_gaps = winners.all().iter().filter(|winner| winner.has_gaps);
        let gaps_of = |winner: &Winner| {
            let gaps = Gaps {
                winner: *winner,
                unchanged: UnchangedColumns::new(),
                donors: BTreeMap::new(),
                values: BTreeMap::new(),
            };
            (winner.identity, gaps)
        };
        let by_identity = BTreeMap::from_iter(
            with_gaps
                .by_ref()
                .take((bytes_max / GAPS_BYTES).max(1))
                .map(gaps_of),
        );
        let last_identity = with_gaps
            .next()
            .and(by_identity.keys().next_back().copied());
        Self {
            by_identity,
            bytes: 0,
            bytes_max,
            last_identity,
        }
    }

    fn offer_history_row(&mut self, row: &KeyedRow<'_>, large_columns: &BTreeSet<i32>) {
        let Some((gaps, rank)) = row
            .identity
            .and_then(|identity| self.by_identity.get_mut(&identity))
            .zip(row.rank)
        else {
            return;
        };
        let unchanged = copied::parse_unchanged(row.unchanged);
        if row.place == gaps.winner.place {
            gaps.unchanged = unchanged;
        } else if gaps.winner.rank().is_after(rank) {
            let donor = Donor {
                rank,
                row: (!row.is_delete).then_some((Side::Rows, row.place)),
            };
            let has_value = |column: &&i32| {
                row.is_delete || !unchanged.values().any(|lacking| lacking == *column)
            };
            for column in large_columns.iter().filter(has_value) {
                gaps.offer(*column, donor);
            }
        }
    }

    fn offer_current_row(&mut self, row: &KeyedRow<'_>) {
        let Some((gaps, rank)) = row
            .identity
            .and_then(|identity| self.by_identity.get_mut(&identity))
            .zip(row.rank)
        else {
            return;
        };
        // A repair may copy the same record again, after the rows from which its values came have expired.
        if rank.is_after(gaps.winner.rank()) {
            return;
        }
        let unchanged = copied::parse_unchanged(row.unchanged);
        let origins = copied::parse_origins(row.copied);
        let columns = Vec::from_iter(gaps.unchanged.values().copied());
        for column in columns
            .into_iter()
            .filter(|column| !unchanged.values().any(|lacking| lacking == column))
        {
            let record = origins.get(&column).copied().unwrap_or(rank.record);
            gaps.offer(
                column,
                Donor {
                    rank: Rank { record, ..rank },
                    row: Some((Side::Current, row.place)),
                },
            );
        }
    }

    fn requests(&self, wanted_side: Side) -> Requests {
        let mut requests = Requests::new();
        for (identity, gaps) in &self.by_identity {
            for column in gaps.unchanged.values() {
                if let Some((side, place)) = gaps.donors.get(column).and_then(|donor| donor.row)
                    && side == wanted_side
                {
                    let in_file = requests.entry(place.file).or_default();
                    in_file
                        .entry(*column)
                        .or_default()
                        .insert(place.position.into(), *identity);
                }
            }
        }
        requests
    }

    fn add(&mut self, identity: u128, id: i32, cells: Cells) {
        let Some(gaps) = self.by_identity.get_mut(&identity) else {
            return;
        };
        self.bytes += cells.size_bytes();
        gaps.values.insert(id, cells);
        // One row always stays, so that the pass makes progress.
        while self.bytes > self.bytes_max && self.by_identity.len() > 1 {
            let (_, dropped) = self.by_identity.pop_last().expect("there are several");
            self.bytes -= dropped
                .values
                .values()
                .map(Cells::size_bytes)
                .sum::<usize>();
            self.last_identity = self.by_identity.keys().next_back().copied();
        }
    }

    /// Sorts the values by the files of their winners.
    pub(super) fn into_patches(self, winners: &mut Winners) -> Patches {
        let mut patches = Patches::default();
        for (identity, mut gaps) in self.by_identity {
            if !winners
                .find(identity)
                .is_some_and(|winner| winner.is_copied)
            {
                continue;
            }
            let origin_of = |column: &i32| {
                Some((
                    *column,
                    gaps.donors
                        .get(column)
                        .filter(|donor| donor.row.is_some())?
                        .rank
                        .record,
                ))
            };
            let origins = Origins::from_iter(gaps.unchanged.values().filter_map(origin_of));
            gaps.unchanged
                .retain(|_, column| !origins.contains_key(column));
            patches.unfilled_rows += u64::from(!gaps.unchanged.is_empty());
            gaps.values.insert(
                UNCHANGED_ID,
                Cells::of_text(copied::format_unchanged(&gaps.unchanged)),
            );
            gaps.values
                .insert(COPIED_ID, Cells::of_text(copied::format_origins(&origins)));
            let RowLocation { file, position } = gaps.winner.place;
            let of_file = patches.by_file.entry(file as usize).or_default();
            for (id, cells) in gaps.values {
                of_file
                    .entry(id)
                    .or_default()
                    .insert(position.into(), cells);
            }
        }
        patches
    }
}

impl Gaps {
    fn offer(&mut self, column: i32, donor: Donor) {
        let best = self.donors.entry(column).or_insert(donor);
        if donor.rank.is_after(best.rank) {
            *best = donor;
        }
    }
}

/// The changes to the rows that are copied from the history.
#[derive(Default)]
pub(super) struct Patches {
    by_file: BTreeMap<usize, BTreeMap<i32, BTreeMap<u64, Cells>>>,
    /// Rows that still lack a value.
    pub(super) unfilled_rows: u64,
}

impl Patches {
    pub(super) fn move_to(&mut self, file: usize, input: &mut Input) {
        input.patches = self.by_file.remove(&file).unwrap_or_default();
    }
}
