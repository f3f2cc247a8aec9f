//! The server side of `recover-access`. This node only relays the request; the leader verifies the
//! signatures.

use gateway::{Dispatcher, GatewayError, OperatorConsent, RecoveryParameters, Services};
use model_types::Span;

use crate::admin::{AdminError, NextRecovery, RecoveredToken, SignedRecovery};

pub(super) async fn next(dispatcher: &Dispatcher<Services>) -> Result<NextRecovery, AdminError> {
    let RecoveryParameters { cluster, pinned, number } =
        dispatcher.next_recovery().await.map_err(to_admin_error)?;
    Ok(NextRecovery { lineage: pinned.lineage, cluster, number, operators: pinned.operators })
}

pub(super) async fn recover(
    dispatcher: &Dispatcher<Services>,
    SignedRecovery { statement, signatures, ttl, reason }: SignedRecovery,
) -> Result<RecoveredToken, AdminError> {
    let consent = OperatorConsent { statement: statement.0, signatures: signatures.0 };
    let (id, token) =
        dispatcher.recover_access(consent, Span(ttl.0), reason).await.map_err(to_admin_error)?;
    Ok(RecoveredToken { id: id.to_string(), token: token.to_string() })
}

fn to_admin_error(gateway_error: GatewayError) -> AdminError {
    AdminError::new(match gateway_error {
        GatewayError::Service(error) => error.to_string(),
        GatewayError::Redirect { address } => {
            format!("run this on the leader, which answers at {address}")
        }
        GatewayError::NotMigrated => gateway::NOT_MIGRATED.to_owned(),
        GatewayError::TooManyFailures
        | GatewayError::MissingCredential
        | GatewayError::Body(_)
        | GatewayError::UnsupportedByLeader => {
            "the leader runs an older program, which does not know this command".to_owned()
        }
    })
}
