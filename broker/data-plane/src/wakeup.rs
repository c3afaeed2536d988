//! Wakes a task of the data plane: at once, or at a deadline.
//!
//! Tasks on the hot path wait again after every request. tokio's `Notify` and `timeout` set up a future
//! each time, with locks and atomics for other threads. These types are set up once.

use std::cell::{Cell, RefCell};
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll, Waker, ready};

use klamm_model::Instant;
use tokio::time::{Sleep, sleep_until};

use crate::clock::Clock;

/// A signal for one task of this thread. It is kept until the task takes it.
#[derive(Debug, Default)]
pub struct Wakeup {
    is_set: Cell<bool>,
    waker: RefCell<Option<Waker>>,
}

impl Wakeup {
    /// Wakes the task. Several signals before it runs count as one.
    pub fn set(&self) {
        if !self.is_set.replace(true)
            && let Some(waker) = &*self.waker.borrow()
        {
            waker.wake_by_ref();
        }
    }

    /// Takes the signal, if there is one.
    pub fn poll(&self, context: &mut Context<'_>) -> Poll<()> {
        if self.is_set.take() {
            return Poll::Ready(());
        }
        match &mut *self.waker.borrow_mut() {
            Some(waker) => waker.clone_from(context.waker()),
            none => *none = Some(context.waker().clone()),
        }
        Poll::Pending
    }

    /// Waits for the signal and takes it. Cancel-safe.
    pub fn wait(&self) -> impl Future<Output = ()> {
        poll_fn(|context| self.poll(context))
    }
}

/// A timer for a deadline that is postponed far more often than it is reached. It learns of a later
/// deadline only when it expires.
#[derive(Debug)]
pub struct Alarm {
    clock: Clock,
    timer: Pin<Box<Sleep>>,
    set_for: Instant,
}

impl Alarm {
    /// Creates the timer for its first deadline.
    pub fn new(clock: Clock, deadline: Instant) -> Self {
        Self {
            clock,
            timer: Box::pin(sleep_until(clock.at(deadline))),
            set_for: deadline,
        }
    }

    /// The clock of the deadlines.
    pub fn clock(&self) -> Clock {
        self.clock
    }

    /// Ready once `deadline` has passed.
    pub fn poll(&mut self, context: &mut Context<'_>, deadline: Instant) -> Poll<()> {
        if deadline < self.set_for {
            self.set(deadline);
        }
        loop {
            ready!(self.timer.as_mut().poll(context));
            if self.set_for == deadline {
                return Poll::Ready(());
            }
            self.set(deadline);
        }
    }

    fn set(&mut self, deadline: Instant) {
        self.set_for = deadline;
        self.timer.as_mut().reset(self.clock.at(deadline));
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::task::Wake;
    use std::time::Duration;

    use super::*;

    #[derive(Default)]
    struct WakeCount(AtomicUsize);

    impl Wake for WakeCount {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    #[test]
    fn signals_wake_the_task_once_and_are_kept_until_it_looks() {
        let wakeup = Wakeup::default();
        let count = Arc::new(WakeCount::default());
        let waker = Waker::from(count.clone());
        let context = &mut Context::from_waker(&waker);
        wakeup.set();
        assert!(wakeup.poll(context).is_ready(), "it came first");
        assert!(wakeup.poll(context).is_pending());
        wakeup.set();
        wakeup.set();
        assert_eq!(count.0.load(Ordering::Relaxed), 1);
        assert!(wakeup.poll(context).is_ready());
        assert!(wakeup.poll(context).is_pending());
    }

    #[tokio::test(start_paused = true)]
    async fn an_alarm_follows_its_deadline_in_both_directions() {
        let at = |seconds| Instant::after_start(Duration::from_secs(seconds));
        let clock = Clock::start();
        let mut alarm = Alarm::new(clock, at(60));
        for deadline in [at(5), at(100), at(101)] {
            poll_fn(|context| alarm.poll(context, deadline)).await;
            assert_eq!(clock.now().since(deadline).as_secs(), 0);
            assert!(clock.now() >= deadline);
        }
    }
}
