//! Tests the verification of operator-signed statements.

use crypto::sign::OperatorKey;
use model_types::{KitId, Lineage, MemberRole, NodeId, Time, TokenId};

use crate::signature::{ARBITER, GRANT, GRANTED_MEMBER, KIT, MEMBER, Signature};
use crate::{
    AdmissionGrant, GrantStatement, KitStatement, MemberStatement, Operators, StatementError,
    TrustRoot, Voucher, encode, identify_signers,
};

const LINEAGE: Lineage = Lineage([7; 16]);

fn operators(count: usize, threshold: u16) -> (Vec<OperatorKey>, TrustRoot) {
    let keys: Vec<_> = (0..count).map(|_| OperatorKey::generate().unwrap()).collect();
    let operators = Operators { keys: keys.iter().map(|key| key.public().0).collect(), threshold };
    (keys, TrustRoot::initial(LINEAGE, operators))
}

fn statement(node: u64) -> MemberStatement {
    MemberStatement {
        lineage: LINEAGE,
        node: NodeId(node),
        name: format!("n{node}"),
        enrolment: vec![1, u8::try_from(node).unwrap()],
        identity: vec![2, u8::try_from(node).unwrap()],
    }
}

fn signed_by(keys: &[&OperatorKey], domain: &str, bytes: &[u8]) -> Vec<Signature> {
    let sign = |key: &&OperatorKey| {
        let by = key.public().0;
        Signature { by, bytes: key.sign(domain, bytes).to_vec() }
    };
    keys.iter().map(sign).collect()
}

/// A test node with its admission statement and signatures.
#[derive(Clone)]
struct Node {
    id: NodeId,
    statement: Vec<u8>,
    signatures: Vec<Signature>,
}

fn node(statement: &MemberStatement, signers: &[&OperatorKey]) -> Node {
    let bytes = statement.to_bytes();
    let signatures = signed_by(signers, MEMBER, &bytes);
    Node { id: statement.node, statement: bytes, signatures }
}

fn verify(trust_root: &TrustRoot, node: &Node) -> Result<MemberStatement, StatementError> {
    trust_root.verify_member(node.id, &node.statement, &node.signatures)
}

#[test]
fn only_enough_pinned_operators_admit_exactly_this_member() {
    let (keys, trust_root) = operators(3, 2);
    let (outsiders, _) = operators(2, 1);
    let a = &keys[0];
    let b = &keys[1];
    let good = statement(4);
    assert_eq!(verify(&trust_root, &node(&good, &[a, b])), Ok(good.clone()));

    let too_few = |actual| Err(StatementError::TooFewSigners { expected: 2, found: actual });
    let mut wrong_signature = node(&good, &[a, b]);
    wrong_signature.signatures[1].bytes[3] ^= 1;
    let mut other_purpose = node(&good, &[a, b]);
    other_purpose.signatures[1].bytes = b.sign("remove", &good.to_bytes()).to_vec();
    let mut swapped_enrolment = node(&good, &[a, b]);
    swapped_enrolment.statement = MemberStatement { enrolment: vec![9], ..good.clone() }.to_bytes();
    let foreign = MemberStatement { lineage: Lineage([8; 16]), ..good.clone() };
    let mut other_node = node(&good, &[a, b]);
    other_node.id = NodeId(5);
    let mut trailing = node(&good, &[a, b]);
    trailing.statement.push(0);

    for (case, node, expected) in [
        ("nobody signed", node(&good, &[]), too_few(0)),
        ("one signed", node(&good, &[a]), too_few(1)),
        ("one signed twice", node(&good, &[a, a]), too_few(1)),
        ("an unknown key signed", node(&good, &[a, &outsiders[0], &outsiders[1]]), too_few(1)),
        ("a signature was changed", wrong_signature, too_few(1)),
        ("a signature for something else", other_purpose, too_few(1)),
        ("the enrolment key was swapped", swapped_enrolment, too_few(0)),
        (
            "another lineage",
            node(&foreign, &[a, b]),
            Err(StatementError::ForeignLineage { found: Lineage([8; 16]) }),
        ),
        (
            "about another node",
            other_node,
            Err(StatementError::NodeMismatch { expected: NodeId(5), found: NodeId(4) }),
        ),
        ("a byte follows", trailing, Err(StatementError::Malformed)),
    ] {
        assert_eq!(verify(&trust_root, &node), expected, "{case}");
    }
}

#[test]
fn approval_of_an_arbiter_never_admits_a_kek_holder() {
    let (keys, trust_root) = operators(1, 1);
    let delegate = OperatorKey::generate().unwrap();
    let arbiter = MemberStatement { enrolment: Vec::new(), ..statement(4) };
    for (domain, role) in [(ARBITER, MemberRole::Arbiter), (MEMBER, MemberRole::Voter)] {
        let terms = GrantStatement {
            lineage: LINEAGE,
            token: TokenId([3; 16]),
            key: delegate.public().0,
            name: None,
            name_pattern: None,
            zone: None,
            role,
            uses: 1,
            expires_at: Time(9),
        }
        .to_bytes();
        let grant =
            AdmissionGrant { signatures: signed_by(&[&keys[0]], GRANT, &terms), statement: terms };
        for (bytes, valid_domain) in
            [(arbiter.to_bytes(), ARBITER), (statement(4).to_bytes(), MEMBER)]
        {
            let signature = delegate.sign(GRANTED_MEMBER, &bytes).to_vec();
            let voucher = encode(&Voucher { grant: grant.clone(), signature });
            let granted = vec![Signature { by: delegate.public().0, bytes: voucher }];
            for signatures in [signed_by(&[&keys[0]], domain, &bytes), granted] {
                let verified = trust_root.verify_member(NodeId(4), &bytes, &signatures);
                assert_eq!(verified.is_ok(), domain == valid_domain, "{domain}: {verified:?}");
            }
        }
    }
}

#[test]
fn grant_signature_replaces_operator_signatures() {
    let (keys, trust_root) = operators(3, 2);
    let (outsiders, _) = operators(2, 2);
    let ours = OperatorKey::generate().unwrap();
    let other = OperatorKey::generate().unwrap();
    let bounds = GrantStatement {
        lineage: LINEAGE,
        token: TokenId([3; 16]),
        key: ours.public().0,
        name: None,
        name_pattern: Some("n*".into()),
        zone: None,
        role: MemberRole::Voter,
        uses: 3,
        expires_at: Time(9),
    };
    let granted = |bounds: &GrantStatement, signers: &[OperatorKey]| {
        let bytes = bounds.to_bytes();
        let signers: Vec<_> = signers.iter().collect();
        AdmissionGrant { signatures: signed_by(&signers, GRANT, &bytes), statement: bytes }
    };
    let vouched =
        |statement: &MemberStatement, grant: AdmissionGrant, key: &OperatorKey, domain: &str| {
            let signature = key.sign(domain, &statement.to_bytes()).to_vec();
            let bytes = encode(&Voucher { grant, signature });
            let signatures = vec![Signature { by: key.public().0, bytes }];
            Node { signatures, ..node(statement, &[]) }
        };
    let purpose = GRANTED_MEMBER;
    let good = statement(4);
    let grant = granted(&bounds, &keys[..2]);
    let verified = |node: &Node| verify(&trust_root, node);
    assert_eq!(verified(&vouched(&good, grant.clone(), &ours, purpose)), Ok(good.clone()));

    let wrong_name = MemberStatement { name: "kms-4".into(), ..good.clone() };
    let foreign = GrantStatement { lineage: Lineage([8; 16]), ..bounds.clone() };
    let too_few = |actual| StatementError::TooFewSigners { expected: 2, found: actual };
    let mut swapped = vouched(&good, grant.clone(), &ours, purpose);
    swapped.statement = MemberStatement { identity: vec![9], ..good.clone() }.to_bytes();
    for (case, node, expected) in [
        ("one operator", vouched(&good, granted(&bounds, &keys[..1]), &ours, purpose), too_few(1)),
        ("strangers", vouched(&good, granted(&bounds, &outsiders), &ours, purpose), too_few(0)),
        (
            "another key",
            vouched(&good, grant.clone(), &other, purpose),
            StatementError::BadGrantSignature,
        ),
        (
            "another purpose",
            vouched(&good, grant.clone(), &ours, MEMBER),
            StatementError::BadGrantSignature,
        ),
        ("another statement", swapped, StatementError::BadGrantSignature),
        (
            "another name",
            vouched(&wrong_name, grant, &ours, purpose),
            StatementError::NotGranted("kms-4".into()),
        ),
        (
            "another lineage",
            vouched(&good, granted(&foreign, &keys), &ours, purpose),
            StatementError::ForeignLineage { found: Lineage([8; 16]) },
        ),
    ] {
        assert_eq!(verified(&node), Err(expected), "{case}");
    }
}

#[test]
fn kit_requires_signatures_on_its_own_statement() {
    let (keys, trust_root) = operators(2, 2);
    let (outsiders, _) = operators(2, 1);
    let kit = |lineage| KitStatement {
        lineage,
        id: KitId([5; 16]),
        name: "offsite".into(),
        public: vec![6; 422],
        threshold: 2,
        shares: 3,
    };
    let sign = |domain: &str, bytes: &[u8], keys: &[OperatorKey]| {
        signed_by(&keys.iter().collect::<Vec<_>>(), domain, bytes)
    };
    let good = kit(LINEAGE);
    let bytes = good.to_bytes();
    let signed = sign(KIT, &bytes, &keys);
    assert_eq!(trust_root.verify_kit(&bytes, &signed), Ok(good));
    let too_few = |actual| Err(StatementError::TooFewSigners { expected: 2, found: actual });
    assert_eq!(trust_root.verify_kit(&bytes, &signed[..1]), too_few(1));
    let others = sign(KIT, &bytes, &outsiders);
    assert_eq!(trust_root.verify_kit(&bytes, &others), too_few(0));
    let as_member = sign(MEMBER, &bytes, &keys);
    assert_eq!(trust_root.verify_kit(&bytes, &as_member), too_few(0));
    let foreign = kit(Lineage([8; 16])).to_bytes();
    let signed = sign(KIT, &foreign, &keys);
    let actual = Lineage([8; 16]);
    assert_eq!(
        trust_root.verify_kit(&foreign, &signed),
        Err(StatementError::ForeignLineage { found: actual })
    );
    let longer = [&bytes[..], &[0]].concat();
    assert_eq!(trust_root.verify_kit(&longer, &signed), Err(StatementError::Malformed));
}

#[test]
fn zero_threshold_still_requires_a_signature() {
    let (_, mut trust_root) = operators(1, 1);
    trust_root.operators.threshold = 0;
    let unsigned = verify(&trust_root, &node(&statement(1), &[]));
    assert_eq!(unsigned, Err(StatementError::TooFewSigners { expected: 1, found: 0 }));
    assert!(trust_root.operators.check().is_err());
}

#[test]
fn signers_are_identified() {
    let (keys, trust_root) = operators(2, 2);
    let (outsiders, _) = operators(1, 1);
    let bytes = statement(1).to_bytes();
    let signed: Vec<u8> = [&keys[1], &keys[0], &outsiders[0]]
        .iter()
        .flat_map(|key| key.sign(MEMBER, &bytes))
        .collect();
    let actual: Vec<_> = identify_signers(&trust_root.operators.keys, MEMBER, &bytes, &signed)
        .iter()
        .map(|signature| signature.by)
        .collect();
    assert_eq!(actual, [keys[1].public().0, keys[0].public().0]);
    assert!(identify_signers(&trust_root.operators.keys, MEMBER, &bytes, &signed[..63]).is_empty());
    assert!(
        identify_signers(&trust_root.operators.keys, MEMBER, &bytes, &signed[128..]).is_empty()
    );
}
