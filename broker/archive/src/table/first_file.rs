//! Finds the earliest folder in which a topic has files, without listing all files.
//!
//! If the folders begin with a field, such as `kind=a/dt=2026-12-18/`, the files of each `kind` are
//! listed by time. So the search continues with the next `kind` as soon as it has a file.

use klamm_model::{Timestamp, TopicId};
use klamm_table::Prefix;
use klamm_tiering::{ObjectKey, StoreError};

use super::error::TableError;
use crate::state::OpenArchive;

/// Objects in one page of a listing.
const PAGE_KEYS: usize = 1_000;
/// Objects in the first page of another folder. Only its first file counts.
const FEW_KEYS: usize = 20;
/// The maximum number of pages, which take a few seconds. The admin port closes connections after
/// 10 seconds.
const PAGES_MAX: usize = 40;

/// Returns the day of the earliest file that a topic has under a prefix, or an earlier one if there
/// are too many folders; `None` if the topic has no files there.
pub(super) async fn first_file(
    archive: &OpenArchive,
    prefix: &Prefix,
    topic_id: TopicId,
) -> Result<Option<Timestamp>, TableError> {
    let store = archive.store.clone();
    let root = prefix.root();
    let mut search = Search::new(prefix.clone(), topic_id);
    let found = archive.run(async move {
        let mut after = None;
        loop {
            let page = store.list(&root, after.as_ref(), search.page_keys).await?;
            let page: Vec<_> = page.into_iter().map(|object| object.key).collect();
            after = search.take(&page);
            if after.is_none() {
                return Ok::<_, StoreError>(search.earliest);
            }
        }
    });
    Ok(found.await?)
}

struct Search {
    prefix: Prefix,
    /// Part of the keys of the topic's files. Topics may share a prefix.
    topic_id: String,
    earliest: Option<Timestamp>,
    pages: usize,
    /// Objects to request in the next page.
    page_keys: usize,
}

impl Search {
    fn new(prefix: Prefix, topic_id: TopicId) -> Self {
        Self {
            prefix,
            topic_id: topic_id.to_string(),
            earliest: None,
            pages: 0,
            page_keys: PAGE_KEYS,
        }
    }

    /// Takes the next page of the listing. Returns the key after which another page has to begin, if
    /// one is needed.
    fn take(&mut self, page: &[ObjectKey]) -> Option<ObjectKey> {
        /// Files without a time in their folders may be of any age.
        const ANY: Timestamp = Timestamp(0);
        let mut known = None;
        for key in page {
            if key.as_str().contains(&self.topic_id) {
                let time = self.prefix.time_of(key).unwrap_or(ANY);
                self.earliest = Some(self.earliest.map_or(time, |known| known.min(time)));
                known = self.prefix.before_time(key);
            }
        }
        self.pages += 1;
        let last = page.last().filter(|_| page.len() == self.page_keys)?;
        if self.pages == PAGES_MAX {
            self.earliest = Some(ANY);
        }
        if self.earliest == Some(ANY) {
            return None;
        }
        let known = known.filter(|known| last.as_str().starts_with(known));
        self.page_keys = match known {
            Some(_) => FEW_KEYS,
            None => PAGE_KEYS,
        };
        match known {
            Some(known) if known == self.prefix.root() => None,
            Some(known) => Some(end_of(known)),
            None => Some(last.clone()),
        }
    }
}

/// A key after those of all files in a folder, and before those of the next folder.
fn end_of(folder: &str) -> ObjectKey {
    /// The character after the slash.
    const NEXT: char = '0';
    let name = folder.trim_end_matches('/');
    ObjectKey::new(&format!("{name}{NEXT}")).expect("the folder has a name")
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY_MS: i64 = 24 * 60 * 60 * 1000;
    const BY_KIND: &str = "a/!{partitionKeyFromQuery:kind}/!{timestamp:yyyy}/";

    /// The keys of 2000 files of each kind. The first kind begins in 2020, and each of the others a
    /// year earlier than the one before it.
    fn files(kinds: i64) -> impl Iterator<Item = String> {
        let files = (0..kinds).flat_map(|kind| (0..2000).map(move |file| (kind, file)));
        files.map(|(kind, file)| format!("a/{kind:02}/{}/p{file:04}-ID", 2020 - kind + file / 200))
    }

    /// Searches these files and checks the earliest day and the number of pages. `ID` in a key
    /// stands for the id of the topic.
    fn check(prefix: &str, keys: impl Iterator<Item = String>, expected: (Option<i64>, usize)) {
        let topic_id = TopicId::from_bytes([1; 16]);
        let keys = keys.map(|key| key.replace("ID", &topic_id.to_string()));
        let mut keys: Vec<_> = keys
            .map(|key| ObjectKey::new(&key).expect("valid"))
            .collect();
        keys.sort();
        let mut search = Search::new(Prefix::of_rows(prefix).expect("valid"), topic_id);
        let mut after = None;
        loop {
            let rest = keys.iter().filter(|key| Some(*key) > after.as_ref());
            let page: Vec<_> = rest.take(search.page_keys).cloned().collect();
            after = search.take(&page);
            if after.is_none() {
                break;
            }
        }
        let day = search.earliest.map(|time| time.millis() / DAY_MS);
        assert_eq!((day, search.pages), expected, "{prefix}");
    }

    #[test]
    fn the_earliest_file_is_found_without_listing_all() {
        check(BY_KIND, files(10), (Some(14_975), 11));
        let one = files(1).map(|key| key.replace("a/00/", "a/"));
        check("a/!{timestamp:yyyy}/", one, (Some(18_262), 1));
    }

    #[test]
    fn files_of_other_topics_do_not_count() {
        let others = files(2).map(|key| key.replace("-ID", "-other"));
        let own = "a/01/2030/p-ID".to_owned();
        check(BY_KIND, others.chain([own]), (Some(21_915), 5));
        check(BY_KIND, std::iter::empty(), (None, 1));
    }

    #[test]
    fn files_may_be_of_any_age_if_there_are_too_many_folders() {
        check(BY_KIND, files(PAGES_MAX as i64 + 1), (Some(0), PAGES_MAX));
        let without_time = "a/!{partitionKeyFromQuery:kind}/";
        check(without_time, files(10), (Some(0), 1));
    }
}
