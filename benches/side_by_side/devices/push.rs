//! Push delivery of single records from ten partitions, to a service that takes 20 ms for a call.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::io::{AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::fleet::{micros, read_http};
use super::{Broker, Figures, MEASURED, WARM_UP};
use crate::contestant::Setting;
use crate::statistics::Latencies;

const RATE: u64 = 5_000;
/// Records in each request of the devices. Single ones would take half of two cores.
const BATCH: u64 = 10;
const CALL_TIME: Duration = Duration::from_millis(20);
/// The subscription has reached the rate when this time has had its share of calls.
const WINDOW_US: u64 = 100_000;

/// When each call has arrived, and when its record was sent.
type Arrivals = Arc<Mutex<Vec<(u64, u64)>>>;

pub(super) fn run(broker: &Broker, setting: &Setting) -> Result<Figures, String> {
    let arrivals = Arrivals::default();
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build();
    let runtime = runtime.map_err(|error| error.to_string())?;
    let listener = runtime
        .block_on(TcpListener::bind("127.0.0.1:0"))
        .map_err(|error| error.to_string())?;
    let address = listener.local_addr().map_err(|error| error.to_string())?;
    runtime.spawn(accept(listener, arrivals.clone()));

    let mut fleet = broker.http_fleet(100, BATCH as usize)?;
    let backlog = fleet.send(Some(2 * RATE / BATCH), MEASURED)?.0 * BATCH as usize;
    let created = micros();
    let create =
        format!("push create p --topic t --to http://{address} --concurrency 200 --from beginning");
    broker.command(setting, &create)?;
    while arrivals.lock().len() < backlog {
        if micros() - created > 60_000_000 {
            return Err("the subscription does not deliver".to_owned());
        }
        std::thread::sleep(CALL_TIME);
    }
    let times: Vec<_> = arrivals
        .lock()
        .iter()
        .map(|(arrived, _)| arrived - created)
        .collect();
    let mut windows = times.windows((RATE * WINDOW_US / 1_000_000) as usize);
    let reached =
        windows.find_map(|times| times.last().filter(|last| *last - times[0] <= WINDOW_US));
    let rate = backlog as f64 * 1e6 / (times[backlog - 1] - times[0]) as f64;

    fleet.send(Some(RATE / BATCH), WARM_UP)?;
    let begun = micros();
    fleet.send(Some(RATE / BATCH), MEASURED)?;
    std::thread::sleep(WARM_UP);
    let arrivals = arrivals.lock();
    let delays = arrivals.iter().filter(|(_, sent)| *sent >= begun);
    let delays = delays.map(|(arrived, sent)| Some(Duration::from_micros(arrived - sent)));
    let delays = delays
        .chain(std::iter::repeat(None))
        .take((RATE * MEASURED.as_secs()) as usize);
    Ok(vec![
        ("push of a backlog: calls/s".to_owned(), rate),
        (
            format!("push of a backlog: from the command until {RATE}/s, s"),
            reached.map_or(f64::INFINITY, |at| *at as f64 / 1e6),
        ),
        (
            format!("push at {RATE}/s: from the device to the service, p99, ms"),
            Latencies::new(delays).percentile_ms(99.0),
        ),
    ])
}

async fn accept(listener: TcpListener, arrivals: Arrivals) {
    while let Ok((socket, _)) = listener.accept().await {
        tokio::spawn(serve(BufReader::new(socket), arrivals.clone()));
    }
}

async fn serve(mut connection: BufReader<TcpStream>, arrivals: Arrivals) -> std::io::Result<()> {
    loop {
        let (_, body) = read_http(&mut connection).await?;
        let sent = String::from_utf8_lossy(&body).trim().parse();
        arrivals
            .lock()
            .push((micros(), sent.map_err(std::io::Error::other)?));
        tokio::time::sleep(CALL_TIME).await;
        connection
            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
            .await?;
    }
}
