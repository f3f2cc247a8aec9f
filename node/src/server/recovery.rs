//! `recover-access` at a member. The socket only carries the request: the leader checks the signatures.

use gateway::{Consent, Edge, Recovery, Refusal, Services};
use model_types::Span;

use crate::admin::{NextRecovery, RecoveredToken, Refused, SignedRecovery};

pub(super) async fn next(edge: &Edge<Services>) -> Result<NextRecovery, Refused> {
    let Recovery { cluster, pinned, number } = edge.next_recovery().await.map_err(refused)?;
    Ok(NextRecovery { lineage: pinned.lineage, cluster, number, operators: pinned.operators })
}

pub(super) async fn recover(
    edge: &Edge<Services>,
    SignedRecovery { statement, signatures, ttl }: SignedRecovery,
) -> Result<RecoveredToken, Refused> {
    let consent = Consent { statement: statement.0, signatures: signatures.0 };
    let (id, token) = edge.recover_access(consent, Span(ttl.0)).await.map_err(refused)?;
    Ok(RecoveredToken { id: id.to_string(), token: token.to_string() })
}

fn refused(refusal: Refusal) -> Refused {
    Refused::new(match refusal {
        Refusal::Failed(error) => error.to_string(),
        Refusal::Elsewhere { address } => {
            format!("run this on the leader, which answers at {address}")
        }
        Refusal::TooManyFailures | Refusal::NotServed | Refusal::Whole(_) => {
            "the leader runs an older program, which does not know this command".to_owned()
        }
    })
}
