//! Talks to the delivering process.

use std::io;

use futures_util::future::BoxFuture;
use tokio::io::AsyncWriteExt;
use tokio::sync::watch;

use super::Reports;
use crate::jobs::Job;

/// Starts the process, and passes on configurations and reports until it ends. Returns its exit status, or the
/// error. Dropping the sender of `worker_configs` tells the process to stop, and dropping the future kills it.
pub type PushProgram = fn(
    worker_configs: watch::Receiver<String>,
    report_sender: watch::Sender<Reports>,
) -> BoxFuture<'static, String>;

/// The [`PushProgram`] that runs a child process of this program.
pub fn run_process(
    worker_configs: watch::Receiver<String>,
    report_sender: watch::Sender<Reports>,
) -> BoxFuture<'static, String> {
    Box::pin(async {
        exchange_lines(worker_configs, report_sender)
            .await
            .unwrap_or_else(|error| error.to_string())
    })
}

async fn exchange_lines(
    mut worker_configs: watch::Receiver<String>,
    report_sender: watch::Sender<Reports>,
) -> io::Result<String> {
    let Job {
        mut child,
        mut input,
        mut output,
        mut errors,
    } = Job::start(&["push-worker"])?;
    let sending_configs = async move {
        worker_configs.mark_changed();
        while worker_configs.changed().await.is_ok() {
            let line = format!("{}\n", *worker_configs.borrow_and_update());
            // If the process no longer reads, it has ended, which its output shows.
            input.write_all(line.as_bytes()).await.ok();
        }
        drop(input);
        std::future::pending().await
    };
    let reading = async {
        while let Some(line) = output.next_line().await? {
            report_sender.send_replace(serde_json::from_str(&line)?);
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
        () = sending_configs => {}
    }
    Ok(child.wait().await?.to_string())
}
