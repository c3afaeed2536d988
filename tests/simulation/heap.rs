//! An allocator that counts the heap of each simulated broker, although all of them share a thread.
//!
//! Each block begins with a pointer to the account that was open when it was allocated. So it is credited to the right
//! account, whoever frees it.
#![expect(unsafe_code, reason = "an allocator has no safe form")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The bytes that one process has allocated, and not freed yet.
#[derive(Debug)]
pub(crate) struct Account(AtomicUsize);

type Owner = Option<&'static Account>;

thread_local! {
    static OPEN: Cell<Owner> = const { Cell::new(None) };
}

impl Account {
    /// An account is never freed, because its blocks can outlive the process.
    pub(crate) fn new() -> &'static Self {
        uncounted(|| Box::leak(Box::new(Self(AtomicUsize::new(0)))))
    }

    pub(crate) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    /// Charges the allocations of `work` to this account.
    pub(crate) fn charge<T>(&'static self, work: impl FnOnce() -> T) -> T {
        with_owner(Some(self), work)
    }
}

/// Runs work of the simulated machine, such as a write to its disk.
pub(crate) fn uncounted<T>(work: impl FnOnce() -> T) -> T {
    with_owner(None, work)
}

fn with_owner<T>(owner: Owner, work: impl FnOnce() -> T) -> T {
    struct Restore(Owner);

    impl Drop for Restore {
        fn drop(&mut self) {
            OPEN.set(self.0);
        }
    }

    let _restore = Restore(OPEN.replace(owner));
    work()
}

struct CountingAllocator;

#[global_allocator]
static ALLOCATOR: CountingAllocator = CountingAllocator;

/// The layout of a block with its header. The header's size is the alignment, so the rest stays aligned.
fn with_header(layout: Layout) -> Option<Layout> {
    let header = layout.align().max(size_of::<Owner>());
    Layout::from_size_align(layout.size().checked_add(header)?, header).ok()
}

// The methods are never inlined, because the optimiser of Rust 1.95 crashes on this program otherwise.
// SAFETY: every block comes from the system's allocator, and returns to it with the same layout.
unsafe impl GlobalAlloc for CountingAllocator {
    #[inline(never)]
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        let Some(whole) = with_header(layout) else {
            return std::ptr::null_mut();
        };
        // SAFETY: the size includes the header, so it is not zero.
        let block = unsafe { System.alloc(whole) };
        if block.is_null() {
            return block;
        }
        let owner = OPEN.get();
        if let Some(account) = owner {
            account.0.fetch_add(layout.size(), Ordering::Relaxed);
        }
        // SAFETY: the header is part of the block, and has at least the size and alignment of an `Owner`.
        unsafe {
            block.cast::<Owner>().write(owner);
            block.add(whole.align())
        }
    }

    #[inline(never)]
    unsafe fn dealloc(&self, pointer: *mut u8, layout: Layout) {
        // SAFETY: `alloc` has returned the pointer for this layout, so a header with the owner precedes it.
        unsafe {
            let whole = with_header(layout).unwrap_unchecked();
            let block = pointer.sub(whole.align());
            if let Some(account) = block.cast::<Owner>().read() {
                account.0.fetch_sub(layout.size(), Ordering::Relaxed);
            }
            System.dealloc(block, whole);
        }
    }
}

#[test]
fn a_block_counts_for_its_account_until_anyone_frees_it() {
    let account = Account::new();
    let counted = account.charge(|| vec![0_u8; 1_000]);
    let _other = account.charge(|| uncounted(|| vec![0_u8; 500]));
    assert_eq!(account.bytes(), 1_000);
    Account::new().charge(|| drop(counted));
    assert_eq!(account.bytes(), 0);
}
