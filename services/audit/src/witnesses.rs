//! Lists and configures the witnesses that cosign the audit log.

pub(crate) mod cosigning;

use crypto::note::{Verifier, cosigner_vkey};
use model::{SetWitnesses, Witness, view};
use model_types::limits::{SINK_TEXT_MAX, WITNESSES_MAX};
use outbound::Url;
use pipeline::{ChangeCluster, Changed, Error, Invocation, ReadSinks, Seen};

use crate::messages::{self, WitnessConfig};
use crate::peer_protocol::{Outside, Reports};
use crate::service::{Ledger, lock};

impl Ledger {
    pub async fn witnesses(
        &self,
        invocation: &mut Invocation,
    ) -> Result<Seen<Vec<messages::Witness>>, Error> {
        let Seen { index, .. } = self.requests.read::<ReadSinks, _>(invocation, |_| Ok(())).await?;
        self.log()?;
        let reports = lock(&self.shared.reports).clone();
        Ok(Seen { value: self.shown_witnesses(&reports)?, index })
    }

    /// Replaces the list of witnesses.
    pub async fn set_witnesses(
        &self,
        invocation: &mut Invocation,
        new: &[WitnessConfig],
    ) -> Result<Changed<Vec<messages::Witness>>, Error> {
        let permit = self.requests.authorize::<ChangeCluster>(invocation).await?;
        self.log()?;
        let done =
            self.requests.commit(invocation, permit, SetWitnesses(self.checked(new)?)).await?;
        let shown = self.shown_witnesses(&Reports::new())?;
        Ok(done.map(|()| shown))
    }

    fn checked(&self, new: &[WitnessConfig]) -> Result<Vec<Witness>, Error> {
        if new.len() > WITNESSES_MAX {
            return Err(Error::Invalid(
                format!("a cluster must have at most {WITNESSES_MAX} witnesses").into(),
            ));
        }
        let mut all = Vec::<Witness>::new();
        for (at, WitnessConfig { name, url, vkey }) in new.iter().enumerate() {
            let invalid = |field: &str, why: &str| {
                Error::invalid_field(
                    &format!("witnesses.{field}"),
                    format!("`witnesses[{at}].{field}` {why}"),
                )
            };
            // Normalize the verifier key to the cosigner form, which is the only form that version
            // 0.2 nodes can parse.
            let (vkey, url) = (cosigner_vkey(vkey.trim()), url.clone());
            let key = Verifier::parse_witness(&vkey).ok_or_else(|| {
                invalid("vkey", "must be `name+id+key` of a cosigner, of type 0x01, 0x04 or 0x06")
            })?;
            if key.name() == self.log()?.0.origin() {
                return Err(invalid("vkey", "must be the key of a cosigner, not that of this log"));
            }
            let name = name.as_deref().unwrap_or(key.name()).to_owned();
            if !merkle_log::is_name(&name) {
                return Err(invalid(
                    "name",
                    "must be 1 to 255 visible ASCII characters without `+`",
                ));
            }
            if url.len() > SINK_TEXT_MAX {
                return Err(invalid("url", &format!("must have at most {SINK_TEXT_MAX} bytes")));
            }
            Url::parse(&url, None, &self.options.hosts)
                .map_err(|why| invalid("url", &why.to_string()))?;
            if all.iter().any(|other| other.name == name || other.vkey == vkey) {
                return Err(invalid(
                    "name",
                    "and `vkey` must differ from those of any other witness",
                ));
            }
            all.push(Witness { name, url, vkey });
        }
        Ok(all)
    }

    pub(crate) fn shown_witnesses(
        &self,
        reports: &Reports,
    ) -> Result<Vec<messages::Witness>, Error> {
        let all = self.read(|view| view::witnesses(view))?.into_iter();
        let shown = all.map(|(Witness { name, url, vkey }, last)| messages::Witness {
            failure: Outside::Witness(name.clone()).failure(reports),
            name,
            url,
            vkey,
            size: last.size,
            at: (last.size > 0).then_some(values::Time(last.at.0)),
        });
        Ok(shown.collect())
    }
}
