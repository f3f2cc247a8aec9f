//! Operations that take longer than the state machine accepts an authorization.

use model_types::{Action, Span, TokenRole};
use pipeline::{DrawRandom, Error, OperationInput, PendingResult, Permit, RequestTarget};
use service_fixture::{Caller, TestNode};

use crate::support::start_node;

fn run_for_six_seconds(node: &TestNode, caller: &Caller<'_>) -> Result<(), Error> {
    let mut context = caller.request_context(Action::DrawRandom, RequestTarget::Namespace.into());
    let compute = async |permit: Permit<DrawRandom>, ()| {
        permit.spend();
        node.set_clock(node.now().plus(Span(6_000)));
        let mut pending = PendingResult::with_capacity(1);
        pending.push(Ok(()), None, None, 0);
        Ok(pending)
    };
    let operations = &node.pipeline().operations;
    node.block_on(operations.perform(&mut context, OperationInput::default(), |_| Ok(()), compute))?
        .remove(0)
}

#[test]
fn a_slow_operation_succeeds_only_if_it_is_still_permitted() {
    let node = start_node();
    let user = node.root().create_token(&[TokenRole::User]).unwrap();
    let forbid = r#"forbid(principal, action == Action::"draw_random", resource)
                    when { context.now >= datetime("2030-01-01T00:00:09Z") };"#;
    node.root().put_policy(RequestTarget::Namespace, "closing", forbid).unwrap();
    assert_eq!(run_for_six_seconds(&node, &user), Ok(()));
    assert_eq!(run_for_six_seconds(&node, &user), Err(Error::Superseded));
}
