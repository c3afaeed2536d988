//! `cargo mutations`: checks that the tests notice a missing guard.
//!
//! A simulation that passes proves little if it would also pass without the product's guards. For
//! each guard of [`guards::GUARDS`], this command removes the guard from a copy of the sources and
//! runs the simulation that should then fail, with up to 500 seeds. Some guards matter in
//! situations that a simulation hardly ever reaches: for these it runs the tests of that situation.
//!
//! A guard takes about a minute, so this is not part of `cargo ci`, which only checks that the
//! table still matches the sources.
//!
//! `cargo mutations NAME…` tests only these guards, `cargo mutations --list` prints the table.
#![forbid(unsafe_code)]
#![expect(
    clippy::disallowed_methods,
    reason = "a command for people: it copies files and starts processes"
)]

mod guards;
mod simulation;
mod tree;

use std::process::ExitCode;

use guards::{GUARDS, Guard};
use simulation::Verdict;
use tree::Tree;

/// Number of seeds within which a simulation must notice a missing guard.
const WORLDS: u64 = 500;
/// Number of seeds to run with all guards in place; `cargo ci` runs more.
const WHOLE_WORLDS: u64 = 50;

fn main() -> ExitCode {
    let names: Vec<String> = std::env::args().skip(1).collect();
    if names == ["--list"] {
        for guard in GUARDS {
            println!("{:<34} {}", guard.name, guard.loses);
        }
        return ExitCode::SUCCESS;
    }
    match chosen(&names) {
        Ok(guards) => run(&guards),
        Err(unknown) => {
            println!("no guard is called {unknown}; cargo mutations --list names them");
            ExitCode::from(2)
        }
    }
}

fn chosen(names: &[String]) -> Result<Vec<&'static Guard>, &str> {
    if names.is_empty() {
        return Ok(GUARDS.iter().collect());
    }
    let find = |name: &String| GUARDS.iter().find(|guard| guard.name == name);
    names
        .iter()
        .map(|name| find(name).ok_or(name.as_str()))
        .collect()
}

fn run(guards: &[&Guard]) -> ExitCode {
    let tree = Tree::copy();
    if !simulations_pass(&tree, guards) {
        return ExitCode::FAILURE;
    }
    let mut unnoticed = 0;
    for guard in guards {
        let verdict = tree.without(guard, |tree| {
            simulation::run(tree, guard.noticed_by, WORLDS)
        });
        println!("{:<34} {verdict}", guard.name);
        unnoticed += u32::from(!verdict.is_noticed());
    }
    println!(
        "{} noticed, {unnoticed} not",
        guards.len() as u32 - unnoticed
    );
    match unnoticed {
        0 => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

/// Runs the simulations with all guards in place: none may fail.
fn simulations_pass(tree: &Tree, guards: &[&Guard]) -> bool {
    let mut used: Vec<_> = guards.iter().map(|guard| guard.noticed_by).collect();
    used.sort_unstable();
    used.dedup();
    used.into_iter().all(|simulation| {
        let verdict = simulation::run(tree, simulation, WHOLE_WORLDS);
        println!("with all guards, {simulation:?}: {verdict}");
        matches!(verdict, Verdict::Unnoticed)
    })
}
