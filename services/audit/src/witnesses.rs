//! Lists and configures the witnesses that cosign the audit log.

pub(crate) mod cosigning;

use crypto::note::{Verifier, cosigner_vkey};
use model::{SetWitnesses, Witness, view};
use model_types::limits::{SINK_TEXT_MAX, WITNESSES_MAX};
use outbound::Url;
use pipeline::{ChangeCluster, ChangeResponse, Error, ReadResponse, ReadSinks, RequestContext};

use crate::peer_protocol::{DeliveryTarget, MemberReports};
use crate::service::{AuditService, lock};
use crate::urls::unredacted;
use values::audit::{self, WitnessConfig};

impl AuditService {
    pub async fn list_witnesses(
        &self,
        request: &mut RequestContext,
    ) -> Result<ReadResponse<Vec<audit::Witness>>, Error> {
        let ReadResponse { index, .. } =
            self.requests.read::<ReadSinks, _>(request, |_| Ok(())).await?;
        self.log()?;
        let reports = lock(&self.shared.reports).clone();
        Ok(ReadResponse { value: self.render_witnesses(&reports)?, index })
    }

    /// Replaces the list of witnesses.
    pub async fn set_witnesses(
        &self,
        request: &mut RequestContext,
        new: &[WitnessConfig],
    ) -> Result<ChangeResponse<Vec<audit::Witness>>, Error> {
        let permit = self.requests.authorize::<ChangeCluster>(request).await?;
        self.log()?;
        let stored = self.read(|view| view::witnesses(view))?.into_iter();
        let stored: Vec<_> = stored.map(|(witness, _)| witness).collect();
        let mut all = self.validate_witnesses(new, &stored)?;
        for witness in all.iter_mut().filter(|new| stored.iter().all(|old| old.url != new.url)) {
            witness.url = self.encrypt_url(&witness.url).await?;
        }
        let result = self.requests.commit(request, permit, SetWitnesses(all)).await?;
        let rendered = self.render_witnesses(&MemberReports::new())?;
        Ok(result.map(|()| rendered))
    }

    fn validate_witnesses(
        &self,
        new: &[WitnessConfig],
        stored: &[Witness],
    ) -> Result<Vec<Witness>, Error> {
        if new.len() > WITNESSES_MAX {
            return Err(Error::Invalid(
                format!("a cluster must have at most {WITNESSES_MAX} witnesses").into(),
            ));
        }
        let mut all = Vec::<Witness>::new();
        for (at, WitnessConfig { name, url, vkey }) in new.iter().enumerate() {
            let invalid = |field: &str, reason: &str| {
                Error::invalid_field(
                    &format!("witnesses.{field}"),
                    format!("`witnesses[{at}].{field}` {reason}"),
                )
            };
            // A key in the C2SP signed-note format starts with a type byte, and witnesses publish
            // theirs as either "Ed25519" or "cosignature". Always store the second form.
            let vkey = cosigner_vkey(vkey.trim());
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
            Url::parse(url, None, &self.options.hosts)
                .map_err(|reason| invalid("url", &reason.to_string()))?;
            let old = stored.iter().find(|old| old.vkey == vkey).map(|old| old.url.clone());
            let url = unredacted(url.clone(), old).map_err(|reason| invalid("url", reason))?;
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

    pub(crate) fn render_witnesses(
        &self,
        reports: &MemberReports,
    ) -> Result<Vec<audit::Witness>, Error> {
        let all = self.read(|view| view::witnesses(view))?.into_iter();
        let rendered = all.map(|(Witness { name, url, vkey }, last)| audit::Witness {
            failure: DeliveryTarget::Witness(name.clone()).failure(reports, &self.local),
            name,
            url: audit::redact_url(&url),
            vkey,
            size: last.size,
            at: (last.size > 0).then_some(values::Time(last.at.0)),
        });
        Ok(rendered.collect())
    }
}
