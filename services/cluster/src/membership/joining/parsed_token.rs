//! Parses a join token on the joining node and uses it to authenticate the cluster.

use crypto::sign::OperatorKey;
use model::{Member, MembershipState};
use model_types::{Lineage, TokenId};
use thiserror::Error;
use trust::{Operators, OperatorsLink, OperatorsStatement, StatementError, TrustRoot};
use zeroize::Zeroizing;

/// A parsed join token: `sj.<id>.<secret>.<lineage>.<digest of the operator keys>`, where the
/// lineage identifies the cluster. A token that operators approved in advance also ends with a
/// private key, with which the joining node signs its own admission.
#[derive(Debug)]
pub(crate) struct ParsedJoinToken {
    pub(crate) id: TokenId,
    pub(crate) lineage: Lineage,
    operators: [u8; 32],
    pub(crate) key: Option<OperatorKey>,
}

/// Why a joining node did not trust a server.
#[derive(Debug, Error)]
pub(crate) enum UntrustedServer {
    #[error("it does not belong to the cluster that the token names: {0}")]
    Foreign(&'static str),
    #[error("it lacks valid operator signatures: {0}")]
    Unsigned(#[from] StatementError),
    #[error("it is an arbiter, which must not see join tokens: use the address of another member")]
    Arbiter,
}

impl ParsedJoinToken {
    pub(crate) fn parse(text: &str) -> Option<Self> {
        let parts: Vec<_> = text.split('.').collect();
        let (id, secret, lineage, digest, key) = match parts.as_slice() {
            ["sj", id, secret, lineage, digest] => (id, secret, lineage, digest, None),
            ["sj", id, secret, lineage, digest, seed] => {
                let mut key = Zeroizing::new([0; 32]);
                hex::decode_to_slice(seed, key.as_mut()).ok()?;
                (id, secret, lineage, digest, Some(OperatorKey::from_seed(&key)))
            }
            _ => return None,
        };
        let mut operators = [0; 32];
        hex::decode_to_slice(digest, &mut operators).ok()?;
        if secret.is_empty() {
            return None;
        }
        Some(Self { id: TokenId::parse(id)?, lineage: Lineage::parse(lineage)?, operators, key })
    }

    /// Returns the part of the join token that is sent to the cluster. A pre-approved token ends
    /// with a private signing key, which is cut off because it must stay on this node.
    pub(crate) fn without_private_key(&self, text: &str) -> String {
        let part_count = if self.key.is_some() { 5 } else { usize::MAX };
        text.split('.').take(part_count).collect::<Vec<_>>().join(".")
    }

    /// Determines the cluster's current operator keys. Starts from the keys whose digest is in the
    /// join token, and follows the signed key rotations in `links`.
    ///
    /// If the starting keys were themselves installed by a rotation, they all signed that rotation.
    /// The older member admissions that it lists as still valid are therefore trusted too.
    pub(crate) fn resolve_operators(
        &self,
        operators: &Operators,
        links: &[OperatorsLink],
    ) -> Result<TrustRoot, UntrustedServer> {
        let matches_token = |operators: &Operators| operators.digest() == self.operators;
        let installing_link = links
            .iter()
            .rev()
            .filter_map(|link| trust::verify_new_operators(self.lineage, link).ok())
            .find(|statement| matches_token(&statement.after));
        let initial_root = || {
            let first = trust::decode::<OperatorsStatement>(&links.first()?.statement).ok()?;
            matches_token(&first.before).then(|| TrustRoot::initial(self.lineage, first.before))
        };
        let pinned = match installing_link {
            Some(statement) => Some(TrustRoot::from_link(self.lineage, statement)),
            None => initial_root(),
        };
        let unchanged = || {
            matches_token(operators).then(|| TrustRoot::initial(self.lineage, operators.clone()))
        };
        let pinned = pinned.or_else(unchanged);
        let (pinned, stopped) = pinned
            .ok_or(UntrustedServer::Foreign("the token names other operators"))?
            .follow_links(links);
        if let Some(broken_link) = stopped {
            tracing::error!(number = broken_link.number, "{broken_link}");
        }
        Ok(pinned)
    }

    /// Checks that the operators signed the key that the server proved in the TLS handshake.
    pub(crate) fn verify_server(
        pinned: &TrustRoot,
        member: &Member,
        proved: &[u8],
    ) -> Result<(), UntrustedServer> {
        let statement = member.verified(pinned)?;
        if member.standing == MembershipState::Removed {
            return Err(UntrustedServer::Foreign("it was removed"));
        }
        if statement.identity != proved {
            return Err(UntrustedServer::Foreign(
                "its key is not the one that the operators signed",
            ));
        }
        if statement.is_arbiter() {
            return Err(UntrustedServer::Arbiter);
        }
        Ok(())
    }
}

/// Returns the suffix that follows `sj.<id>.<secret>` in a join token.
pub(crate) fn token_tail(pinned: &TrustRoot) -> String {
    format!(".{}.{}", pinned.lineage, hex::encode(pinned.operators.digest()))
}

#[cfg(test)]
mod tests {
    use trust::MemberStatement;

    use super::*;
    use crate::test_members::{LINEAGE, member, operators, statement};

    fn parse_test_token(pinned: &TrustRoot) -> ParsedJoinToken {
        let text = format!("sj.{}.c2VjcmV0{}", TokenId([3; 16]), token_tail(pinned));
        ParsedJoinToken::parse(&text).unwrap()
    }

    #[test]
    fn a_join_token_names_the_cluster() {
        let (_, pinned) = operators(1, 1);
        let parsed_token = parse_test_token(&pinned);
        assert_eq!((parsed_token.id, parsed_token.lineage), (TokenId([3; 16]), LINEAGE));
        assert_eq!(parsed_token.operators, pinned.operators.digest());
        let tail = token_tail(&pinned);
        for text in ["", "sj", "sj.x.y", "sr.00.00", &format!("sj.{}.{tail}", TokenId([3; 16]))] {
            assert!(ParsedJoinToken::parse(text).is_none(), "{text}");
        }
    }

    #[test]
    fn server_is_trusted_only_if_operators_signed_its_key() {
        let (keys, pinned) = operators(1, 1);
        let (untrusted_keys, foreign) = operators(1, 1);
        let parsed_token = parse_test_token(&pinned);
        let server = statement(1);
        let signed = member(&server, &[&keys[0]]);
        let is_trusted = |operators: &Operators, member: &Member, proved: &[u8]| {
            parsed_token
                .resolve_operators(operators, &[])
                .is_ok_and(|pinned| ParsedJoinToken::verify_server(&pinned, member, proved).is_ok())
        };
        let ours = &pinned.operators;
        assert!(is_trusted(ours, &signed, &server.identity));
        assert!(!is_trusted(ours, &signed, &[2, 2]), "a stolen record, another key");
        let imposter = member(&server, &[&untrusted_keys[0]]);
        assert!(!is_trusted(ours, &imposter, &server.identity), "signed by an untrusted key");
        assert!(!is_trusted(&foreign.operators, &imposter, &server.identity), "other operators");
        let elsewhere = MemberStatement { lineage: Lineage([9; 16]), ..server.clone() };
        let elsewhere = member(&elsewhere, &[&keys[0]]);
        assert!(!is_trusted(ours, &elsewhere, &server.identity), "another lineage");
        let removed = Member { standing: MembershipState::Removed, ..signed };
        assert!(!is_trusted(ours, &removed, &server.identity), "a removed member");
    }
}
