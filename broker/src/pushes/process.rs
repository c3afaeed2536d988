//! Talks to the delivering process.

use std::io;

use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use super::Reports;
use crate::jobs::Job;

/// Passes on orders and reports until the process ends, and returns how it has. The process is told to
/// stop when the sender of the orders is dropped.
pub(super) async fn run(
    orders: watch::Receiver<String>,
    reported: watch::Sender<Reports>,
) -> String {
    converse(orders, reported)
        .await
        .unwrap_or_else(|error| error.to_string())
}

async fn converse(
    mut orders: watch::Receiver<String>,
    reported: watch::Sender<Reports>,
) -> io::Result<String> {
    let Job {
        mut child,
        mut input,
        mut output,
        mut errors,
    } = Job::start(&["push-worker"])?;
    let ordering = async move {
        orders.mark_changed();
        while orders.changed().await.is_ok() {
            let line = format!("{}\n", *orders.borrow_and_update());
            // If the process no longer reads, it has ended, which its output shows.
            input.write_all(line.as_bytes()).await.ok();
        }
        drop(input);
        std::future::pending().await
    };
    let reading = async {
        while let Some(line) = output.next_line().await? {
            reported.send_replace(serde_json::from_str(&line)?);
        }
        io::Result::Ok(())
    };
    let logging = async {
        while let Some(line) = errors.next_line().await? {
            tracing::warn!(line, "the process for push delivery reports");
        }
        Ok(())
    };
    tokio::select! {
        biased;
        ended = async { tokio::try_join!(reading, logging) } => drop(ended?),
        () = ordering => {}
    }
    Ok(child.wait().await?.to_string())
}
