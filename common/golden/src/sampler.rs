//! Decides which samples a type gets and which values they contain.
//!
//! Each sample has a *target*, which is a path into the type. Values on the way to the target and
//! below it are filled in. All other values are absent or empty, which keeps the sample short and
//! pins what the encoding omits. The target of the first sample is the whole message, with the
//! first variant of each enum. Every other variant, and the empty form of every struct, option and
//! collection, becomes the target of a later sample.
//!
//! Samples do not depend on Rust names: type names are only compared with each other. A change to
//! the rules or values in this file makes every golden file incomplete.

use std::collections::{BTreeSet, VecDeque};

use serde::de::Error as _;
use serde::de::value::Error;

/// A sentinel index that selects the empty form of a struct, option or collection.
const EMPTY: usize = usize::MAX;
/// A sentinel index that omits a field instead of selecting one of its candidate values.
const OMIT: usize = usize::MAX - 1;
/// The maximum nesting depth of a sample. Exceeding it indicates a recursive type.
const DEPTH_MAX: usize = 64;

/// Deserializes a value from the sampler and encodes it.
pub(crate) type Generate = fn(&mut Sampler) -> Result<Vec<u8>, Error>;

/// One encoded value of a message.
pub(crate) struct Sample {
    pub(crate) bytes: Vec<u8>,
    pub(crate) names: Vec<Name>,
}

/// A field or variant in a sample.
#[derive(Clone, Copy)]
pub(crate) struct Name {
    pub(crate) text: &'static str,
    /// All fields of the same struct, or all variants of the same enum.
    pub(crate) siblings: &'static [&'static str],
}

/// The step from a value to one of its fields, variants or elements.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Step {
    /// The type of the value, if it is a struct or an enum.
    pub(crate) owner: Option<&'static str>,
    pub(crate) index: usize,
}

#[derive(Default)]
pub(crate) struct Sampler {
    /// The type of the field or element that is being generated.
    pub(crate) current_type: &'static str,
    declared_untagged: Vec<&'static str>,
    path: Vec<Step>,
    target: Vec<Step>,
    names: Vec<Name>,
    pending_targets: VecDeque<Vec<Step>>,
    /// The locations within types for which a sample is already scheduled, so that a type used by
    /// several messages is covered only once.
    covered: BTreeSet<Vec<Step>>,
    last_choice: Option<(Vec<Step>, usize)>,
    /// The candidate values that failed to deserialize at each location, so that they are not tried
    /// again.
    rejected: BTreeSet<(Vec<Step>, usize)>,
}

impl Sampler {
    pub(crate) fn new(declared_untagged: Vec<&'static str>) -> Self {
        Self { declared_untagged, ..Self::default() }
    }

    /// Returns the distinct samples of one message.
    pub(crate) fn samples(&mut self, type_name: &'static str, generate: Generate) -> Vec<Sample> {
        let mut samples: Vec<Sample> = Vec::new();
        self.pending_targets.push_back(Vec::new());
        while let Some(target) = self.pending_targets.pop_front() {
            self.target = target;
            let bytes = self.generate(type_name, generate);
            if samples.iter().all(|sample| sample.bytes != bytes) {
                samples.push(Sample { bytes, names: self.names.clone() });
            }
        }
        samples
    }

    /// Generates one sample. If deserialization fails, retries without the most recently chosen
    /// value, which is the one that the type rejected.
    pub(crate) fn generate<T>(
        &mut self,
        type_name: &'static str,
        attempt: fn(&mut Self) -> Result<T, Error>,
    ) -> T {
        loop {
            self.path = vec![Step { owner: Some(type_name), index: 0 }];
            self.current_type = type_name;
            self.names.clear();
            self.last_choice = None;
            match (attempt(self), self.last_choice.take()) {
                (Ok(value), _) => return value,
                (Err(_), Some(choice)) => self.rejected.insert(choice),
                (Err(error), None) => panic!(
                    "cannot generate a sample of {type_name} at {}: {error}",
                    join_names(&self.names)
                ),
            };
        }
    }

    pub(crate) fn names(&self) -> &[Name] {
        &self.names
    }

    pub(crate) fn record_name(&mut self, siblings: &'static [&'static str], index: usize) {
        self.names.push(Name { text: siblings[index], siblings });
    }

    pub(crate) fn enter(&mut self, step: Step) {
        assert!(self.path.len() < DEPTH_MAX, "{} must not be recursive", self.current_type);
        self.path.push(step);
    }

    pub(crate) fn leave(&mut self) {
        self.path.pop();
    }

    /// Chooses a primitive value. The first candidate is the empty value.
    pub(crate) fn choose_value<T: Copy>(&mut self, candidates: &[T]) -> Result<T, Error> {
        let first = usize::from(self.is_filled());
        if let Some(index) = (first..candidates.len()).find(|index| self.try_choice(*index)) {
            return Ok(candidates[index]);
        }
        self.last_choice = None;
        Err(Error::custom(format_args!(
            "{} accepts none of the candidate values: append one in deserializer.rs",
            self.current_type
        )))
    }

    /// Chooses whether to omit the current field, so that it takes its default.
    pub(crate) fn choose_to_omit(&mut self) -> bool {
        !self.is_filled() && self.try_choice(OMIT)
    }

    /// Chooses whether the current struct, option or collection is filled in.
    pub(crate) fn choose_to_fill(&mut self, owner: Option<&'static str>) -> bool {
        let empty = Step { owner, index: EMPTY };
        let location = if owner.is_some() { Vec::new() } else { self.location() };
        self.add_target(location, empty);
        let is_filled = self.is_filled() && self.target.get(self.path.len()) != Some(&empty);
        // A type may reject the empty form: openraft encodes a required node id as an option.
        is_filled || !self.try_choice(EMPTY)
    }

    /// Chooses a variant of the current enum. Each field of this type gets every variant, because
    /// one field may omit a variant as its default while another field encodes it.
    pub(crate) fn choose_variant(&mut self, owner: &'static str, count: usize) -> Step {
        let variant = |index| Step { owner: Some(owner), index };
        for index in 1..count {
            self.add_target(self.location(), variant(index));
        }
        let targeted = self.target.get(self.path.len()).filter(|_| self.is_filled());
        targeted.copied().unwrap_or(variant(0))
    }

    /// Fails unless the test has declared that it pins the current type separately.
    pub(crate) fn require_declared_untagged(&mut self) -> Result<(), Error> {
        // The current type may be an `Option` or a `Box` of the declared one.
        if self.declared_untagged.iter().any(|name| self.current_type.contains(name)) {
            return Ok(());
        }
        self.last_choice = None;
        Err(Error::custom(format_args!(
            "{} hides its contents: pin them separately and call `Suite::untagged`",
            self.current_type
        )))
    }

    /// Whether the current value gets non-empty content: it contains, or is part of, the value that
    /// this sample is meant to cover.
    fn is_filled(&self) -> bool {
        self.path.iter().zip(&self.target).all(|(step, targeted)| step == targeted)
    }

    /// Returns the current path relative to the innermost struct or enum. This identifies a field
    /// regardless of which message contains it.
    fn location(&self) -> Vec<Step> {
        let start = self.path.iter().rposition(|step| step.owner.is_some()).unwrap_or(0);
        self.path[start..].to_vec()
    }

    fn add_target(&mut self, mut location: Vec<Step>, step: Step) {
        location.push(step);
        if self.path.starts_with(&self.target) && self.covered.insert(location) {
            self.pending_targets.push_back([&self.path[..], &[step]].concat());
        }
    }

    fn try_choice(&mut self, choice: usize) -> bool {
        let choice = (self.location(), choice);
        let is_allowed = !self.rejected.contains(&choice);
        if is_allowed {
            self.last_choice = Some(choice);
        }
        is_allowed
    }
}

/// Formats names as the second column of a golden file.
pub(crate) fn join_names(names: &[Name]) -> String {
    let names: Vec<_> = names.iter().map(|name| name.text).collect();
    if names.is_empty() { "-".to_owned() } else { names.join(",") }
}
