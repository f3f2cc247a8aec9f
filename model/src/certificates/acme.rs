//! Applies the changes of ACME clients: accounts and orders.

use super::change::{AcmeChange, CreateAcmeOrder, FinalizeAcmeOrder};
use super::state::{ACME_ORDER_LIFETIME, ACME_ORDERS_MAX, AcmeBinding, AcmeOrder};
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject};

impl ApplyContext<'_> {
    pub(crate) fn change_acme(&mut self, change: &AcmeChange) -> Result<Receipt, ApplyError> {
        match change {
            AcmeChange::SetAcmeAccount(change) => {
                let binding = AcmeBinding {
                    revision: self.revision,
                    account: change.account.clone(),
                    ..self.load_acme_binding(change.binding)?
                };
                self.draft.put(at::binding(binding.id), &binding);
            }
            AcmeChange::CreateAcmeOrder(new) => self.create_order(new)?,
            AcmeChange::FinalizeAcmeOrder(change) => self.finalize_order(change)?,
            AcmeChange::RevokeThroughAcme(change) => self.revoke_issued(&change.0)?,
        }
        Ok(Receipt::Done)
    }

    fn create_order(&mut self, new: &CreateAcmeOrder) -> Result<(), ApplyError> {
        let CreateAcmeOrder { binding, id, dns_names, ttl } = new.clone();
        self.load_acme_binding(binding)?;
        if self.draft.scan(&at::order(binding, &[]), None, ACME_ORDERS_MAX)?.len()
            >= ACME_ORDERS_MAX
        {
            let message =
                format!("an ACME account may make at most {ACME_ORDERS_MAX} orders in an hour");
            return Err(Reject::QuotaExceeded(message).into());
        }
        let expires_at = self.now.plus(ACME_ORDER_LIFETIME);
        let record = at::order(binding, &id.0);
        self.draft
            .put(record.clone(), &AcmeOrder { id, dns_names, ttl, expires_at, certificate: None });
        self.schedule_expiry(Some(expires_at), record);
        Ok(())
    }

    fn finalize_order(&mut self, change: &FinalizeAcmeOrder) -> Result<(), ApplyError> {
        self.check_signer(change.signer)?;
        let order = view::acme_order(&self.draft, change.binding, change.id)?
            .filter(|order| order.certificate.is_none() && order.expires_at > self.now)
            .ok_or_else(|| Reject::WrongState("the order is finalized or has expired".into()))?;
        let order = AcmeOrder { certificate: Some(change.certificate.clone()), ..order };
        self.draft.put(at::order(change.binding, &change.id.0), &order);
        Ok(())
    }
}
