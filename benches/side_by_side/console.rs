//! What the web console costs Klamm's clients: the same load with and without it, alternately.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crate::contestant::{Broker, Contestant, Setting, free_port};
use crate::filling;
use crate::latency::{self, Client, Load};
use crate::statistics::median;

const RATE: u64 = 73_800;
const LINGER_MS: f64 = 1.0;
const MEASURED: Duration = Duration::from_secs(3);
/// Many short rounds, because the noise of the machine is larger than the effect.
const ROUNDS: usize = 25;
/// The size of the topic that is searched.
const RECORDS: u64 = 1_000_000;

/// The requests of open pages, which repeat them at this interval.
const PAGES: [&str; 4] = ["/v1/topics", "/v1/groups", "/v1/cluster", "/v1/latency"];
const PAGE_INTERVAL: Duration = Duration::from_secs(2);
/// Both look for something that does not exist, so they read everything.
const LIVE_VIEW: &str = "/v1/topics/load/records?from=end&follow=true&text=absent&events=true";
const SEARCH: &str = "/v1/topics/old/records?text=absent&events=true";

/// What users of the console do, and the stream that they keep open meanwhile.
const USES: [(&str, Option<&str>); 3] = [
    ("four open pages", None),
    ("pages and a live view of the load", Some(LIVE_VIEW)),
    ("pages and a search", Some(SEARCH)),
];

/// Returns the name and value of each result.
pub(crate) fn run(contestant: Contestant, setting: &Setting) -> Result<Vec<(String, f64)>, String> {
    if contestant != Contestant::Klamm {
        return Ok(Vec::new());
    }
    let console = Console(format!("127.0.0.1:{}", free_port()));
    let settings = format!("klamm.http.listeners={}\n", console.0);
    let broker = setting.fresh_with(contestant, "PLAINTEXT", &settings)?;
    let broker = broker.start()?;
    filling::fill(&broker, "old", RECORDS, 200, Some(RECORDS))?;
    let begun = Instant::now();
    console.get(SEARCH, &AtomicBool::new(false))?;
    let name = format!("search of {RECORDS} records for a text, without load, s");
    let mut figures = vec![(name, begun.elapsed().as_secs_f64())];

    p99(&broker)?;
    let (mut without, mut ratios) = (Vec::new(), USES.map(|_| Vec::new()));
    for _ in 0..ROUNDS {
        let alone = p99(&broker)?;
        without.push(alone);
        for ((_, stream), ratios) in USES.iter().zip(&mut ratios) {
            ratios.push(console.in_use(*stream, || p99(&broker))? / alone);
        }
    }
    let load = format!("{RATE}/s, linger.ms={LINGER_MS}");
    figures.push((format!("{load}, no console: p99, ms"), median(&without)));
    figures.extend(
        USES.iter()
            .zip(&ratios)
            .map(|((name, _), ratios)| (format!("{load}, {name}: factor of p99"), median(ratios))),
    );
    Ok(figures)
}

fn p99(broker: &Broker) -> Result<f64, String> {
    let load = Load {
        linger_ms: LINGER_MS,
        ..Load::single(Client::Librdkafka, RATE, "load")
    };
    Ok(latency::run(broker, &load, MEASURED)?.percentile_ms(99.0))
}

/// The address of a console.
struct Console(String);

impl Console {
    /// Runs `measure` while the pages are open, and `stream` is requested again and again.
    fn in_use(
        &self,
        stream: Option<&str>,
        measure: impl FnOnce() -> Result<f64, String>,
    ) -> Result<f64, String> {
        let has_ended = AtomicBool::new(false);
        let repeat = |paths: &[&str], pause| {
            for path in paths.iter().cycle() {
                if has_ended.load(Ordering::Relaxed) {
                    break;
                }
                self.get(path, &has_ended)?;
                std::thread::sleep(pause);
            }
            Ok::<_, String>(())
        };
        std::thread::scope(|scope| {
            let users = [
                scope.spawn(|| repeat(&PAGES, PAGE_INTERVAL / PAGES.len() as u32)),
                scope.spawn(|| repeat(stream.as_slice(), Duration::ZERO)),
            ];
            let measured = measure();
            has_ended.store(true, Ordering::Relaxed);
            for user in users {
                user.join().expect("it does not panic")?;
            }
            measured
        })
    }

    /// Reads a response to its end, or until the measurement has ended.
    fn get(&self, path: &str, has_ended: &AtomicBool) -> Result<(), String> {
        let mut buffer = [0; 16 << 10];
        let mut exchange = || {
            let mut stream = TcpStream::connect(&self.0)?;
            stream.write_all(format!("GET {path} HTTP/1.0\r\n\r\n").as_bytes())?;
            let mut status = [0; 12];
            stream.read_exact(&mut status)?;
            while !has_ended.load(Ordering::Relaxed) && stream.read(&mut buffer)? > 0 {}
            std::io::Result::Ok(status)
        };
        match exchange().map_err(|error| format!("{path}: {error}"))? {
            [.., b'2', b'0', b'0'] => Ok(()),
            status => Err(format!("{path}: {}", String::from_utf8_lossy(&status))),
        }
    }
}
