//! Applies the changes of ACME clients: accounts and orders.

use super::change::{AcmeChange, CreateAcmeOrder, FinalizeAcmeOrder, SetAcmeAccount};
use super::state::{ACME_ORDER_LIFETIME, ACME_ORDERS_MAX, AcmeBinding, AcmeOrder};
use super::{record_keys as at, view};
use crate::machine::{ApplyContext, ApplyError, Receipt, Records, Reject, tables};

impl ApplyContext<'_> {
    pub(crate) fn change_acme(&mut self, change: &AcmeChange) -> Result<Receipt, ApplyError> {
        match change {
            AcmeChange::SetAcmeAccount(change) => self.set_account(change)?,
            AcmeChange::SetAcmeContact(change) => {
                self.set_account(&change.account)?;
                self.draft.put(at::contact(change.account.binding), &change.contact);
            }
            AcmeChange::CreateAcmeOrder(new) => self.create_order(new)?,
            AcmeChange::CreateDetailedAcmeOrder(new) => {
                self.create_order(&new.order)?;
                self.draft.put(at::order_details(new.order.binding, new.order.id), &new.details);
            }
            AcmeChange::DeactivateAcmeAuthorization(change) => {
                view::acme_order(&self.draft, change.binding, change.id)?
                    .filter(|order| (change.position as usize) < order.dns_names.len())
                    .ok_or_else(|| Reject::NotFound("the authorization".into()))?;
                let details = view::acme_order_details(&self.draft, change.binding, change.id)?;
                let mut details = details.unwrap_or_default();
                details.deactivated.insert(change.position);
                self.draft.put(at::order_details(change.binding, change.id), &details);
            }
            AcmeChange::FinalizeAcmeOrder(change) => self.finalize_order(change)?,
            AcmeChange::RevokeThroughAcme(change) => self.revoke_issued(&change.0)?,
        }
        Ok(Receipt::Done)
    }

    /// Deletes the order with this storage key, and its details.
    pub(crate) fn remove_acme_order(&mut self, record: Vec<u8>) -> Result<(), ApplyError> {
        self.remove_if_stored([&[tables::ACME_ORDER_DETAILS], &record[1..]].concat())?;
        self.draft.remove(record);
        Ok(())
    }

    /// Deletes a record of state format 7, without changing what a command writes in older formats.
    pub(crate) fn remove_if_stored(&mut self, record: Vec<u8>) -> Result<(), ApplyError> {
        if self.draft.get(&record)?.is_some() {
            self.draft.remove(record);
        }
        Ok(())
    }

    fn set_account(&mut self, change: &SetAcmeAccount) -> Result<(), ApplyError> {
        let binding = AcmeBinding {
            revision: self.revision,
            account: change.account.clone(),
            ..self.load_acme_binding(change.binding)?
        };
        self.draft.put(at::binding(binding.id), &binding);
        Ok(())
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
        let details = view::acme_order_details(&self.draft, change.binding, change.id)?;
        if details.is_some_and(|details| !details.deactivated.is_empty()) {
            return Err(Reject::WrongState("an authorization is deactivated".into()).into());
        }
        let order = AcmeOrder { certificate: Some(change.certificate.clone()), ..order };
        self.draft.put(at::order(change.binding, &change.id.0), &order);
        Ok(())
    }
}
