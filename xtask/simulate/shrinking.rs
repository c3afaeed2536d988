//! Makes a failing plan smaller, while the same assertion fails.
//!
//! Any change of a plan also changes the timing of its messages. So each candidate gets several timings.

use std::path::Path;

use crate::Verdict;
use crate::arguments::{Arguments, Subject};
use crate::program::{Program, root};

/// The timings that a candidate gets before it counts as passing.
const TIMINGS: u64 = 3;
/// The beginnings of the lines that a plan can do without, the most expensive first.
const OPTIONAL: [&str; 3] = ["feature ", "at ", "set "];

type Lines = Vec<String>;

pub(crate) fn shrink_and_save(
    program: &Program,
    arguments: &Arguments,
    subject: &Subject,
) -> Result<Verdict, String> {
    let report = program.run(&arguments.request(subject))?;
    let failure = report
        .failure
        .ok_or("the run passes, so there is nothing to shrink")?;
    if report.plan.is_empty() {
        return Err(format!(
            "the scenario {} has no plans: only the swarm shrinks",
            report.scenario
        ));
    }
    let name = match subject {
        Subject::Seed(seed) => seed.to_string(),
        Subject::Plan(path) => format!("{}-shrunk", path.file_stem().unwrap_or_default().display()),
    };
    let path = root().join(format!("target/plans/{name}.plan"));
    let candidate_path = path.with_extension("candidate");
    let plan = Lines::from_iter(report.plan.lines().map(str::to_owned));
    println!("{} lines: {}", plan.len(), failure.assertion);
    save(&path, &plan)?;
    let plan = shrink(plan, |candidate| {
        save(&candidate_path, candidate)?;
        let report = program.run(&arguments.request(&Subject::Plan(candidate_path.clone())))?;
        let fails = report
            .failure
            .is_some_and(|other| other.assertion == failure.assertion);
        // Shrinking can be interrupted at any time.
        if fails {
            println!("{} lines", candidate.len());
            save(&path, candidate)?;
        }
        Ok(fails)
    })?;
    std::fs::remove_file(&candidate_path).ok();
    println!(
        "\n{}\n\ncargo simulate --plan {}",
        plan.join("\n"),
        path.display()
    );
    Ok(Verdict::Failed)
}

fn save(path: &Path, plan: &[String]) -> Result<(), String> {
    let folder = path.parent().expect("it is in the build directory");
    let saved =
        std::fs::create_dir_all(folder).and_then(|()| std::fs::write(path, plan.join("\n") + "\n"));
    saved.map_err(|error| format!("{} cannot be written: {error}", path.display()))
}

/// Removes all lines of a kind, then halves of them, quarters, and so on. At last, shortens the plan's time.
fn shrink(
    mut plan: Lines,
    mut fails: impl FnMut(&[String]) -> Result<bool, String>,
) -> Result<Lines, String> {
    let mut with_any_timing = |mut candidate: Lines| {
        let first = number(&candidate, "timing ");
        for timing in (0..TIMINGS).map(|nth| first.wrapping_add(nth)) {
            set_number(&mut candidate, "timing ", timing);
            if fails(&candidate)? {
                return Ok(Some(candidate));
            }
        }
        Ok::<_, String>(None)
    };
    for kind in OPTIONAL {
        let count = |plan: &Lines| plan.iter().filter(|line| line.starts_with(kind)).count();
        let mut size = count(&plan);
        while size > 0 {
            // From the end, because the steps after a failure never matter.
            let mut end = count(&plan);
            while end > 0 {
                let start = end.saturating_sub(size);
                plan = with_any_timing(without(&plan, kind, start..end))?.unwrap_or(plan);
                end = start;
            }
            size = if size == 1 {
                0
            } else {
                size.div_ceil(2).min(count(&plan))
            };
        }
    }
    loop {
        let last_step = plan
            .iter()
            .filter_map(|line| line.strip_prefix("at ")?.split(' ').next()?.parse().ok())
            .max();
        let last_step: u64 = last_step.unwrap_or(0);
        let spare_ms = number(&plan, "length ").saturating_sub(last_step);
        let mut candidate = plan.clone();
        set_number(&mut candidate, "length ", last_step + spare_ms * 2 / 3);
        if spare_ms < 1_000 {
            return Ok(plan);
        }
        match with_any_timing(candidate)? {
            Some(shorter) => plan = shorter,
            None => return Ok(plan),
        }
    }
}

/// The plan without some of its lines of one kind.
fn without(plan: &[String], kind: &str, removed: std::ops::Range<usize>) -> Lines {
    let mut numbers = 0..;
    let is_kept = |line: &&String| {
        !line.starts_with(kind) || numbers.next().is_some_and(|nth| !removed.contains(&nth))
    };
    plan.iter().filter(is_kept).cloned().collect()
}

fn number(plan: &[String], keyword: &str) -> u64 {
    let found = plan
        .iter()
        .find_map(|line| line.strip_prefix(keyword)?.parse().ok());
    found.expect("the test program has written the plan")
}

fn set_number(plan: &mut [String], keyword: &str, value: u64) {
    for line in plan.iter_mut().filter(|line| line.starts_with(keyword)) {
        *line = format!("{keyword}{value}");
    }
}

#[test]
fn only_the_lines_that_the_failure_needs_are_left() {
    let mut plan = Lines::from(
        [
            "timing 0",
            "length 9000",
            "feature x",
            "feature y",
            "set a 1",
        ]
        .map(str::to_owned),
    );
    plan.extend((1..=20).map(|nth| format!("at {nth} step")));
    let fails = |plan: &[String]| {
        let has_all = ["feature y", "at 3 step", "at 17 step"]
            .iter()
            .all(|needed| plan.iter().any(|line| line == needed));
        // Without this line, the failure needs another timing.
        let is_timed = plan.iter().any(|line| line == "at 9 step") || number(plan, "timing ") == 2;
        Ok(has_all && is_timed && number(plan, "length ") > 5_000)
    };
    let expected = [
        "timing 2",
        "length 6005",
        "feature y",
        "at 3 step",
        "at 17 step",
    ];
    assert_eq!(shrink(plan, fails).unwrap(), expected);
}
