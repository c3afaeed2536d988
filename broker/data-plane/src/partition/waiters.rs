//! Consumers that wait for a partition, and the news they have not heard yet.

use std::cell::{Cell, RefCell};
use std::rc::Rc;

/// A consumer's request that waits for records of one or more partitions.
pub trait Waiter {
    /// Called once in each turn in which a partition has news.
    fn woken(self: Rc<Self>, news: News);
}

/// Why a waiting consumer should look at a partition again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum News {
    /// The high watermark has risen by this many bytes, and nothing else has happened.
    Records(usize),
    /// Something that concerns every consumer, however many bytes it waits for, such as a change of
    /// leader or the end of the partition.
    Other,
}

impl News {
    /// The high watermark has risen. The size of the records is 0 if it is not known, as after a
    /// restart, so every consumer has to look.
    pub(super) fn of_records(bytes: usize) -> Self {
        match bytes {
            0 => Self::Other,
            bytes => Self::Records(bytes),
        }
    }

    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Records(bytes), Self::Records(more)) => Self::Records(bytes + more),
            _ => Self::Other,
        }
    }
}

/// The waiting consumers of one partition.
#[derive(Default)]
pub(super) struct Waiters {
    waiting: RefCell<Vec<Rc<dyn Waiter>>>,
    /// What has happened since the last call of [`wake`](Self::wake).
    news: Cell<Option<News>>,
}

impl Waiters {
    pub(super) fn add(&self, waiter: Rc<dyn Waiter>) {
        self.waiting.borrow_mut().push(waiter);
    }

    pub(super) fn remove(&self, waiter: &Rc<dyn Waiter>) {
        let mut waiting = self.waiting.borrow_mut();
        if let Some(position) = waiting.iter().position(|other| Rc::ptr_eq(other, waiter)) {
            waiting.swap_remove(position);
        }
    }

    pub(super) fn tell(&self, news: News) {
        let earlier = self.news.get();
        self.news
            .set(Some(earlier.map_or(news, |earlier| earlier.and(news))));
    }

    pub(super) fn have_news(&self) -> bool {
        self.news.get().is_some()
    }

    /// Wakes all waiters if there is news. They may remove themselves.
    pub(super) fn wake(&self) {
        let Some(news) = self.news.take() else {
            return;
        };
        let waiting = self.waiting.borrow().clone();
        for waiter in waiting {
            waiter.woken(news);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Default)]
    struct Log(RefCell<Vec<News>>);

    impl Waiter for Log {
        fn woken(self: Rc<Self>, news: News) {
            self.0.borrow_mut().push(news);
        }
    }

    fn heard(told: &[News]) -> Vec<News> {
        let waiters = Waiters::default();
        let log = Rc::new(Log::default());
        waiters.add(log.clone());
        for news in told {
            waiters.tell(*news);
        }
        waiters.wake();
        waiters.wake();
        log.0.take()
    }

    #[test]
    fn bytes_add_up_and_are_told_once() {
        let told = [News::Records(3), News::Records(4)];
        assert_eq!(heard(&told), [News::Records(7)]);
        assert_eq!(heard(&[]), []);
    }

    #[test]
    fn records_do_not_hide_a_new_leader() {
        assert_eq!(heard(&[News::Records(3), News::Other]), [News::Other]);
        assert_eq!(heard(&[News::Other, News::Records(3)]), [News::Other]);
    }
}
