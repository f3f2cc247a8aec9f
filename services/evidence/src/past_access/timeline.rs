//! Three-valued logic over time.

use model::{Interval, Moment};
use policy::Certainty;

/// When something was true, or true under some conditions. The parts are sorted and do not overlap,
/// and it was never true outside them.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Timeline(pub(super) Vec<(Interval, Certainty)>);

impl Timeline {
    pub(super) fn new(interval: Interval, certainty: Certainty) -> Self {
        let mut timeline = Self::default();
        timeline.push(interval, certainty);
        timeline
    }

    pub(super) fn constant(certainty: Certainty) -> Self {
        Self::new(Moment::MIN..Moment::MAX, certainty)
    }

    pub(super) fn during(intervals: impl IntoIterator<Item = Interval>) -> Self {
        Self::any(
            intervals.into_iter().map(|interval| Self::new(interval, Certainty::Always)).collect(),
        )
    }

    /// Appends a part that starts at or after the end of the last one.
    pub(super) fn push(&mut self, interval: Interval, certainty: Certainty) {
        match self.0.last_mut() {
            _ if interval.is_empty() || certainty == Certainty::Never => {}
            Some((last, same)) if last.end == interval.start && *same == certainty => {
                last.end = interval.end;
            }
            _ => self.0.push((interval, certainty)),
        }
    }

    pub(super) fn and(&self, other: &Self) -> Self {
        let mut both = Self::default();
        for (interval, certainty) in &self.0 {
            for (common, other) in overlapping(&other.0, interval) {
                both.push(common, *certainty.min(other));
            }
        }
        both
    }

    pub(super) fn not(&self) -> Self {
        let mut opposite = Self::default();
        let mut start = Moment::MIN;
        for (interval, certainty) in &self.0 {
            opposite.push(start..interval.start, Certainty::Always);
            opposite.push(interval.clone(), !*certainty);
            start = interval.end;
        }
        opposite.push(start..Moment::MAX, Certainty::Always);
        opposite
    }

    /// The logical "or" of all timelines. Merging halves keeps the work at O(n log n).
    pub(super) fn any(mut all: Vec<Self>) -> Self {
        if all.len() < 2 {
            return all.pop().unwrap_or_default();
        }
        let second = Self::any(all.split_off(all.len() / 2));
        Self::any(all).not().and(&second.not()).not()
    }
}

pub(super) fn intersection(one: &Interval, other: &Interval) -> Interval {
    one.start.max(other.start)..one.end.min(other.end)
}

/// Returns the sorted `parts` that overlap `interval`, each cut to that interval.
pub(super) fn overlapping<'a, T>(
    parts: &'a [(Interval, T)],
    interval: &Interval,
) -> impl Iterator<Item = (Interval, &'a T)> {
    let first = parts.partition_point(|(part, _)| part.end <= interval.start);
    let cut = parts[first..].iter().map(|(part, value)| (intersection(part, interval), value));
    cut.take_while(|(common, _)| !common.is_empty())
}

#[test]
fn each_operation_agrees_with_the_logic_at_every_moment() {
    const LENGTH: usize = 6;
    let moment = |time: usize| Moment::start_of(model_types::Time(time as u64));
    let timeline = |value: &dyn Fn(usize) -> Certainty| {
        let mut timeline = Timeline::default();
        (0..LENGTH).for_each(|time| timeline.push(moment(time)..moment(time + 1), value(time)));
        timeline
    };
    service_fixture::for_each_seed(300, &|random| {
        let all = [Certainty::Never, Certainty::Conditional, Certainty::Always];
        let values @ [a, b, c] = [(); 3].map(|()| [(); LENGTH].map(|()| *random.pick(&all)));
        let inputs = values.map(|values| timeline(&|time| values[time]));
        assert_eq!(inputs[0].and(&inputs[1].not()), timeline(&|time| a[time].min(!b[time])));
        assert_eq!(
            Timeline::any(inputs.into()),
            timeline(&|time| a[time].max(b[time]).max(c[time]))
        );
    });
}
