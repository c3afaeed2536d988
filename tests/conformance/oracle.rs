//! Compares Klamm's assignors and regular expressions with Apache Kafka's classes, on generated inputs.
//!
//! `Oracle.java` answers each line with one:
//!
//! | question | answer |
//! |---|---|
//! | `ASSIGNOR COUNTS MEMBER…`, where a member is `INSTANCE/TOPICS/TARGET` | the new target of each member |
//! | the same with `simple` | the number of partitions of each member, sorted |
//! | `sticky STANDBYS COUNTS MEMBER…`, where a member is `PROCESS/ACTIVE/STANDBY` | the numbers of active and of standby tasks, and the most active ones of a member |
//! | `regex EXPRESSION NAMES` | the names that match, or `invalid` |
//!
//! Lists have commas. Topics are numbered from 0, and a partition is `TOPIC-NUMBER`. The last two
//! assignors break ties in the order of maps that cannot be replaced, so only numbers are compared.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::{Duration, Instant};

use klamm_coordinator::Assignor;
use klamm_coordinator::assign::sticky::{self, TaskCount, Thread};
use klamm_coordinator::assign::{PartitionCounts, Subscriber, simple};
use klamm_coordinator::pattern::TopicPattern;
use klamm_coordinator::record::modern::Partitions;
use klamm_coordinator::streams::{Role, Task, Tasks};
use klamm_model::TopicId;
use klamm_simulation::Random;

use crate::args::Args;
use crate::install::Part;
use crate::places::RunnerPaths;
use crate::process::Invocation;
use crate::report::Report;

/// The name for filters.
pub(crate) const NAME: &str = "oracle";
pub(crate) const ABOUT: &str =
    "assignors and regular expressions have the results of Kafka's classes";
pub(crate) const PARTS: [Part; 2] = [Part::Maven, Part::Java(NAME, "kafka")];

const SEEDS: u64 = 2_000;
/// An assignor keeps what it has assigned before, so each seed has a chain of changes.
const CHANGES: usize = 10;
const LIMIT: Duration = Duration::from_secs(300);

/// A question, and Klamm's answer.
type Exchange = (String, String);
/// Generates the exchanges of a seed.
type Generator = fn(&mut Random) -> Vec<Exchange>;

const CHECKS: &[(&str, Generator)] = &[
    ("uniform", |random| {
        assignments(Some(Assignor::Uniform), random)
    }),
    ("range", |random| assignments(Some(Assignor::Range), random)),
    ("simple", |random| assignments(None, random)),
    ("sticky", tasks),
    ("regex", expressions),
];

pub(crate) fn run(args: &Args, places: &RunnerPaths, report: &mut Report) {
    let Some(filter) = args.check_filter(NAME) else {
        return;
    };
    let dir = places.run.join(NAME);
    let failures = report.failures();
    for (name, generate) in CHECKS.iter().filter(|(name, _)| name.contains(&filter)) {
        let begun = Instant::now();
        let exchanges = (0..SEEDS).flat_map(|seed| generate(&mut Random::new(seed)));
        let outcome = compare(places, &dir.join(name), &Vec::from_iter(exchanges));
        report.case(&format!("{NAME}/{name}"), begun.elapsed(), outcome);
    }
    places.leave(&dir, report.failures() > failures || args.keep);
}

fn compare(places: &RunnerPaths, dir: &Path, exchanges: &[Exchange]) -> Result<(), String> {
    let questions = dir.join("questions");
    let answers = dir.join("answers");
    let lines = exchanges
        .iter()
        .map(|(question, _)| format!("{question}\n"));
    std::fs::create_dir_all(dir)
        .and_then(|()| std::fs::write(&questions, String::from_iter(lines)))
        .map_err(|error| error.to_string())?;
    Invocation::java(&places.class_path(NAME, "kafka"), 128, "Oracle")
        .args([&questions, &answers])
        .run(&dir.join("log"), LIMIT)?;
    let answers = std::fs::read_to_string(answers).map_err(|error| error.to_string())?;
    if answers.lines().count() != exchanges.len() {
        return Err("not all questions were answered".to_owned());
    }
    let pairs = exchanges.iter().zip(answers.lines());
    let mut different: Vec<_> = pairs
        .filter(|((question, ours), theirs)| !agree(question, ours, theirs))
        .collect();
    different.sort_by_key(|((question, _), _)| question.len());
    let shown = different.iter().take(10).map(|((question, ours), theirs)| {
        format!("\n{question}\n  Kafka: {theirs}\n  Klamm: {ours}")
    });
    match different.len() {
        0 => Ok(()),
        count => Err(format!("{count} differences:{}", String::from_iter(shown))),
    }
}

/// Kafka's `simple` rounds with floating point numbers, and sometimes leaves a member one partition short.
fn agree(question: &str, ours: &str, theirs: &str) -> bool {
    let loads =
        |list: &str| Vec::from_iter(list.split(',').filter_map(|load| load.parse::<u32>().ok()));
    let gaps = loads(ours)
        .into_iter()
        .zip(loads(theirs))
        .map(|(a, b)| a.abs_diff(b));
    ours == theirs || question.starts_with("simple") && gaps.sum::<u32>() <= 2
}

#[derive(Default)]
struct Member {
    instance_id: Option<String>,
    topics: BTreeSet<TopicId>,
    target: Partitions,
}

/// Members come, go and change their topics, and topics grow. `None` is the assignor of share groups.
fn assignments(assignor: Option<Assignor>, random: &mut Random) -> Vec<Exchange> {
    let topics = (0..=random.below(5)).map(|number| u128::from(number).to_be_bytes());
    let topics: Vec<_> = topics.map(TopicId::from_bytes).collect();
    let counts = topics.iter().map(|id| (*id, 1 + random.below(20) as i32));
    let mut counts: PartitionCounts = counts.collect();
    let is_mixed = assignor.is_some() && random.one_in(2);
    let subscription = |random: &mut Random| {
        let chosen = topics.iter().filter(|_| !is_mixed || !random.one_in(3));
        chosen.copied().collect()
    };
    let mut members: Vec<Member> = Vec::new();
    let changes = (0..CHANGES).map(|change| {
        for number in 0..=random.below(3) {
            let place = random.below(members.len() as u64 + 1) as usize;
            match random.below(6) {
                0 if members.len() > 1 && place < members.len() => drop(members.remove(place)),
                1 if place < members.len() => members[place].topics = subscription(random),
                2 if !members.is_empty() => {
                    counts
                        .entry(topics[random.place(&topics)])
                        .and_modify(|count| *count += 3);
                }
                _ => {
                    let instance_id = format!("{}.{change}.{number}", random.below(10));
                    let member = Member {
                        instance_id: random.one_in(3).then_some(instance_id),
                        topics: subscription(random),
                        ..Member::default()
                    };
                    members.insert(place, member);
                }
            }
        }
        assign(assignor, &counts, &mut members)
    });
    changes.collect()
}

fn assign(
    assignor: Option<Assignor>,
    counts: &PartitionCounts,
    members: &mut [Member],
) -> Exchange {
    let number = |id: &TopicId| u128::from_be_bytes(*id.as_bytes());
    let show = |target: &Partitions| {
        list(
            target
                .iter()
                .map(|(id, partition)| format!("{}-{partition}", number(id))),
        )
    };
    let mut question = format!(
        "{} {}",
        assignor.map_or("simple", Assignor::name),
        list(counts.values())
    );
    for member in members.iter() {
        let instance_id = member.instance_id.as_deref().unwrap_or_default();
        let topics = list(member.topics.iter().map(number));
        question += &format!(" {instance_id}/{topics}/{}", show(&member.target));
    }
    let subscribers = members.iter().map(|member| Subscriber {
        instance_id: member.instance_id.as_deref(),
        topics: &member.topics,
        target: &member.target,
    });
    let mut subscribed = counts.clone();
    subscribed.retain(|id, _| members.iter().any(|member| member.topics.contains(id)));
    let subscribers = Vec::from_iter(subscribers);
    let (answer, targets) = match assignor {
        Some(assignor) => {
            let targets = assignor.assign(&subscribed, &subscribers);
            (Vec::from_iter(targets.iter().map(show)).join(" "), targets)
        }
        None => {
            let targets = simple::assign(&subscribed, &subscribers);
            let mut loads = Vec::from_iter(targets.iter().map(Partitions::len));
            loads.sort_unstable();
            (list(loads.into_iter()), targets)
        }
    };
    for (member, target) in members.iter_mut().zip(targets) {
        member.target = target;
    }
    (question, answer)
}

/// Threads of a few processes come and go. Each second subtopology has state.
fn tasks(random: &mut Random) -> Vec<Exchange> {
    let counts = (0..=random.below(3)).map(|number| TaskCount {
        subtopology: number.to_string().into(),
        count: 1 + random.below(12) as i32,
        is_stateful: number % 2 == 0,
    });
    let counts = Vec::from_iter(counts);
    let standbys = random.below(3) as usize;
    let of_role = |tasks: &Tasks, role| {
        Vec::from_iter(tasks.iter().filter(|task| task.role == role).cloned())
    };
    let show = |tasks: Vec<Task>| {
        list(
            tasks
                .iter()
                .map(|task| format!("{}-{}", task.subtopology, task.partition)),
        )
    };
    let mut threads: Vec<Thread> = Vec::new();
    let changes = (0..CHANGES).map(|_| {
        match threads.len() > 1 && random.one_in(3) {
            true => drop(threads.remove(random.place(&threads))),
            false => threads.push(Thread {
                process_id: random.below(4).to_string(),
                target: Default::default(),
                offsets: Default::default(),
            }),
        }
        let mut question = format!(
            "sticky {standbys} {}",
            list(counts.iter().map(|subtopology| subtopology.count))
        );
        for thread in &threads {
            let [active, standby] =
                [Role::Active, Role::Standby].map(|role| show(of_role(&thread.target, role)));
            question += &format!(" {}/{active}/{standby}", thread.process_id);
        }
        let targets = sticky::assign(&counts, standbys, &threads);
        let [active, standby] = [Role::Active, Role::Standby]
            .map(|role| Vec::from_iter(targets.iter().map(|tasks| of_role(tasks, role).len())));
        for (thread, target) in threads.iter_mut().zip(targets) {
            thread.target = target.into();
        }
        let sum = |all: &[usize]| all.iter().sum::<usize>();
        let most = active.iter().max().unwrap_or(&0);
        (
            question,
            format!("{} {} {most}", sum(&active), sum(&standby)),
        )
    });
    changes.collect()
}

/// Short sequences of the pieces in which the two syntaxes may differ.
fn expressions(random: &mut Random) -> Vec<Exchange> {
    const PIECES: &str = r"a a b A 1 . . - _ * * + ? | ( ) (?: (?i) (?i: (?-i) (?P<n> (?= [ [ [^ ] ] a-c && ~~ ^ $
        { } {2} {1,} {0,2} {,1} {2,1} \d \D \w \W \s \b \B \A \z \. \- \< \Q \E \pL \p{Lu} \PN \141 \1 \0 \x61 \x{2e}
        [:alpha:] [:^digit:] (a|b) [ab] .*";
    const NAMES: &str = "a,b,c,A,1,-,_,aa,ab,ba,bb,Ab,a1,a.,.a,a-,-a,a_,11,aaa,aab,a.b,a-1";
    let pieces: Vec<_> = PIECES.split_whitespace().collect();
    let exchanges = (0..CHANGES).map(|_| {
        let chosen = (0..=random.below(5)).map(|_| pieces[random.place(&pieces)]);
        let expression = String::from_iter(chosen);
        let answer = match TopicPattern::new(&expression) {
            Ok(pattern) => list(NAMES.split(',').filter(|name| pattern.matches(name))),
            Err(_) => "invalid".to_owned(),
        };
        (format!("regex {expression} {NAMES}"), answer)
    });
    exchanges.collect()
}

fn list(items: impl Iterator<Item: ToString>) -> String {
    Vec::from_iter(items.map(|item| item.to_string())).join(",")
}
