//! The results of all runs on this machine, and what follows from them for the current sources.
//!
//! The file has one line for each result, with its fields separated by tabs. A line is appended as soon as its task
//! ends, so a run that is killed loses only the tasks that were running.

use std::fmt;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::time::{Duration, SystemTime};

use crate::inputs::Inputs;
use crate::outcome::Verdict;

/// The result of one task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Entry {
    /// When the task ended, since 1970.
    pub(crate) time: Duration,
    /// See [`Task::key`](crate::task::Task::key).
    pub(crate) key: String,
    pub(crate) inputs: Inputs,
    /// The checkout's commit. The sources may have had further changes.
    pub(crate) commit: String,
    pub(crate) seed: u64,
    pub(crate) verdict: Verdict,
    pub(crate) run_time: Duration,
    pub(crate) cpu_time: Duration,
    /// Why the task has not passed.
    pub(crate) note: String,
}

impl Entry {
    fn parse(line: &str) -> Option<Self> {
        let mut fields = line.split('\t');
        let hash = |field: &str| u64::from_str_radix(field, 16).ok();
        let seconds = |field: &str| field.parse().ok().map(Duration::from_secs);
        Some(Self {
            time: seconds(fields.next()?)?,
            key: fields.next()?.to_owned(),
            inputs: Inputs {
                all: hash(fields.next()?)?,
                watched: hash(fields.next()?)?,
            },
            commit: fields.next()?.to_owned(),
            seed: fields.next()?.parse().ok()?,
            verdict: Verdict::parse(fields.next()?)?,
            run_time: seconds(fields.next()?)?,
            cpu_time: seconds(fields.next()?)?,
            note: fields.next()?.to_owned(),
        })
    }

    /// Appends the entry to a ledger's file.
    pub(crate) fn append_to(&self, path: &Path) -> io::Result<()> {
        let fields = [
            self.time.as_secs().to_string(),
            self.key.clone(),
            format!("{:016x}", self.inputs.all),
            format!("{:016x}", self.inputs.watched),
            self.commit.clone(),
            self.seed.to_string(),
            self.verdict.label().to_owned(),
            self.run_time.as_secs().to_string(),
            self.cpu_time.as_secs().to_string(),
            self.note.replace(['\t', '\n'], " "),
        ];
        // The line break comes first, so that a line that a crash has cut off does not spoil this one.
        let line = format!("\n{}", fields.join("\t"));
        let mut file = File::options().append(true).create(true).open(path)?;
        file.write_all(line.as_bytes())
    }
}

/// The time since 1970.
pub(crate) fn now() -> Duration {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default()
}

/// What is known about a task with its current inputs. The most urgent state comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    /// Its last run failed, with these or earlier inputs.
    Failed,
    /// It has both failed and passed with these inputs. Another run would prove nothing, so only a change ends this state.
    Unreliable,
    /// Its last run skipped tests.
    Skipped,
    NeverRun,
    /// It has passed with earlier inputs, and files that it is about have changed since.
    Affected,
    /// It has passed with earlier inputs.
    Stale,
    /// It has passed with these inputs.
    Current,
}

impl State {
    /// Whether a full run has to run the task.
    pub(crate) fn is_due(self) -> bool {
        !matches!(self, Self::Current | Self::Unreliable)
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(match self {
            Self::Failed => "FAILED",
            Self::Unreliable => "UNRELIABLE",
            Self::Skipped => "skipped",
            Self::NeverRun => "never run",
            Self::Affected => "affected",
            Self::Stale => "stale",
            Self::Current => "current",
        })
    }
}

/// The state of a task, and the result that explains it.
pub(crate) struct Assessment<'a> {
    pub(crate) state: State,
    /// `None` if the task has never run.
    pub(crate) entry: Option<&'a Entry>,
}

/// All results, oldest first.
#[derive(Default)]
pub(crate) struct Ledger {
    entries: Vec<Entry>,
}

impl Ledger {
    /// Reads the file, which may be missing. Damaged lines are ignored, so their tasks run again.
    pub(crate) fn read(path: &Path) -> Self {
        let bytes = fs::read(path).unwrap_or_default();
        let text = String::from_utf8_lossy(&bytes);
        Self {
            entries: text.lines().filter_map(Entry::parse).collect(),
        }
    }

    pub(crate) fn assess(&self, key: &str, inputs: Inputs) -> Assessment<'_> {
        let of_task = || self.entries.iter().filter(|entry| entry.key == key);
        let with_inputs = || of_task().filter(|entry| entry.inputs.all == inputs.all);
        let last_with = |verdict| with_inputs().rfind(|entry| entry.verdict == verdict);
        let assessment = |state, entry| Assessment { state, entry };
        match (last_with(Verdict::Passed), last_with(Verdict::Failed)) {
            (Some(_), failure @ Some(_)) => return assessment(State::Unreliable, failure),
            (None, failure @ Some(_)) => return assessment(State::Failed, failure),
            (success @ Some(_), None) => return assessment(State::Current, success),
            (None, None) => {}
        }
        let last = of_task().next_back();
        let state = last.map_or(State::NeverRun, |last| match last.verdict {
            Verdict::Failed => State::Failed,
            Verdict::Skipped => State::Skipped,
            Verdict::Passed if last.inputs.watched == inputs.watched => State::Stale,
            Verdict::Passed => State::Affected,
        });
        assessment(state, last)
    }

    /// How long the task took when it last passed. Runs that fail or skip often end early.
    pub(crate) fn run_time(&self, key: &str) -> Option<Duration> {
        let has_passed = |entry: &&Entry| entry.key == key && entry.verdict == Verdict::Passed;
        Some(self.entries.iter().rfind(has_passed)?.run_time)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use Verdict::{Failed, Passed, Skipped};

    const NOW: Inputs = Inputs { all: 1, watched: 1 };
    const OTHER_PRODUCT: Inputs = Inputs { all: 2, watched: 1 };
    const OTHER_SUITE: Inputs = Inputs { all: 3, watched: 2 };

    pub(crate) fn entry(key: &str, inputs: Inputs, verdict: Verdict) -> Entry {
        Entry {
            time: Duration::from_secs(1_800_000_000),
            key: key.to_owned(),
            inputs,
            commit: "e9dd85ba".to_owned(),
            seed: 7,
            verdict,
            run_time: Duration::from_secs(60),
            cpu_time: Duration::from_secs(30),
            note: String::new(),
        }
    }

    pub(crate) fn ledger(entries: Vec<Entry>) -> Ledger {
        Ledger { entries }
    }

    fn check(results: &[(Inputs, Verdict)], expected: State) {
        let results = results.iter();
        let entries = results.map(|(inputs, verdict)| entry("mirror", *inputs, *verdict));
        let ledger = ledger(entries.chain([entry("other", NOW, Passed)]).collect());
        assert_eq!(ledger.assess("mirror", NOW).state, expected);
    }

    #[test]
    fn a_result_counts_only_for_its_inputs() {
        check(&[], State::NeverRun);
        check(&[(NOW, Passed)], State::Current);
        check(&[(OTHER_PRODUCT, Passed)], State::Stale);
        check(&[(OTHER_SUITE, Passed)], State::Affected);
        check(&[(NOW, Passed), (OTHER_SUITE, Failed)], State::Current);
        check(&[(NOW, Failed), (OTHER_SUITE, Passed)], State::Failed);
        check(&[(OTHER_SUITE, Failed)], State::Failed);
        check(&[(OTHER_SUITE, Failed), (NOW, Passed)], State::Current);
    }

    #[test]
    fn a_skipped_task_has_not_passed() {
        check(&[(OTHER_PRODUCT, Passed), (NOW, Skipped)], State::Skipped);
        check(&[(NOW, Skipped), (NOW, Passed)], State::Current);
    }

    #[test]
    fn a_repetition_does_not_clear_a_failure() {
        check(&[(NOW, Failed), (NOW, Passed)], State::Unreliable);
        check(&[(NOW, Passed), (NOW, Failed)], State::Unreliable);
    }

    #[test]
    fn a_line_that_was_cut_off_costs_only_its_own_result() {
        let folder = tempfile::TempDir::new().unwrap();
        let path = folder.path().join("ledger");
        let first = entry("mirror fences. groups.", NOW, Passed);
        first.append_to(&path).unwrap();
        let whole = fs::read_to_string(&path).unwrap();
        fs::write(&path, format!("{whole}{}", &whole[..whole.len() - 2])).unwrap();
        let last = Entry {
            note: "no leader".to_owned(),
            ..entry("unit", OTHER_SUITE, Failed)
        };
        last.append_to(&path).unwrap();
        assert_eq!(Ledger::read(&path).entries, [first, last]);
    }
}
