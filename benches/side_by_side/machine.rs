//! Counters of the kernel: stolen time, and the CPU time and memory of processes.

use std::collections::BTreeSet;
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use thread_priority::ThreadPriority;
use thread_priority::unix::{
    NormalThreadSchedulePolicy, ThreadSchedulePolicy, set_thread_priority_and_policy,
    thread_native_id,
};

/// Largest share of stolen time. Above it, a second says more about other virtual machines than
/// about the broker.
const STEAL_MAX: f64 = 0.02;
/// Linux counts the CPU time of processes in hundredths of a second.
const TICKS_PER_SECOND: f64 = 100.0;

/// Makes sleeping threads wake up within microseconds of the requested time. Threads that are
/// started later inherit this.
pub(crate) fn ask_for_precise_timers() -> std::io::Result<()> {
    std::fs::write("/proc/self/timerslack_ns", "1")
}

/// Makes this thread run only while no other thread needs its core.
pub(crate) fn yield_to_others() -> Result<(), String> {
    let policy = ThreadSchedulePolicy::Normal(NormalThreadSchedulePolicy::Idle);
    let lowered = set_thread_priority_and_policy(thread_native_id(), ThreadPriority::Min, policy);
    lowered.map_err(|error| format!("{error:?}"))
}

/// The machine's processor, number of cores and kernel, and the version of the client library.
pub(crate) fn description() -> String {
    let processors = std::fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let name = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name"));
    let name = name.map_or("unknown processor", |name| {
        name.trim_start_matches(['\t', ' ', ':'])
    });
    let cores = cores();
    let kernel = std::fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default();
    let (_, client) = rdkafka::util::get_rdkafka_version();
    format!(
        "{cores} cores of {name}, Linux {}, librdkafka {client}",
        kernel.trim()
    )
}

/// The number of cores.
pub(crate) fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// The CPU time of a process in user and system mode.
pub(crate) fn cpu_time(pid: u32) -> Result<Duration, String> {
    cpu_time_in(&format!("/proc/{pid}/stat"))
}

/// The CPU time of a process's first thread, which is Klamm's data plane.
pub(crate) fn main_thread_cpu_time(pid: u32) -> Result<Duration, String> {
    cpu_time_in(&format!("/proc/{pid}/task/{pid}/stat"))
}

fn cpu_time_in(path: &str) -> Result<Duration, String> {
    let text = std::fs::read_to_string(path).map_err(|error| format!("{path}: {error}"))?;
    // The program's name is in parentheses and may contain spaces.
    let fields = text.rsplit_once(") ").map_or("", |(_, fields)| fields);
    let mut ticks = fields.split(' ').skip(11).map(str::parse::<u64>);
    match (ticks.next(), ticks.next()) {
        (Some(Ok(user)), Some(Ok(system))) => Ok(Duration::from_secs_f64(
            (user + system) as f64 / TICKS_PER_SECOND,
        )),
        _ => Err(format!("{path}: not as expected")),
    }
}

/// The sum of [`cpu_time`] over several processes.
pub(crate) fn cpu_time_of(pids: &[u32]) -> Result<Duration, String> {
    pids.iter().map(|pid| cpu_time(*pid)).sum()
}

/// The resident memory of a process.
pub(crate) fn resident_mib(pid: u32) -> Result<f64, String> {
    let path = format!("/proc/{pid}/status");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"));
    let kib = line.and_then(|line| line.trim().strip_suffix(" kB"));
    let kib: f64 = kib
        .and_then(|kib| kib.parse().ok())
        .ok_or(format!("{path}: no VmRSS"))?;
    Ok(kib / 1024.0)
}

/// How much a process has read from disks, and not from the page cache.
pub(crate) fn disk_read_mib(pid: u32) -> Result<f64, String> {
    let path = format!("/proc/{pid}/io");
    let text = std::fs::read_to_string(&path).map_err(|error| format!("{path}: {error}"))?;
    let bytes = text
        .lines()
        .find_map(|line| line.strip_prefix("read_bytes: "));
    let bytes = bytes.and_then(|bytes| bytes.parse::<f64>().ok());
    Ok(bytes.ok_or(format!("{path}: no read_bytes"))? / f64::from(1 << 20))
}

/// The commit of the working directory, with a mark if files have changed since.
pub(crate) fn commit() -> String {
    let described = Command::new("git")
        .args(["describe", "--always", "--dirty", "--exclude=*"])
        .output();
    let described = described.ok().filter(|output| output.status.success());
    described.map_or("unknown".to_owned(), |output| {
        String::from_utf8_lossy(&output.stdout).trim().to_owned()
    })
}

/// Counts the instructions of processes with `perf stat`, in user mode and in the kernel. Many
/// virtual machines do not support this, and `perf` may not be installed.
pub(crate) struct InstructionCount(Option<Child>);

impl InstructionCount {
    pub(crate) fn start(pids: &[u32]) -> Self {
        let pids: Vec<_> = pids.iter().map(u32::to_string).collect();
        let mut command = Command::new("perf");
        command
            .args(["stat", "-x,", "-e", "instructions", "-p", &pids.join(",")])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped());
        Self(command.spawn().ok())
    }

    /// Returns the number of instructions, if they could be counted.
    pub(crate) fn stop(self) -> Option<u64> {
        let child = self.0?;
        let pid = child.id().to_string();
        // This fails if `perf` has already ended, as it does where it cannot count.
        let _ = Command::new("kill").args(["-INT", &pid]).output();
        let output = child.wait_with_output().ok()?;
        let text = String::from_utf8_lossy(&output.stderr);
        let line = text.lines().find(|line| line.contains(",instructions"))?;
        line.split(',').next()?.parse().ok()
    }
}

/// Records the stolen time of each second during a measurement.
pub(crate) struct StealWatch {
    stop: Arc<AtomicBool>,
    thread: JoinHandle<BTreeSet<u64>>,
}

impl StealWatch {
    /// Starts to record; the seconds are counted from `origin`.
    pub(crate) fn start(origin: Instant) -> Self {
        let stop = Arc::new(AtomicBool::new(false));
        let asked_to_stop = Arc::clone(&stop);
        let thread = std::thread::spawn(move || {
            let mut disturbed = BTreeSet::new();
            let mut before = total_and_steal();
            for second in 0.. {
                let until = origin + Duration::from_secs(second + 1);
                std::thread::sleep(until.saturating_duration_since(Instant::now()));
                let now = total_and_steal();
                let total = now.0 - before.0;
                let steal = now.1 - before.1;
                if total > 0.0 && steal / total > STEAL_MAX {
                    disturbed.insert(second);
                }
                before = now;
                if asked_to_stop.load(Ordering::Relaxed) {
                    break;
                }
            }
            disturbed
        });
        Self { stop, thread }
    }

    /// Stops, and returns the seconds in which more than [`STEAL_MAX`] was stolen.
    pub(crate) fn disturbed_seconds(self) -> BTreeSet<u64> {
        self.stop.store(true, Ordering::Relaxed);
        self.thread.join().expect("it only reads a file")
    }
}

/// The time of all processors since boot in ticks: the total and the stolen time.
fn total_and_steal() -> (f64, f64) {
    let text = std::fs::read_to_string("/proc/stat").unwrap_or_default();
    let first = text.lines().next().unwrap_or_default();
    // The fields are: user nice system idle iowait irq softirq steal. User time already includes
    // guest time.
    let ticks: Vec<f64> = first
        .split_whitespace()
        .skip(1)
        .take(8)
        .filter_map(|tick| tick.parse().ok())
        .collect();
    (ticks.iter().sum(), ticks.last().copied().unwrap_or(0.0))
}
