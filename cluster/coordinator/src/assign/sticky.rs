//! The assignor of streams groups. Tasks go where their state is, as long as the members stay balanced.
//!
//! | a task goes to | if |
//! |---|---|
//! | its previous owner | that member is below its quota |
//! | a member with a copy of its state | the same |
//! | the process with the fewest tasks for each member | otherwise |
//!
//! Standby copies follow in the same way, but never to a process that has the task.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use crate::streams::{Role, Task, TaskId, Tasks};

/// The tasks of one subtopology.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TaskCount {
    /// The id of the subtopology.
    pub subtopology: Arc<str>,
    /// The number of its tasks.
    pub count: i32,
    /// Whether they have state, and so standby copies.
    pub is_stateful: bool,
}

/// A member, as the assignor sees it.
#[derive(Clone, Debug)]
pub struct Thread {
    /// The process that the member belongs to.
    pub process_id: String,
    /// The member's part of the previous target.
    pub target: Arc<Tasks>,
    /// How much state the member has on its disk.
    pub offsets: Arc<BTreeMap<TaskId, i64>>,
}

/// The new target of each member, in the order of `threads`.
pub fn assign(counts: &[TaskCount], standbys: usize, threads: &[Thread]) -> Vec<Tasks> {
    let tasks_of = |tasks: &TaskCount| {
        Vec::from_iter((0..tasks.count).map(|partition| (tasks.subtopology.clone(), partition)))
    };
    let tasks: Vec<TaskId> = counts.iter().flat_map(tasks_of).collect();
    let stateful = counts
        .iter()
        .filter(|tasks| tasks.is_stateful && standbys > 0);
    let stateful: Vec<TaskId> = stateful.flat_map(tasks_of).collect();
    let history = History::new(threads);
    let mut plan = Plan::new(threads, tasks.len(), stateful.len() * standbys);

    // Active tasks come first, because a standby must not be in the process that has the active task.
    assign_active(&mut plan, &history, tasks);
    assign_standbys(&mut plan, &history, stateful, standbys);
    plan.targets
}

fn assign_active(plan: &mut Plan, history: &History, mut tasks: Vec<TaskId>) {
    // By partition, so that a member that has to give up tasks keeps some of each subtopology.
    tasks.sort_by(|a, b| (a.1, &a.0).cmp(&(b.1, &b.0)));
    tasks.retain(|task| !plan.try_assign(task, Role::Active, history.owners.get(task).copied()));
    tasks
        .retain(|task| !plan.try_assign(task, Role::Active, plan.best_state_holder(task, history)));
    tasks.sort();
    tasks
        .iter()
        .for_each(|task| plan.assign_to_least_loaded(task, Role::Active));
}

fn assign_standbys(plan: &mut Plan, history: &History, mut stateful: Vec<TaskId>, standbys: usize) {
    stateful.sort_by(|a, b| (b.1, &b.0).cmp(&(a.1, &a.0)));
    let mut unplaced = Vec::new();
    for task in stateful {
        let mut keep = || {
            plan.try_assign(&task, Role::Standby, history.owners.get(&task).copied())
                || plan.try_assign(&task, Role::Standby, plan.best_state_holder(&task, history))
        };
        let kept = (0..standbys).take_while(|_| keep()).count();
        unplaced.extend(std::iter::repeat_n(task, standbys - kept));
    }
    unplaced.sort();
    unplaced
        .iter()
        .rev()
        .for_each(|task| plan.assign_to_least_loaded(task, Role::Standby));
}

/// Where the state of each task is.
#[derive(Default)]
struct History {
    owners: BTreeMap<TaskId, usize>,
    /// Standby copies first, and then members by the amount of state that they report.
    holders: BTreeMap<TaskId, Vec<usize>>,
}

impl History {
    fn new(threads: &[Thread]) -> Self {
        let mut history = Self::default();
        let mut copies = BTreeSet::new();
        for (index, thread) in threads.iter().enumerate() {
            let mut reported = BTreeMap::clone(&thread.offsets);
            for task in thread.target.iter() {
                let id = (task.subtopology.clone(), task.partition);
                if task.role == Role::Active {
                    history.owners.insert(id, index);
                } else {
                    let offset = reported.remove(&id).unwrap_or(0);
                    copies.insert((id, Reverse((true, offset)), index));
                }
            }
            copies.extend(
                reported
                    .into_iter()
                    .map(|(id, offset)| (id, Reverse((false, offset)), index)),
            );
        }
        for (task, _, index) in copies {
            history.holders.entry(task).or_default().push(index);
        }
        history
    }
}

/// The assignment so far.
struct Plan {
    targets: Vec<Tasks>,
    /// The process of each member.
    process_of: Vec<usize>,
    processes: Vec<Process>,
    /// The processes, from the lowest load to the highest.
    by_load: BTreeSet<(u64, usize)>,
    active: Quota,
    total: Quota,
}

#[derive(Default)]
struct Process {
    members: Vec<usize>,
    tasks: BTreeSet<TaskId>,
}

impl Process {
    /// Tasks for each member, in units that make it a whole number for comparisons.
    fn load(&self) -> u64 {
        ((self.tasks.len() as u64) << 32) / self.members.len() as u64
    }
}

/// The tasks that are left for the members that are not full yet.
struct Quota {
    tasks: usize,
    members: usize,
}

impl Quota {
    fn get(&self) -> usize {
        match self.members {
            0 => 0,
            members => self.tasks.div_ceil(members),
        }
    }

    /// Notes that a member has `count` tasks. If that fills its quota, the other members divide the rest.
    fn reached(&mut self, count: usize) {
        if count == self.get() {
            self.tasks -= count;
            self.members -= 1;
        }
    }
}

impl Plan {
    fn new(threads: &[Thread], active: usize, standby: usize) -> Self {
        let mut indexes = BTreeMap::new();
        let mut processes = Vec::<Process>::new();
        let process_of = threads.iter().enumerate().map(|(member, thread)| {
            let index = *indexes.entry(&thread.process_id).or_insert(processes.len());
            processes.resize_with(indexes.len(), Process::default);
            processes[index].members.push(member);
            index
        });
        let process_of = process_of.collect();
        let members = threads.len();
        Self {
            targets: vec![Tasks::new(); members],
            process_of,
            by_load: (0..processes.len()).map(|index| (0, index)).collect(),
            processes,
            active: Quota {
                tasks: active,
                members,
            },
            total: Quota {
                tasks: active + standby,
                members,
            },
        }
    }

    /// Gives a task to a member if its quota allows that. Returns whether it does.
    fn try_assign(&mut self, task: &TaskId, role: Role, member: Option<usize>) -> bool {
        let quota = if role == Role::Active {
            &self.active
        } else {
            &self.total
        };
        let fits = |member: &usize| {
            self.targets[*member].len() < quota.get() && !self.process_has_task(task, *member)
        };
        member
            .filter(fits)
            .map(|member| self.assign_to(task, role, member))
            .is_some()
    }

    /// The first holder of a task's state, unless a later one and its process have less to do.
    fn best_state_holder(&self, task: &TaskId, history: &History) -> Option<usize> {
        let holders = history.holders.get(task)?.iter().copied();
        let load = |member: usize| self.processes[self.process_of[member]].load();
        holders
            .filter(|member| !self.process_has_task(task, *member))
            .reduce(|best, next| {
                let is_better =
                    load(next) < load(best) && self.targets[next].len() < self.targets[best].len();
                if is_better { next } else { best }
            })
    }

    /// Gives a task to the least loaded process that does not have it, if there is one.
    fn assign_to_least_loaded(&mut self, task: &TaskId, role: Role) {
        let mut processes = self
            .by_load
            .iter()
            .map(|(_, index)| &self.processes[*index]);
        let members = processes
            .find(|process| !process.tasks.contains(task))
            .map(|process| &process.members);
        let member = members
            .into_iter()
            .flatten()
            .min_by_key(|member| self.targets[**member].len());
        if let Some(&member) = member {
            self.assign_to(task, role, member);
        }
    }

    /// Whether the process of a member has a task.
    fn process_has_task(&self, task: &TaskId, member: usize) -> bool {
        self.processes[self.process_of[member]].tasks.contains(task)
    }

    fn assign_to(&mut self, task: &TaskId, role: Role, member: usize) {
        let index = self.process_of[member];
        let process = &mut self.processes[index];
        self.by_load.remove(&(process.load(), index));
        process.tasks.insert(task.clone());
        self.by_load.insert((process.load(), index));
        self.targets[member].insert(Task::new(task.0.clone(), task.1, role));
        let count = self.targets[member].len();
        if role == Role::Active {
            self.active.reached(count);
        }
        self.total.reached(count);
    }
}
