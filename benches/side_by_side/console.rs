//! What the web console costs Klamm's clients: the same load with and without it, alternately.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::ops::Range;
use std::time::{Duration, Instant};

use crate::cluster::Cluster;
use crate::contestant::{Contestant, Setting};
use crate::filling;
use crate::latency::{self, Client, Load, Timeline};
use crate::statistics::median;

const RATE: u64 = 73_800;
const LINGERS_MS: [f64; 2] = [1.0, 0.0];
/// How long each use is measured at a time. The machine's noise is larger than the effect and lasts
/// for seconds, so uses take turns quickly.
const WINDOW: Duration = Duration::from_secs(1);
/// The time between two windows, in which the broker notices that a stream has ended.
const GAP: Duration = Duration::from_millis(100);
/// The load is started several times, which bounds the memory for its latencies.
const LOADS: usize = 8;
const ROUNDS_PER_LOAD: usize = 10;
const WARM_UP: Duration = Duration::from_secs(2);
const LOAD_LIMIT: Duration = Duration::from_secs(150);
/// The size of the topic that is searched.
const RECORDS: u64 = 1_000_000;

/// The requests of open pages. Each is sent once per window, more often than pages do.
const PAGES: &[&str] = &["/v1/topics", "/v1/groups", "/v1/cluster", "/v1/latency"];
/// Both look for something that does not exist, so they read everything.
const LIVE_VIEW: &str = "/v1/topics/load/records?from=end&follow=true&text=absent&events=true";
const SEARCH: &str = "/v1/topics/old/records?text=absent&events=true";

/// What users of the console do.
struct ConsoleUsage {
    name: &'static str,
    pages: &'static [&'static str],
    /// Is requested again whenever it ends.
    stream: Option<&'static str>,
}

/// All others are compared with the first. The second shows the error of the measurement.
const USES: [ConsoleUsage; 5] = [
    ConsoleUsage::of("no console", &[], None),
    ConsoleUsage::of("no console again", &[], None),
    ConsoleUsage::of("four open pages", PAGES, None),
    ConsoleUsage::of("pages and a live view of the load", PAGES, Some(LIVE_VIEW)),
    ConsoleUsage::of("pages and a search", PAGES, Some(SEARCH)),
];

impl ConsoleUsage {
    const fn of(
        name: &'static str,
        pages: &'static [&'static str],
        stream: Option<&'static str>,
    ) -> Self {
        Self {
            name,
            pages,
            stream,
        }
    }
}

/// Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    if contestant != Contestant::Klamm {
        return Ok(Vec::new());
    }
    let mut broker = Cluster::single(contestant, setting)?;
    broker.run(0)?;
    let console = Console(broker.setting("klamm.http.listeners").to_owned());
    filling::fill(&broker, "old", RECORDS, 200, Some(RECORDS))?;
    let name = format!("no load: search of {RECORDS} records for a text, s");
    let mut figures = vec![(name, console.search_seconds()?)];
    for linger_ms in LINGERS_MS {
        let load = Load {
            linger_ms,
            ..Load::single(Client::Librdkafka, RATE, "load")
        };
        let named = |(name, value)| (format!("{RATE}/s, linger.ms={linger_ms}, {name}"), value);
        figures.extend(under_load(&broker, &load, &console)?.into_iter().map(named));
    }
    Ok(figures)
}

fn under_load(
    broker: &Cluster,
    load: &Load,
    console: &Console,
) -> Result<Vec<(String, f64)>, String> {
    let (seconds, _) = beside(broker, load, || console.search_seconds())?;
    let mut p99s = USES.map(|_| Vec::new());
    for _ in 0..LOADS {
        let (windows, timeline) = beside(broker, load, || console.take_turns())?;
        for (number, window) in windows {
            p99s[number].push(timeline.during(window).percentile_ms(99.0));
        }
    }
    let alone = median(&p99s[0]);
    let mut figures = vec![
        ("the same search, s".to_owned(), seconds),
        ("no console: p99, ms".to_owned(), alone),
    ];
    for (ConsoleUsage { name, .. }, p99s) in USES.iter().zip(&p99s).skip(1) {
        figures.push((format!("{name}: factor of p99"), median(p99s) / alone));
    }
    Ok(figures)
}

/// Does `work` once the load has begun.
fn beside<T>(
    broker: &Cluster,
    load: &Load,
    work: impl FnOnce() -> Result<T, String>,
) -> Result<(T, Timeline), String> {
    latency::run_beside(broker, load, LOAD_LIMIT, || {
        std::thread::sleep(WARM_UP);
        work()
    })
}

/// The address of a console.
struct Console(String);

impl Console {
    fn search_seconds(&self) -> Result<f64, String> {
        let begun = Instant::now();
        self.get(SEARCH, begun + LOAD_LIMIT)?;
        Ok(begun.elapsed().as_secs_f64())
    }

    /// Returns the number of each window's use, and its time.
    fn take_turns(&self) -> Result<Vec<(usize, Range<Instant>)>, String> {
        let mut windows = Vec::new();
        for round in 0..ROUNDS_PER_LOAD {
            for turn in 0..USES.len() {
                // The order changes, so that nothing periodic always hits the same use.
                let number = (round + turn) % USES.len();
                let begun = Instant::now();
                self.be_used(&USES[number], begun + WINDOW)?;
                windows.push((number, begun..begun + WINDOW));
                std::thread::sleep(GAP);
            }
        }
        Ok(windows)
    }

    fn be_used(&self, by: &ConsoleUsage, until: Instant) -> Result<(), String> {
        std::thread::scope(|scope| {
            let streaming = scope.spawn(|| {
                while let Some(path) = by.stream.filter(|_| Instant::now() < until) {
                    self.get(path, until)?;
                }
                Ok(())
            });
            for page in by.pages {
                self.get(page, until)?;
                std::thread::sleep(WINDOW / (by.pages.len() as u32 + 1));
            }
            std::thread::sleep(until.saturating_duration_since(Instant::now()));
            streaming.join().expect("it does not panic")
        })
    }

    /// Reads a response to its end, but no longer than `until`.
    fn get(&self, path: &str, until: Instant) -> Result<(), String> {
        let mut buffer = [0; 16 << 10];
        let mut exchange = || {
            let mut stream = TcpStream::connect(&self.0)?;
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
            let mut status = [0; 12];
            stream.read_exact(&mut status)?;
            while let Some(left) = until.checked_duration_since(Instant::now()) {
                stream.set_read_timeout(Some(left.max(Duration::from_micros(1))))?;
                match stream.read(&mut buffer) {
                    Ok(0) => break,
                    Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                    Ok(_) | Err(_) => {}
                }
            }
            Ok(status)
        };
        match exchange().map_err(|error| format!("{path}: {error}"))? {
            [.., b'2', b'0', b'0'] => Ok(()),
            status => Err(format!("{path}: {}", String::from_utf8_lossy(&status))),
        }
    }
}
