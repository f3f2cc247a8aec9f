//! Generates the sample values of a message type for golden tests, so that every field and enum
//! variant appears in at least one sample.
//!
//! Each sample exercises one part of the message, called its *target*. The target, its contents and
//! the values that enclose it are filled in. All other values are absent or empty, which keeps the
//! sample short and records what the encoding omits. The target of the first sample is the whole
//! message, with the first variant of each enum. Every other variant, and the empty form of every
//! struct, option and collection, becomes the target of a later sample.
//!
//! Samples do not depend on Rust names: type names are only compared with each other. A change to
//! the rules or values in this file makes every golden file incomplete.

use std::collections::{BTreeSet, VecDeque};

use serde::de::Error as _;
use serde::de::value::Error;

/// Used in place of a field or variant index to mean that a struct, option or collection is left
/// empty in the generated sample message.
const EMPTY: usize = usize::MAX;
/// Used in place of an index into a field's possible values to mean that the field is left out of
/// the generated sample message.
const OMIT: usize = usize::MAX - 1;
/// The maximum nesting depth of a sample. Exceeding it indicates a recursive type.
const DEPTH_MAX: usize = 64;

/// A function that builds one sample message from the values that the sampler chooses, and returns
/// its encoded bytes.
pub(crate) type Generate = fn(&mut Sampler) -> Result<Vec<u8>, Error>;

/// One generated sample message: its encoded bytes, and the names of the fields and variants in it.
pub(crate) struct Sample {
    pub(crate) bytes: Vec<u8>,
    pub(crate) names: Vec<Name>,
}

/// The name of a struct field or enum variant that occurs in a generated sample message.
#[derive(Clone, Copy)]
pub(crate) struct Name {
    pub(crate) text: &'static str,
    /// All fields of the same struct, or all variants of the same enum.
    pub(crate) siblings: &'static [&'static str],
}

/// One component of a path into a nested message. It selects a field, variant or element by index.
#[derive(Clone, Copy, Eq, Ord, PartialEq, PartialOrd)]
pub(crate) struct Step {
    /// The name of the struct or enum whose field or variant is selected. `None` for other
    /// containers, such as tuples and lists.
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
    /// The enum variants and empty values for which a sample message has already been queued. This
    /// avoids repeating them when several messages contain the same type.
    covered: BTreeSet<Vec<Step>>,
    last_choice: Option<(Vec<Step>, usize)>,
    /// The sample values that a field's type refused to deserialize, as (path to the field, index
    /// of the value), so that they are not tried again.
    rejected: BTreeSet<(Vec<Step>, usize)>,
}

impl Sampler {
    pub(crate) fn new(declared_untagged: Vec<&'static str>) -> Self {
        Self { declared_untagged, ..Self::default() }
    }

    /// Generates enough encoded samples of one message type to exercise its fields and variants,
    /// without duplicates.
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

    /// Generates one sample message. If the message type's `Deserialize` code rejects a generated
    /// field value, starts again with another value for that field.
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

    /// Picks a primitive field's sample value: the first of `candidates` that its type has not
    /// rejected. `candidates[0]` must be zero or empty, and is used only for fields that this
    /// sample does not exercise.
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

    /// Returns whether to leave the current field out of the sample message, so that it takes its
    /// default value.
    pub(crate) fn choose_to_omit(&mut self) -> bool {
        !self.is_filled() && self.try_choice(OMIT)
    }

    /// Returns whether the struct, option or collection being generated gets contents or stays
    /// empty in this sample message.
    pub(crate) fn choose_to_fill(&mut self, owner: Option<&'static str>) -> bool {
        let empty = Step { owner, index: EMPTY };
        let location = if owner.is_some() { Vec::new() } else { self.location() };
        self.add_target(location, empty);
        let is_filled = self.is_filled() && self.target.get(self.path.len()) != Some(&empty);
        // Fill the value anyway if its type has refused to be empty. For example, a Raft vote encodes
        // a required node id as an `Option` and rejects `None`.
        is_filled || !self.try_choice(EMPTY)
    }

    /// Picks the enum variant for this sample message, and queues more samples for the other
    /// variants. This is repeated for each field that holds the enum, because one field may skip
    /// serializing a variant as its default while another field writes it.
    pub(crate) fn choose_variant(&mut self, owner: &'static str, count: usize) -> Step {
        let variant = |index| Step { owner: Some(owner), index };
        for index in 1..count {
            self.add_target(self.location(), variant(index));
        }
        let targeted = self.target.get(self.path.len()).filter(|_| self.is_filled());
        targeted.copied().unwrap_or(variant(0))
    }

    pub(crate) fn is_declared_untagged(&self, type_name: &str) -> bool {
        self.declared_untagged.contains(&type_name)
    }

    /// Called for an untagged enum or JSON value, whose contents cannot be generated automatically.
    /// Fails unless the test has called `Suite::untagged` to declare that it checks them
    /// separately.
    pub(crate) fn require_declared_untagged(&mut self) -> Result<(), Error> {
        // Match type names by substring, so that declaring `T` as untagged also applies to
        // `Option<T>` and `Box<T>`.
        if self.declared_untagged.iter().any(|name| self.current_type.contains(name)) {
            return Ok(());
        }
        self.last_choice = None;
        Err(Error::custom(format_args!(
            "{} hides its contents: pin them separately and call `Suite::untagged`",
            self.current_type
        )))
    }

    /// Whether the value being generated should be non-empty. Each sample message exercises one
    /// part of its type, `self.target`, and only values that enclose that part or lie inside it are
    /// filled in.
    fn is_filled(&self) -> bool {
        self.path.iter().zip(&self.target).all(|(step, targeted)| step == targeted)
    }

    /// Returns the path to the value being generated, starting from the innermost struct or enum
    /// around it. This identifies a field regardless of which message contains it.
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

/// Joins a sample message's field and variant names with commas, for the second column of a golden
/// file.
pub(crate) fn join_names(names: &[Name]) -> String {
    let names: Vec<_> = names.iter().map(|name| name.text).collect();
    if names.is_empty() { "-".to_owned() } else { names.join(",") }
}
