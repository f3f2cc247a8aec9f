//! Requests that manage the cluster's KEK, CA, operators, recovery kits and settings.

use cluster_service::{
    ClusterCaView, ClusterSettings, ClusterSettingsPatch, KitView, OperatorsView, TombstonePage,
};
use model::KekEpoch;
use model_types::{KitId, Span};
use pipeline::{ChangeResponse, Page, ReadResponse, RequestTarget};
use trust::KitStatement;

use super::declare::requests;

requests! {
    |request, services, context|

    /// Records the result of a restore drill.
    RecordDrill { result: values::DrillResult } -> ChangeResponse<values::Drill>,
        on RequestTarget::Cluster, services.backups.record_drill(context, &request.result);

    /// Makes a full backup due, and returns the log index that it must reach.
    RequestBackup { new_folder: bool } -> ChangeResponse<u64>,
        on RequestTarget::Cluster, services.backups.request_backup(context, request.new_folder);

    /// Asks every member to purge its copies of destroyed keys now.
    PurgeCopies {} -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.cluster.purges.request(context);

    /// Starts a rotation of the key-encryption key (KEK).
    RotateKek {} -> ChangeResponse<KekEpoch>,
        on RequestTarget::Cluster, services.cluster.kek.rotate(context);

    /// Reads the cluster's CA certificates.
    ShowClusterCa {} -> ReadResponse<ClusterCaView>,
        on RequestTarget::Cluster, services.cluster.cluster_ca.show(context);

    /// Starts a rotation of the cluster's CA.
    RotateClusterCa { after: Span } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.cluster.cluster_ca.rotate(context, request.after);

    /// Drops the previous CA after a rotation.
    DropFormerClusterCa {} -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.cluster.cluster_ca.drop_former(context);

    /// Reads the public keys of the cluster's operators.
    ShowOperators {} -> ReadResponse<OperatorsView>,
        on RequestTarget::Cluster, services.cluster.operators.show(context);

    /// Replaces the operators' public keys. `statement` describes the new keys and must be signed by
    /// the operators.
    RotateOperators {
        statement: Vec<u8>,
        /// The operators' signatures over `statement`, 64 bytes each, concatenated.
        signatures: Vec<u8>,
    } -> ChangeResponse<()>,
        on RequestTarget::Cluster,
        services.cluster.operators.rotate(context, request.statement.clone(), &request.signatures);

    /// Gives operators the names that enough of them have signed.
    NameOperators { consent: pipeline::OperatorConsent } -> ChangeResponse<()>,
        on RequestTarget::Cluster, services.cluster.operators.name(context, &request.consent);

    /// Lists the recovery kits: the offline key pairs to which KEKs are wrapped for disaster recovery.
    ListRecoveryKits {} -> ReadResponse<Vec<KitView>>,
        on RequestTarget::Cluster, services.cluster.kits.list(context);

    /// Registers a recovery kit, an offline key pair to which KEKs are wrapped for disaster recovery.
    /// `statement` describes the kit and must be signed by the operators.
    PinRecoveryKit {
        statement: Vec<u8>,
        /// The operators' signatures over `statement`, 64 bytes each, concatenated.
        signatures: Vec<u8>,
    } -> ChangeResponse<KitStatement>,
        on RequestTarget::Cluster,
        services.cluster.kits.pin(context, request.statement.clone(), &request.signatures);

    /// Unregisters a recovery kit, so that new KEKs are no longer wrapped to it.
    DropRecoveryKit { id: KitId } -> ChangeResponse<KitStatement>,
        on RequestTarget::Cluster, services.cluster.kits.unpin(context, request.id);

    /// Takes a Raft snapshot on the leader.
    MakeSnapshot {} -> ReadResponse<u64>,
        on RequestTarget::Cluster, services.cluster.state.snapshot(context);

    /// Lists the disabled and destroyed keys that restoring a backup must not bring back.
    ListTombstones { page: Page } -> ReadResponse<TombstonePage>,
        on RequestTarget::Cluster, services.cluster.state.tombstones(context, request.page.clone());

    /// Reads the cluster settings.
    ShowSettings {} -> ReadResponse<ClusterSettings>,
        on RequestTarget::Cluster, services.cluster.settings.show(context);

    /// Updates the cluster settings.
    UpdateSettings { patch: ClusterSettingsPatch } -> ChangeResponse<ClusterSettings>,
        on RequestTarget::Cluster, services.cluster.settings.patch(context, request.patch.clone());
}
