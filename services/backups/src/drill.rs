//! Records the result of a restore drill, which an operator ran away from the cluster.

use backup_store::Drills;
use backup_store::messages::BackupView;
use model::{RecordDrill, RecordTargetDrill, view};
use model_types::limits::{BACKUP_RECIPIENTS_MAX, DRILL_FAILURE_MAX, DRILL_TARGET_TEXT_MAX};
use model_types::text::is_plain_line;
use model_types::{ClusterId, KitId, Lineage};
use pipeline::{ChangeCluster, ChangeResponse, Error, RequestContext};
use values::report::ReportCluster;
use values::{BackupTarget, Drill, DrillResult};

use crate::stream::BackupService;

impl BackupService {
    /// Writes a drill's result, also a failed one, to the state and the audit log.
    pub async fn record_drill(
        &self,
        context: &mut RequestContext,
        reported: &DrillResult,
    ) -> Result<ChangeResponse<Drill>, Error> {
        let requests = &self.handles.requests;
        let permit = requests.authorize::<ChangeCluster>(context).await?;
        let lineage = self.handles.local.lineage();
        let result = parse(reported, lineage)?;
        // The drill may have read the host's disk instead of the folder that belongs at that path.
        let is_confirmed = self.state()?.chain.is_none_or(|chain| chain.is_confirmed);
        let tested = reported.target.clone().filter(|_| is_confirmed);
        let done = match tested.as_ref().map(parse_target).transpose()? {
            Some(target) => {
                requests.commit(context, permit, RecordTargetDrill { result, target }).await?
            }
            None => requests.commit(context, permit, result).await?,
        };
        Ok(done.map(|drill| render(drill, tested, lineage)))
    }

    /// Adds the drills in this node's state to a report. The caller must be authorized already.
    pub fn report_drills(
        &self,
        report: &mut ReportCluster,
        backups: Option<&BackupView>,
    ) -> Result<(), Error> {
        let local = &self.handles.local;
        let drills = local.read(|view| Drills::read(view, backups, local.now()))?;
        let recorded = drills.last.iter().chain(drills.last_of_target.iter().map(|of| &of.drill));
        let mut kits = Vec::new();
        for id in recorded.filter_map(|drill| drill.result.kit) {
            kits.extend(local.read(|view| view::kit(view, id))?.map(|_| id));
        }
        report.drill_needed = drills.check(&kits).err().map(|gap| gap.to_string());
        let tested = drills.last_of_target.filter(|of| Some(&of.drill) == drills.last.as_ref());
        let target = tested.map(|tested| render_target(tested.target));
        report.last_drill = drills.last.map(|drill| render(drill, target, local.lineage()));
        Ok(())
    }
}

/// Converts a target to its form in the API.
pub fn render_target(target: model::BackupTarget) -> BackupTarget {
    let model::BackupTarget { destination, endpoint, recipients } = target;
    BackupTarget { destination, endpoint, recipients: recipients.into_iter().collect() }
}

fn parse_target(target: &BackupTarget) -> Result<model::BackupTarget, Error> {
    let BackupTarget { destination, endpoint, recipients } = target;
    let mut texts = recipients.iter().chain(endpoint).chain([destination]);
    let is_valid = |text: &String| text.len() <= DRILL_TARGET_TEXT_MAX && is_plain_line(text);
    if recipients.len() > BACKUP_RECIPIENTS_MAX || !texts.all(is_valid) {
        let message = format!(
            "`target` must have at most {BACKUP_RECIPIENTS_MAX} recipients, and each text must be one \
             line of at most {DRILL_TARGET_TEXT_MAX} bytes: copy it from the cluster's status"
        );
        return Err(Error::invalid_field("target", message));
    }
    Ok(model::BackupTarget {
        destination: destination.clone(),
        endpoint: endpoint.clone(),
        recipients: recipients.iter().cloned().collect(),
    })
}

fn parse(result: &DrillResult, lineage: Lineage) -> Result<RecordDrill, Error> {
    let not_hex = |field: &str, digits: u8| {
        Error::invalid_field(field, format!("`{field}` must be {digits} hexadecimal digits"))
    };
    let given = Lineage::parse(&result.lineage_id).ok_or_else(|| not_hex("lineage_id", 32))?;
    let cluster = ClusterId::parse(&result.cluster_id).ok_or_else(|| not_hex("cluster_id", 32))?;
    let kit = result.kit.as_deref().map(|kit| KitId::parse(kit).ok_or_else(|| not_hex("kit", 32)));
    let kit = kit.transpose()?;
    let mut state_digest = [0; 32];
    hex::decode_to_slice(&result.state_digest, &mut state_digest)
        .map_err(|_| not_hex("state_digest", 64))?;
    let failure = result.failure.clone();
    let is_valid =
        |text: &str| (1..=DRILL_FAILURE_MAX).contains(&text.len()) && is_plain_line(text);
    if !failure.as_deref().is_none_or(is_valid) {
        let message = format!("`failure` must be one line of 1 to {DRILL_FAILURE_MAX} bytes");
        return Err(Error::invalid_field("failure", message));
    }
    if given != lineage {
        let message = format!(
            "the backup has the lineage {given}, and this cluster has {lineage}: record the drill \
             in the cluster that made the backup"
        );
        return Err(Error::WrongState(message.into()));
    }
    let DrillResult { index, keys, versions, failed_versions, .. } = *result;
    Ok(RecordDrill { cluster, index, state_digest, kit, keys, versions, failed_versions, failure })
}

fn render(drill: model::Drill, target: Option<BackupTarget>, lineage: Lineage) -> Drill {
    let model::Drill { at, result } = drill;
    Drill {
        recorded_at: values::Time(at.0),
        passed: result.has_passed(),
        result: DrillResult {
            lineage_id: lineage.to_string(),
            cluster_id: result.cluster.to_string(),
            index: result.index,
            state_digest: hex::encode(result.state_digest),
            kit: result.kit.map(|kit| kit.to_string()),
            keys: result.keys,
            versions: result.versions,
            failed_versions: result.failed_versions,
            failure: result.failure,
            target,
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_result_is_stored_unchanged_or_rejected_by_field() {
        let lineage = Lineage([1; 16]);
        let valid = || DrillResult {
            lineage_id: lineage.to_string(),
            cluster_id: "02".repeat(16),
            index: 7,
            state_digest: "03".repeat(32),
            kit: Some("04".repeat(16)),
            keys: 2,
            versions: 3,
            failed_versions: 1,
            failure: None,
            target: None,
        };
        let result = parse(&valid(), lineage).unwrap();
        let drill = render(model::Drill { at: model_types::Time(1), result }, None, lineage);
        assert_eq!((drill.passed, drill.result), (false, valid()));
        for (result, expected) in [
            (DrillResult { lineage_id: "05".repeat(16), ..valid() }, "has the lineage"),
            (DrillResult { cluster_id: "x".into(), ..valid() }, "`cluster_id`"),
            (DrillResult { state_digest: "03".into(), ..valid() }, "`state_digest`"),
            (DrillResult { kit: Some("offsite".into()), ..valid() }, "`kit`"),
            (DrillResult { failure: Some("é".repeat(129)), ..valid() }, "`failure`"),
            (DrillResult { failure: Some("a\nb".into()), ..valid() }, "`failure`"),
        ] {
            let error = parse(&result, lineage).unwrap_err().to_string();
            assert!(error.contains(expected), "{error}");
        }
        assert!(parse_target(&BackupTarget::default()).is_ok());
        let recipients = vec!["a".repeat(DRILL_TARGET_TEXT_MAX + 1)];
        assert!(parse_target(&BackupTarget { recipients, ..BackupTarget::default() }).is_err());
    }
}
