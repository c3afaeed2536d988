//! A broker and its data directory, for one test.

use crate::broker::{Broker, serve_with, usual_settings};
use crate::client::Client;
use crate::support::TempDir;
use crate::support::settings::Settings;

/// A running broker. When dropped, it panics if the broker has logged an error.
pub(crate) struct World {
    // Declared before the directory, so that the process ends first.
    broker: Option<Broker>,
    dir: TempDir,
    settings: Settings,
}

impl World {
    /// Starts a broker with default settings, except that groups do not wait for more members.
    pub(crate) fn new() -> Self {
        Self::with(&[])
    }

    pub(crate) fn with(settings: &[(&str, &str)]) -> Self {
        let dir = TempDir::new();
        let mut world = Self {
            broker: None,
            settings: usual_settings(&dir, settings),
            dir,
        };
        world.start();
        world
    }

    /// Starts a broker and creates these topics with one partition each.
    pub(crate) fn with_topics(names: &[&str]) -> Self {
        let world = Self::new();
        for name in names {
            world.client().create_topic(name, &[]);
        }
        world
    }

    fn start(&mut self) {
        self.broker = Some(Broker::run(serve_with(&self.dir, &self.settings)));
    }

    pub(crate) fn broker(&self) -> &Broker {
        self.broker.as_ref().expect("it runs between restarts")
    }

    /// Reads a file that the broker has written to its working directory.
    pub(crate) fn read(&self, name: &str) -> String {
        std::fs::read_to_string(self.dir.join(name)).unwrap_or_default()
    }

    pub(crate) fn port(&self) -> u16 {
        self.broker().port()
    }

    pub(crate) fn client(&self) -> Client {
        self.broker().client()
    }

    /// Stops the broker cleanly and starts it again.
    pub(crate) fn restart(&mut self) {
        let broker = self.broker.take().expect("it runs between restarts");
        broker.assert_no_errors();
        broker.stop();
        self.start();
    }

    /// Kills the broker with SIGKILL and starts it again.
    pub(crate) fn kill_and_restart(&mut self) {
        let broker = self.broker.take().expect("it runs between restarts");
        broker.assert_no_errors();
        broker.kill();
        self.start();
    }
}

impl Drop for World {
    fn drop(&mut self) {
        if let (Some(broker), false) = (&self.broker, std::thread::panicking()) {
            broker.assert_no_errors();
        }
    }
}
