//! A metric: its description, and its series as soon as they are needed.

use std::fmt;
use std::ops::Deref;
use std::sync::OnceLock;

use prometheus::core::Collector;
use prometheus::{HistogramOpts, Opts, Result};

#[derive(Clone, Copy, Debug)]
pub struct Description {
    pub name: &'static str,
    /// As Prometheus calls it: `counter`, `gauge`, `histogram`.
    pub kind: &'static str,
    pub labels: &'static [&'static str],
    help: &'static str,
    buckets: &'static [f64],
}

impl Description {
    pub fn help(&self) -> &'static str {
        // A comment begins with a space.
        self.help.trim_start()
    }

    pub(crate) fn options(&self) -> Opts {
        Opts::new(self.name, self.help())
    }

    pub(crate) fn histogram_options(&self) -> HistogramOpts {
        HistogramOpts::from(self.options()).buckets(self.buckets.to_vec())
    }
}

/// What series a metric has: one, one for each value of its labels, or any.
pub trait Shape: Sized + Send + Sync + 'static {
    const KIND: &'static str;
    /// The names of labels whose values are known beforehand.
    const LABELS: &'static [&'static str] = &[];
    /// Whether there is something to show before anything happened. Of a gauge there is not: 0 would be
    /// taken for a measurement.
    const BEGINS: bool;

    fn make(about: &Description) -> Result<Self>;
}

/// Dereferences to its series, which are made and shown with the first use.
pub struct Metric<M> {
    about: Description,
    made: OnceLock<M>,
}

impl<M: Shape> Metric<M> {
    /// Called by [`metrics!`](crate::metrics!), with one list of buckets or none.
    pub const fn new(
        name: &'static str,
        help: &'static str,
        labels: &'static [&'static str],
        buckets: &'static [&'static [f64]],
    ) -> Self {
        let labels = if labels.is_empty() { M::LABELS } else { labels };
        let buckets = if buckets.is_empty() { prometheus::DEFAULT_BUCKETS } else { buckets[0] };
        let about = Description { name, kind: M::KIND, labels, help, buckets };
        Self { about, made: OnceLock::new() }
    }

    fn made(&self) -> &M {
        self.made.get_or_init(|| {
            M::make(&self.about).expect("no two metrics have one name, and Prometheus takes each")
        })
    }
}

impl<M: Shape> Deref for Metric<M> {
    type Target = M;

    fn deref(&self) -> &M {
        self.made()
    }
}

impl<M> fmt::Debug for Metric<M> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Metric").field(&self.about.name).finish()
    }
}

/// Any metric of a table.
pub trait Described: Sync {
    fn description(&self) -> &Description;

    /// Shows what there is to show before anything happened.
    fn begin(&self);
}

impl<M: Shape> Described for Metric<M> {
    fn description(&self) -> &Description {
        &self.about
    }

    fn begin(&self) {
        if M::BEGINS {
            self.made();
        }
    }
}

impl fmt::Debug for dyn Described {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.description().fmt(f)
    }
}

/// Shown from here on.
pub(crate) fn shown<C: Collector + Clone + 'static>(family: C) -> Result<C> {
    prometheus::register(Box::new(family.clone()))?;
    Ok(family)
}
