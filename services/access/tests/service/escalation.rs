//! The privilege-escalation check: callers cannot grant themselves a permission that they do not have.

use model_types::Minting;
use model_types::TokenRole::{self, Admin, Auditor, Officer, Operator, User};
use pipeline::{Error, RequestTarget};
use serde_json::json;
use service_fixture::{Caller, Options, Outcome, TestNode, for_each_seed, wait_until};

use self::Allowed::{Always, IfMintingIsOpen, Never};
use crate::issuer::TestIssuer;
use crate::support::{AccessRequests, forbid, on_key, permit};

#[derive(Clone, Copy, PartialEq)]
enum Allowed {
    Always,
    IfMintingIsOpen,
    Never,
}

/// The two callers of each test, who both send their requests to namespace `a`. `root` has every
/// role. `ann` is in the group `ops`, and has the admin role in `a` and the user role in `b`.
struct Setup<'n> {
    minting: Minting,
    root: Caller<'n>,
    ann: Caller<'n>,
}

fn for_each_minting(test: &dyn Fn(&Setup<'_>)) {
    for minting in [Minting::Within, Minting::Open] {
        let node = TestNode::start_with(Options { minting, ..Options::default() });
        node.start_audit_tasks();
        TestIssuer::register_as(&node, "partner");
        let ann =
            TestIssuer::register(&node).user("ann", json!({"groups": ["ops"]})).in_namespace("a");
        let root = node.root().namespace_with_key("a");
        root.bind(RequestTarget::Namespace, &ann.principal, Admin).unwrap();
        root.create_namespace("b").bind(RequestTarget::Namespace, &ann.principal, User).unwrap();
        test(&Setup { minting, root, ann });
    }
}

impl Setup<'_> {
    /// Asserts that `grant` is allowed or denied as expected. Allowed grants are only dry runs, so
    /// that they do not affect later cases.
    #[track_caller]
    fn check(
        &self,
        allowed: Allowed,
        case: &str,
        caller: &Caller<'_>,
        grant: &dyn Fn(&Caller<'_>) -> Result<(), Error>,
    ) {
        let case = format!("{case}, minting {}", self.minting);
        if self.allows(allowed) {
            assert_eq!(grant(&caller.dry_run()), Err(Error::DryRun), "{case}");
            return;
        }
        for result in [grant(&caller.dry_run()), grant(caller)] {
            assert!(is_escalation(&result), "{case}: {result:?}");
        }
    }

    /// Asserts that `grant` is denied, whether by the escalation check or for lack of permission.
    #[track_caller]
    fn check_forbidden(
        &self,
        case: &str,
        caller: &Caller<'_>,
        grant: &dyn Fn(&Caller<'_>) -> Result<(), Error>,
    ) {
        for result in [grant(&caller.dry_run()), grant(caller)] {
            assert_eq!(result.code(), "forbidden", "{case}, minting {}", self.minting);
            assert!(!result.unwrap_err().to_string().is_empty(), "{case}: no explanation");
        }
    }

    fn allows(&self, allowed: Allowed) -> bool {
        allowed == Always || (allowed == IfMintingIsOpen && self.minting == Minting::Open)
    }
}

/// Whether the escalation check denied the request, with an explanation.
fn is_escalation(result: &Result<(), Error>) -> bool {
    matches!(result, Err(Error::AboveCeiling(reason)) if !reason.is_empty())
}

#[track_caller]
fn assert_secret_needs_approval(caller: &Caller<'_>, machine: &str) {
    let dry_run = caller.dry_run().create_secret(machine, json!({})).map(drop);
    assert!(is_escalation(&dry_run), "{machine}: {dry_run:?}");
    let create = || caller.create_secret(machine, json!({})).map(drop);
    wait_until("the key that hashes requests is loaded", &|| {
        create() != Err(Error::HsmUnavailable)
    });
    let real = create();
    assert!(matches!(real, Err(Error::ApprovalRequired(Some(_)))), "{machine}: {real:?}");
}

#[test]
fn a_new_token_gets_only_roles_that_its_creator_has_in_that_scope() {
    for_each_minting(&|setup @ Setup { root, ann, .. }| {
        let operator = root.cluster_token(&[Operator]);
        let default_admin = root.in_namespace("default").create_token(&[Admin, User]).unwrap();
        for (allowed, case, caller, role, is_confined) in [
            (Always, "own role", ann, Admin, true),
            (IfMintingIsOpen, "role in another namespace", ann, User, true),
            (IfMintingIsOpen, "role that she lacks", ann, Officer, true),
            (Always, "operator creates operator", &operator, Operator, false),
            (IfMintingIsOpen, "operator creates user", &operator, User, false),
            (IfMintingIsOpen, "operator creates officer", &operator, Officer, false),
            (IfMintingIsOpen, "operator creates auditor", &operator, Auditor, false),
            (IfMintingIsOpen, "operator creates admin", &operator, Admin, false),
            (Always, "role held in `default`", &default_admin, User, false),
        ] {
            setup.check(allowed, case, caller, &|caller| {
                caller.create_token_with(&[role], |it| it.is_confined = is_confined).map(drop)
            });
        }
    });
}

#[test]
fn open_minting_does_not_widen_what_a_caller_may_manage() {
    for_each_minting(&|setup @ Setup { root, ann, .. }| {
        let operator = root.cluster_token(&[Operator]).in_namespace("a");
        let default_admin = root.in_namespace("default").create_token(&[Admin, User]).unwrap();
        let user = root.create_token(&[User]).unwrap();
        setup.check_forbidden("an operator binds", &operator, &|caller| {
            caller.bind(RequestTarget::Namespace, "user:corp/bob", User).map(drop)
        });
        setup.check_forbidden(
            "a namespace admin creates a cluster admin",
            &default_admin,
            &|caller| {
                caller.create_token_with(&[Admin], |request| request.is_confined = false).map(drop)
            },
        );
        for (case, caller) in
            [("admin of another namespace", &ann.in_namespace("b")), ("user", &user)]
        {
            setup.check_forbidden(case, caller, &|caller| caller.create_token(&[User]).map(drop));
        }
        setup.check(Always, "a child with its parent's role", &user, &|caller| {
            caller.create_child(&[User]).map(drop)
        });
        setup.check_forbidden("a child with another role", &user, &|caller| {
            caller.create_child(&[Officer]).map(drop)
        });
    });
}

#[test]
fn a_role_in_one_namespace_cannot_be_widened_to_the_cluster() {
    for_each_minting(&|setup @ Setup { root, .. }| {
        let admin = root.cluster_token(&[Admin]);
        root.bind(RequestTarget::Namespace, &admin.principal, User).unwrap();
        for (allowed, subject) in [(IfMintingIsOpen, &*admin.principal), (Always, "user:corp/bob")]
        {
            setup.check(allowed, subject, &admin, &|caller| {
                caller.bind(RequestTarget::Cluster, subject, User).map(drop)
            });
        }
    });
}

#[test]
fn grants_to_own_groups_tokens_and_machines_count_as_grants_to_the_caller() {
    for_each_minting(&|setup @ Setup { root, ann, .. }| {
        let own_token = ann.create_token(&[Admin]).unwrap();
        let sibling = ann.create_token(&[]).unwrap();
        let intermediate = own_token.create_token(&[Admin]).unwrap();
        let descendant = intermediate.create_token(&[]).unwrap();
        // Revoke the token that created `descendant`. The escalation check must still treat
        // `descendant` as belonging to the user Ann, who started this chain of tokens.
        ann.revoke_token(&intermediate).unwrap();
        let own_machine = ann.create_machine("own").unwrap();
        let shared_machine = root.create_machine("shared").unwrap();
        ann.create_secret("shared", json!({})).unwrap();
        for (allowed, subject) in [
            (Always, "user:corp/bob"),
            (Always, "group:partner/ops"),
            (Always, &root.create_token(&[]).unwrap().principal),
            (Always, &root.create_machine("other").unwrap().principal),
            (IfMintingIsOpen, &ann.principal),
            (IfMintingIsOpen, "group:corp/ops"),
            (IfMintingIsOpen, &own_token.principal),
            (IfMintingIsOpen, &sibling.principal),
            (IfMintingIsOpen, &descendant.principal),
            (IfMintingIsOpen, &own_machine.principal),
            (IfMintingIsOpen, &shared_machine.principal),
        ] {
            for caller in [ann, &own_token] {
                let case = format!("{} grants to {subject}", caller.principal);
                setup.check(allowed, &case, caller, &|caller| {
                    caller.bind(RequestTarget::Namespace, subject, User).map(drop)
                });
                for target in [RequestTarget::Namespace, on_key("k")] {
                    setup.check(allowed, &format!("{case} in {target:?}"), caller, &|caller| {
                        caller
                            .put_policy(target.clone(), "p", &permit(subject, "decrypt"))
                            .map(drop)
                    });
                }
            }
        }
        setup.check(Always, "a role that she has", ann, &|caller| {
            caller.bind(RequestTarget::Namespace, &sibling.principal, Admin).map(drop)
        });
        // The user Ann may grant a role to a group that she is not in. For her token, the same
        // grant counts as a grant to itself, because a token is assumed to be in every group that
        // its creator could be in.
        for (allowed, caller) in [(Always, ann), (IfMintingIsOpen, &own_token)] {
            setup.check(allowed, "another group", caller, &|caller| {
                caller.bind(RequestTarget::Namespace, "group:corp/sales", User).map(drop)
            });
        }
    });
}

#[test]
fn a_policy_that_could_match_the_caller_needs_the_permission_that_it_grants() {
    for_each_minting(&|setup @ Setup { root, ann, .. }| {
        let encrypt = r#"action == Action::"encrypt", resource"#;
        let everything =
            |user: &str| format!(r#"permit(principal == User::"{user}", action, resource);"#);
        for (allowed, text) in [
            (IfMintingIsOpen, format!("permit(principal, {encrypt});")),
            (IfMintingIsOpen, format!("permit(principal is User, {encrypt});")),
            // A policy that permits all tokens or all services counts as a grant to its author, who
            // could later create such a credential.
            (IfMintingIsOpen, format!("permit(principal is Token, {encrypt});")),
            (IfMintingIsOpen, format!("permit(principal is Service, {encrypt});")),
            (IfMintingIsOpen, format!("permit(principal, {encrypt}) when {{ context.mfa }};")),
            (IfMintingIsOpen, permit("user:corp/bob", "sign") + &permit(&ann.principal, "sign")),
            (
                IfMintingIsOpen,
                permit("user:corp/bob", "encrypt") + &format!("permit(principal, {encrypt});"),
            ),
            (IfMintingIsOpen, permit("group:corp/ops", "export_keys")),
            (IfMintingIsOpen, everything("corp/ann")),
            (Always, everything("corp/bob")),
            (Always, permit("user:corp/bob", "export_keys")),
            (Always, permit(&ann.principal, "list_policies")),
            (Always, format!("forbid(principal, {encrypt});")),
        ] {
            setup.check(allowed, &text, ann, &|caller| {
                caller.put_policy(RequestTarget::Namespace, "p", &text).map(drop)
            });
        }
        // No role permits export, so even the holder of every role lacks that permission.
        let own_token = root.create_token(&[]).unwrap();
        for (allowed, subject) in [
            (IfMintingIsOpen, &*root.principal),
            (IfMintingIsOpen, &own_token.principal),
            (Always, "user:corp/bob"),
        ] {
            setup.check(allowed, subject, &root.in_namespace("default"), &|caller| {
                caller
                    .put_policy(RequestTarget::Cluster, "p", &permit(subject, "export_keys"))
                    .map(drop)
            });
        }
    });
}

#[test]
fn a_machine_secret_needs_every_permission_of_the_machine_or_an_approval() {
    for_each_minting(&|setup @ Setup { root, ann, .. }| {
        let other_admin = root.cluster_token(&[Admin]);
        // Each row creates a machine identity with the given role. If `role` is `None`, the machine
        // gets a policy that permits key export instead.
        for (allowed, machine, namespace, target, role) in [
            (Always, "admin-of-a", "a", RequestTarget::Namespace, Some(Admin)),
            (Always, "user-of-b", "b", RequestTarget::Namespace, Some(User)),
            (IfMintingIsOpen, "user-of-a", "a", RequestTarget::Namespace, Some(User)),
            (Never, "officer-of-b", "b", RequestTarget::Namespace, Some(Officer)),
            (Never, "cluster-admin", "default", RequestTarget::Cluster, Some(Admin)),
            (IfMintingIsOpen, "namespace-policy", "a", RequestTarget::Namespace, None),
            (IfMintingIsOpen, "key-policy", "a", on_key("k"), None),
            (Never, "cluster-policy", "default", RequestTarget::Cluster, None),
        ] {
            let subject = root.create_machine(machine).unwrap().principal;
            let admin = other_admin.in_namespace(namespace);
            match role {
                Some(role) => admin.bind(target, &subject, role).map(drop),
                None => {
                    admin.put_policy(target, machine, &permit(&subject, "export_keys")).map(drop)
                }
            }
            .unwrap();
            if setup.allows(allowed) {
                let dry_run = ann.dry_run().create_secret(machine, json!({})).map(drop);
                assert_eq!(dry_run, Err(Error::DryRun), "{machine}");
            } else {
                assert_secret_needs_approval(ann, machine);
            }
        }
    });
}

#[test]
fn open_minting_does_not_apply_to_a_caller_who_manages_access_by_policy() {
    for_each_minting(&|setup @ Setup { root, .. }| {
        let manager = root.create_token(&[]).unwrap();
        root.put_policy(
            RequestTarget::Namespace,
            "m",
            &permit(&manager.principal, "manage_access"),
        )
        .unwrap();
        setup.check(Never, "a token", &manager, &|it| it.create_token(&[User]).map(drop));
        for (allowed, subject) in [(Never, &*manager.principal), (Always, "user:corp/bob")] {
            for role in [Admin, User] {
                setup.check(allowed, subject, &manager, &|caller| {
                    caller.bind(RequestTarget::Namespace, subject, role).map(drop)
                });
            }
        }
        setup.check(Never, "a policy", &manager, &|caller| {
            let text = permit(&manager.principal, "encrypt");
            caller.put_policy(RequestTarget::Namespace, "p", &text).map(drop)
        });
        let machine = root.create_machine("user").unwrap();
        let other_admin = root.cluster_token(&[Admin]).in_namespace("a");
        other_admin.bind(RequestTarget::Namespace, &machine.principal, User).unwrap();
        assert_secret_needs_approval(&manager, "user");
    });
}

#[test]
fn a_new_token_cannot_be_used_to_escape_a_forbid() {
    let node = TestNode::start();
    let root = node.root().namespace_with_key("a");
    let admin = root.create_token(&[Admin, User]).unwrap();
    for target in [RequestTarget::Cluster, RequestTarget::Namespace, on_key("k")] {
        root.put_policy(target.clone(), "stop", &forbid(&admin.principal, "encrypt")).unwrap();
        admin.create_token(&[User]).assert_error("forbidden", "a forbid in");
        admin.create_token(&[Admin]).unwrap();
        admin.create_child(&[User]).unwrap().encrypt("k").assert_code("forbidden");
        root.delete_policy(target, "stop").unwrap();
        admin.create_token(&[User]).unwrap().encrypt("k").unwrap();
    }
}

#[test]
fn no_sequence_of_grants_among_own_tokens_adds_a_role() {
    const ROLES: [TokenRole; 4] = [Admin, Auditor, Officer, User];
    let node = TestNode::start();
    let root = node.root().create_namespace("a");
    for_each_seed(6, &|random| {
        let initial = [Admin, *random.pick(&ROLES)];
        let mut tokens = vec![root.create_token(&initial).unwrap()];
        // Start with several admin tokens, so that most requests reach the privilege-escalation
        // check.
        for roles in [&initial[..], &[Admin], &[Admin]] {
            tokens.push(tokens.last().unwrap().create_token(roles).unwrap());
        }
        for _ in 0..30 {
            let caller = random.pick(&tokens).clone();
            let role = *random.pick(&ROLES);
            let result = match random.below(3) {
                0 => caller.create_token(&[role]).map(|token| tokens.push(token)),
                1 => caller.create_child(&[role]).map(|token| tokens.push(token)),
                _ => caller
                    .bind(RequestTarget::Namespace, &random.pick(&tokens).principal, role)
                    .map(drop),
            };
            if !initial.contains(&role) {
                result.assert_code("forbidden");
            }
        }
    });
}
