//! The command line.

use std::path::PathBuf;
use std::time::{Duration, SystemTime};

pub(crate) const USAGE: &str = "\
cargo simulate --for TIME     runs new seeds for a time such as 90s, 30m or 2h
cargo simulate --seed NUMBER  repeats one seed, and prints its trace
cargo simulate --plan FILE    repeats one plan, and prints its trace

--scenario NAME      only this scenario; by default, each seed selects one
--all-features       only the swarm, with all of its features and actions
--first-seed NUMBER  with --for: begins at this seed instead of a new one
--shrink             with --seed or --plan: writes a smaller plan that fails in the same way
--jobs NUMBER        processes at a time; by default one for each core
--program FILE       uses this test program instead of building one";

#[derive(Debug)]
pub(crate) struct Arguments {
    pub(crate) goal: Goal,
    pub(crate) scenario: Option<String>,
    pub(crate) has_all_features: bool,
    pub(crate) jobs: usize,
    pub(crate) program: Option<PathBuf>,
}

#[derive(Debug, PartialEq)]
pub(crate) enum Goal {
    Search { time: Duration, first_seed: u64 },
    Repeat(Subject),
    Shrink(Subject),
}

/// What determines one run.
#[derive(Debug, PartialEq)]
pub(crate) enum Subject {
    Seed(u64),
    Plan(PathBuf),
}

impl Arguments {
    pub(crate) fn parse(words: &[String]) -> Result<Self, String> {
        let mut time = None;
        let mut subject = None;
        let mut first_seed = new_seed();
        let mut shrinks = false;
        let mut scenario = None;
        let mut has_all_features = false;
        let mut jobs = std::thread::available_parallelism().map_or(1, usize::from);
        let mut program = None;
        let mut words = words.iter();
        while let Some(option) = words.next() {
            let mut value = || {
                words
                    .next()
                    .ok_or_else(|| format!("{option} needs a value"))
            };
            match option.as_str() {
                "--for" => time = Some(duration(value()?)?),
                "--seed" => subject = Some(Subject::Seed(number(value()?)?)),
                "--plan" => {
                    let path = std::path::absolute(value()?).map_err(|error| error.to_string())?;
                    subject = Some(Subject::Plan(path));
                }
                "--first-seed" => first_seed = number(value()?)?,
                "--shrink" => shrinks = true,
                "--scenario" => scenario = Some(value()?.clone()),
                "--all-features" => has_all_features = true,
                "--jobs" => jobs = number(value()?)?.max(1) as usize,
                "--program" => program = Some(PathBuf::from(value()?)),
                _ => return Err(format!("there is no option {option}: see --help")),
            }
        }
        let goal = match (time, subject) {
            (Some(time), None) if !shrinks => Goal::Search { time, first_seed },
            (None, Some(subject)) if shrinks => Goal::Shrink(subject),
            (None, Some(subject)) => Goal::Repeat(subject),
            _ => return Err(format!("choose one of these\n\n{USAGE}")),
        };
        Ok(Self {
            goal,
            scenario,
            has_all_features,
            jobs,
            program,
        })
    }

    /// The words that ask the test program for a run.
    pub(crate) fn request(&self, subject: &Subject) -> Vec<String> {
        let mut words = vec![match subject {
            Subject::Seed(seed) => format!("seed={seed}"),
            Subject::Plan(path) => format!("plan={}", path.display()),
        }];
        words.extend(self.scenario.iter().map(|name| format!("scenario={name}")));
        words.extend(self.has_all_features.then(|| "all-features".to_owned()));
        words
    }
}

/// A search takes far fewer than a hundred seeds a second, so a later one never repeats its seeds.
fn new_seed() -> u64 {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH);
    (now.unwrap_or_default().as_millis() / 10) as u64
}

fn number(text: &str) -> Result<u64, String> {
    text.parse().map_err(|_| format!("{text} is not a number"))
}

fn duration(text: &str) -> Result<Duration, String> {
    let seconds = [("s", 1), ("m", 60), ("h", 3_600)]
        .into_iter()
        .find_map(|(unit, seconds)| {
            let count: u32 = text.strip_suffix(unit)?.parse().ok()?;
            Some(u64::from(count) * seconds)
        });
    seconds
        .map(Duration::from_secs)
        .ok_or_else(|| format!("{text} is not a time such as 90s, 30m or 2h"))
}

#[test]
fn a_command_line_has_one_goal() {
    let goal = |line: &str| {
        let words = Vec::from_iter(line.split_whitespace().map(str::to_owned));
        Arguments::parse(&words)
            .ok()
            .map(|arguments| arguments.goal)
    };
    let search = Goal::Search {
        time: Duration::from_secs(1_800),
        first_seed: 4,
    };
    assert_eq!(goal("--for 30m --first-seed 4"), Some(search));
    assert_eq!(
        goal("--shrink --seed 7"),
        Some(Goal::Shrink(Subject::Seed(7)))
    );
    for wrong in [
        "",
        "--for",
        "--for 30",
        "--for 1h --seed 7",
        "--for 1h --shrink",
        "--fast",
    ] {
        assert_eq!(goal(wrong), None, "{wrong}");
    }
}
