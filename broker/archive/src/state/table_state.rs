//! The state that the writers of tables keep between their steps. The code that acts on it is in `table`.

use std::cell::{Cell, OnceCell, RefCell};
use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use klamm_lake::{CatalogClient, CurrentStatus, Lake, Progress, TableMaintenance};
use klamm_metadata::TableSettings;
use klamm_model::archive::TablePart;
use klamm_model::{Instant, LeaderEpoch, Offset, Timestamp, TopicId};
use klamm_table::{RestFields, TableCounts};
use klamm_tiering::{ObjectKey, ObjectTag};
use tokio::sync::{RwLock, Semaphore};

use crate::clients::http_client::CatalogConnector;

/// The counts of one partition, as far as this broker knows them.
#[derive(Debug, Default)]
pub(crate) struct CountsCache {
    pub(crate) stored: RefCell<Option<StoredCounts>>,
    /// Held while the counts are read or changed, which plans and redrives both do.
    pub(crate) changing: tokio::sync::Mutex<()>,
    /// The offset at which the table begins, if this broker has made its first plan.
    pub(crate) start: Cell<Option<Offset>>,
}

/// The content of the store.
#[derive(Clone, Debug)]
pub(crate) struct StoredCounts {
    /// The epoch in which this leader has read it.
    pub(crate) epoch: LeaderEpoch,
    /// `None` if there is no object.
    pub(crate) tag: Option<ObjectTag>,
    /// `None` if there is no object, or a damaged one.
    pub(crate) counts: Option<TableCounts>,
}

/// The fields that this broker has written to `_rest`. Their names come from records, so they are not stored.
#[derive(Debug, Default)]
pub struct RestFieldCounts {
    /// The value of `klamm.table.value.schema` for which they were counted.
    schema: RefCell<String>,
    fields: RefCell<RestFields>,
}

impl RestFieldCounts {
    /// Adds the fields of a plan. Another schema starts the counts again, because it is the remedy.
    pub(crate) fn note(&self, schema: &str, more: &RestFields) {
        if *self.schema.borrow() != schema {
            self.schema.replace(schema.to_owned());
            self.fields.take();
        }
        self.fields.borrow_mut().add(more);
    }

    /// The counts since the topic has had this schema.
    pub fn since(&self, schema: &str) -> RestFields {
        match *self.schema.borrow() == schema {
            true => self.fields.borrow().clone(),
            false => RestFields::default(),
        }
    }
}

/// A plan that this broker made as the leader.
#[derive(Debug)]
pub(crate) struct OwnPlan {
    pub(crate) part: TablePart,
    /// The files that this broker has tried to write for the plan.
    pub(crate) tried: Option<Vec<ObjectKey>>,
}

impl OwnPlan {
    pub(crate) fn new(part: TablePart) -> Self {
        Self { part, tried: None }
    }
}

/// The state that the Iceberg tables of all topics share on one broker.
pub(crate) struct Lakes {
    pub(crate) connect: CatalogConnector,
    pub(crate) client: OnceCell<Arc<dyn CatalogClient>>,
    /// The tables that are in use.
    open: RefCell<BTreeMap<TopicId, OpenLake>>,
    /// One merge at a time.
    pub(crate) merge_permits: Arc<Semaphore>,
    /// One switch from folders at a time: it needs memory for the keys of all files.
    pub(crate) import_permits: Semaphore,
}

struct OpenLake {
    /// The value of `klamm.table.catalog` with which the tables were opened.
    catalog: String,
    lake: Weak<Lake>,
}

impl Lakes {
    pub(crate) fn new(connect: CatalogConnector) -> Self {
        Self {
            connect,
            client: OnceCell::new(),
            open: RefCell::default(),
            merge_permits: Arc::new(Semaphore::new(1)),
            import_permits: Semaphore::new(1),
        }
    }

    /// Forgets all tables, because their archive was closed.
    pub(crate) fn clear(&self) {
        self.open.borrow_mut().clear();
    }

    pub(crate) fn known(&self, topic_id: TopicId, settings: &TableSettings) -> Option<Arc<Lake>> {
        let open = self.open.borrow();
        let entry = open
            .get(&topic_id)
            .filter(|entry| entry.catalog == settings.catalog)?;
        entry.lake.upgrade()
    }

    pub(crate) fn insert(&self, topic_id: TopicId, settings: &TableSettings, lake: &Arc<Lake>) {
        let mut open = self.open.borrow_mut();
        open.retain(|_, entry| entry.lake.strong_count() > 0);
        let entry = OpenLake {
            catalog: settings.catalog.clone(),
            lake: Arc::downgrade(lake),
        };
        open.insert(topic_id, entry);
    }
}

/// One replica's state of the Iceberg tables of its topic.
#[derive(Default)]
pub struct LakeState {
    /// `None` while the table may have changed in a way that the group does not know.
    pub(crate) position: RefCell<Option<Position>>,
    /// Shared by those who change the partition's files in folders. A switch to Iceberg holds it alone to list them.
    pub(crate) files_in_folders: RwLock<()>,
    /// The rounds up to this time have timers.
    pub(crate) scheduled_until: Cell<Option<Timestamp>>,
    /// The setting for keys and the type of their column, when this leader last read the table.
    pub(crate) keys: Cell<KeyTypes>,
    pub(crate) maintenance: MaintenanceState,
    /// Number of data files in the table of rows, if this replica maintains the table.
    pub files: Cell<Option<u64>>,
    /// `None` unless this replica maintains a current table.
    pub current: RefCell<Option<CurrentState>>,
}

/// A current table, as the broker that maintains it has last seen it.
#[derive(Clone, Debug)]
pub struct CurrentState {
    /// `None` before the first round of maintenance has read the table.
    pub status: Option<CurrentStatus>,
    /// The table has all rows that the history had at this time. Before its first pass, this is when the work began.
    pub complete_at: Instant,
}

impl std::fmt::Debug for LakeState {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let progress = self
            .position
            .borrow()
            .as_ref()
            .map(|position| position.progress);
        f.debug_tuple("LakeState").field(&progress).finish()
    }
}

/// A binary column of keys stays binary, even if the setting goes back to text.
#[derive(Clone, Copy, Default)]
pub(crate) struct KeyTypes {
    pub(crate) is_setting_text: bool,
    pub(crate) is_column_binary: bool,
}

/// A partition's progress in its table, as its leader has found or left it.
pub(crate) struct Position {
    pub(crate) lake: Arc<Lake>,
    pub(crate) epoch: LeaderEpoch,
    pub(crate) progress: Progress,
}

/// The state of a table's maintenance between rounds.
#[derive(Default)]
pub(crate) struct MaintenanceState {
    pub(crate) last_round: RefCell<Option<LastRound>>,
    pub(crate) defined: Cell<Option<GlueDefinition>>,
    /// `None` during a round, and before the first.
    pub(crate) lake: RefCell<Option<LakeMaintenance>>,
}

/// The last round of maintenance that has succeeded.
pub(crate) struct LastRound {
    pub(crate) began: Instant,
    pub(crate) settings: TableSettings,
}

/// The last definition that this broker has sent to Glue.
#[derive(Clone, Copy)]
pub(crate) struct GlueDefinition {
    pub(crate) at: Instant,
    pub(crate) columns_version: u32,
}

/// The state that only the maintenance of Iceberg tables needs.
pub(crate) struct LakeMaintenance {
    pub(crate) maintenance: TableMaintenance,
    /// The key prefixes of the files from before the topic had Iceberg tables.
    pub(crate) roots: Vec<String>,
}
