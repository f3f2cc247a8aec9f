//! Checks that the Cedar schema and role templates match the action and role tables in
//! `model-types`.

use std::collections::BTreeSet;

use cedar_policy_core::ast::{EntityUID, RequestSchema};
use cedar_policy_core::entities::Dereference;
use cedar_policy_core::extensions::Extensions;
use cedar_policy_core::validator::ValidatorActionId;
use model_types::{Right, RightGroup, ScopeLevel, TokenRole};

use super::case::{Case, only};
use crate::check::VALIDATOR;
use crate::entities::{EntityKind, parts};
use crate::groups::{effect_groups, groups_of};
use crate::statement::EvaluationNeeds;
use crate::{AccessQuery, AttributeSet, Caller, Policy, Rules, Verdict, VerdictCache};

fn ids<'a>(uids: impl Iterator<Item = &'a EntityUID>) -> BTreeSet<&'a str> {
    uids.map(|uid| parts(uid).1).collect()
}

#[test]
fn the_schema_has_exactly_the_rights_with_their_groups_and_levels() {
    let schema = VALIDATOR.schema();
    let rights = Right::ALL.iter().map(|right| right.as_str());
    let expected = rights.chain(RightGroup::ALL.iter().map(|group| group.as_str()));
    let expected = expected.chain(effect_groups().into_keys());
    assert_eq!(ids(schema.action_ids().map(ValidatorActionId::name)), expected.collect());

    let actions = schema.action_entities().unwrap();
    for right in Right::ALL {
        let uid = EntityKind::Action.uid(right.as_str());
        let Dereference::Data(action) = actions.entity(&uid) else { panic!("{right}") };
        assert_eq!(ids(action.ancestors()), groups_of(*right).collect(), "{right}");

        let action = schema.get_action_id(&uid).unwrap();
        let resources: Vec<_> = action.resources().map(EntityKind::from_cedar).collect();
        let is_there = |level: &ScopeLevel| resources.contains(&Some(EntityKind::Resource(*level)));
        assert!(right.levels().iter().all(is_there), "{right}");
        assert_eq!((resources.len(), action.principals().count()), (right.levels().len(), 3));
    }
}

#[test]
fn the_request_of_every_right_fits_the_schema() {
    let mut case = Case::new();
    for right in Right::ALL {
        for level in right.levels() {
            (case.right, case.level) = (*right, *level);
            let query = case.query();
            let entities = query.entities(EvaluationNeeds::default());
            let request = query.request(&entities, AttributeSet::WHOLE_CONTEXT);
            let fits = VALIDATOR.schema().validate_request(&request, Extensions::all_available());
            assert!(fits.is_ok(), "{right}: {fits:?}");
        }
    }
}

#[test]
fn role_templates_match_the_role_table() {
    let mut case = Case::new();
    for role in TokenRole::ALL {
        for right in Right::ALL {
            (case.direct_roles[0], case.right, case.level) =
                (only(*role), *right, right.levels()[0]);
            // `verdict` also checks the result against Cedar's evaluation of the role's template.
            assert_eq!(case.verdict().is_allowed, role.has(*right), "{role} {right}");
        }
    }
}

#[test]
fn ownership_changes_only_exports_by_users_and_revocations_by_officers() {
    use crate::Ownership::{Irrelevant, Other, Owner};
    let mut case = Case::new();
    let mut changed = Vec::new();
    for role in TokenRole::ALL {
        for right in Right::ALL.iter().filter(|it| it.levels() == [ScopeLevel::Key]) {
            (case.direct_roles[0], case.right, case.level) = (only(*role), *right, ScopeLevel::Key);
            let [native, owner, other] = [Irrelevant, Owner, Other].map(|ownership| {
                let query = AccessQuery { ownership, ..case.query() };
                let verdict = crate::decide(&query);
                assert!(crate::reference::agrees(&query, &verdict), "{role} {right} {ownership:?}");
                verdict.is_allowed
            });
            assert_eq!(owner, native || (*role, *right) == (TokenRole::User, Right::ExportKey));
            changed.extend((native != other).then_some((*role, *right)));
        }
    }
    for right in [Right::DeactivateKey, Right::CompromiseKey, Right::ScheduleVersionDestruction] {
        assert!(changed.contains(&(TokenRole::Officer, right)), "{right}");
    }
    let destroys = [Right::ScheduleKeyDestruction, Right::ScheduleVersionDestruction];
    assert!(changed.iter().all(|(_, right)| right.revokes() || destroys.contains(right)));
}

#[test]
fn public_types_are_send_and_sync() {
    fn shared<T: Send + Sync>() {}
    shared::<(Policy, Rules, Caller, AccessQuery<'_>, Verdict, VerdictCache)>();
}
