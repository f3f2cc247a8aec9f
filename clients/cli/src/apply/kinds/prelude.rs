//! The imports that the files in `kinds` share.

pub(super) use model_types::Right;
pub(super) use serde_json::{Value, json};

pub(super) use super::Kind;
pub(super) use crate::apply::export::ExportedEntry;
pub(super) use crate::apply::fields::{self, Fields};
pub(super) use crate::apply::id::{Collection, ObjectId};
pub(super) use crate::apply::plan::{
    Change, Difference, OTHER_CREDENTIAL, OWN_ACCESS, PlanInput, REFERRED_TO, Undeclared,
};
pub(super) use crate::apply::references::{self, Replace, replace_principal};
pub(super) use crate::apply::resource::Rule::{self, *};
pub(super) use crate::apply::resource::Type::*;
pub(super) use crate::apply::resource::{Field, Owner, Resource, message};
pub(super) use crate::apply::state::{ClusterState, StoredObject};
pub(super) use crate::apply::subject;
pub(super) use crate::apply::validate::{FieldError, NETWORK, PEM, parse_as};
