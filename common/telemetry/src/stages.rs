//! Records where a request spends its time (docs/internals/adr/0052-stages-and-traces.md).
//!
//! The gateway [`install`]s a request's [`Timeline`] on the thread while it polls the request. Code
//! in any layer can then [`enter`] a stage without being passed anything. In a background task,
//! that does nothing.

mod disk;
mod timeline;

use std::cell::RefCell;

use rustix::time::{ClockId, clock_gettime};

pub use self::disk::set_disk_busy;
pub use self::timeline::{Interval, Stage, StageTimes, Timeline};

thread_local! {
    static CURRENT: RefCell<Option<Box<Timeline>>> = const { RefCell::new(None) };
}

/// Reads the monotonic clock. Every request does this several times, and reading and subtracting
/// `Instant`s takes several times as many instructions.
pub fn now_ns() -> u64 {
    let time = clock_gettime(ClockId::Monotonic);
    time.tv_sec.cast_unsigned() * 1_000_000_000 + time.tv_nsec.cast_unsigned()
}

/// Makes `timeline` this thread's current one until the result is dropped, which must happen before
/// the next `await`.
pub fn install(timeline: &mut Option<Box<Timeline>>) -> InstalledTimeline<'_> {
    CURRENT.with_borrow_mut(|current| std::mem::swap(current, timeline));
    InstalledTimeline(timeline)
}

/// Returns a timeline to its owner when dropped.
#[derive(Debug)]
pub struct InstalledTimeline<'a>(&'a mut Option<Box<Timeline>>);

impl Drop for InstalledTimeline<'_> {
    fn drop(&mut self) {
        CURRENT.with_borrow_mut(|current| std::mem::swap(current, self.0));
    }
}

/// Calls `f` with the timeline of the request that this thread is serving, if there is one.
pub fn with_current<T>(f: impl FnOnce(&mut Timeline) -> T) -> Option<T> {
    // A task may be dropped while its thread exits.
    CURRENT.try_with(|current| current.borrow_mut().as_deref_mut().map(f)).ok()?
}

/// Counts the current request's time toward `stage` until the result is dropped. Inside another
/// stage, the time counts toward the outer one.
pub fn enter(stage: Stage) -> StageGuard {
    let is_timed = with_current(|timeline| timeline.open(stage, now_ns(), None));
    StageGuard { is_timed: is_timed == Some(true) }
}

/// Enters [`Stage::Commit`] for an entry that this node appends to its log, so that a part of the
/// time counts toward [`Stage::Disk`].
pub fn enter_local_commit() -> StageGuard {
    let is_timed = with_current(|timeline| {
        let now_ns = now_ns();
        timeline.open(Stage::Commit, now_ns, Some(disk::usage(now_ns)))
    });
    StageGuard { is_timed: is_timed == Some(true) }
}

/// Ends a stage when dropped.
#[derive(Debug)]
#[must_use = "the stage ends when its guard is dropped"]
pub struct StageGuard {
    is_timed: bool,
}

impl StageGuard {
    /// Ends the stage, and counts its time toward another one.
    pub fn finish_as(self, stage: Stage) {
        if self.is_timed {
            with_current(|timeline| timeline.rename_open_stage(stage));
        }
    }
}

impl Drop for StageGuard {
    fn drop(&mut self) {
        if self.is_timed {
            with_current(|timeline| timeline.close(now_ns(), disk::usage));
        }
    }
}

/// Ends a request, and the stage that it is in if it was cancelled. Returns its duration.
pub fn finish_ns(timeline: &mut Timeline) -> u64 {
    timeline.finish(now_ns(), disk::usage)
}
