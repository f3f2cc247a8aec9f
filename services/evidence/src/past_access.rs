//! Answers who could use a key in a past period, and whether they did (ADR 54).

mod evaluate;
mod principals;
mod resource;
mod rows;
mod rules;
mod timeline;
mod usage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use model::{HistoryStart, Interval, Key, Moment, PastRecords, StateReadError, view};
use model_types::{AccessSource, Namespace, Purpose, Right, RightGroup, Scope};
use pipeline::{EntityKind, Error, ReadAccess, RequestContext};
use values::Time;
use values::access::{AccessPeriod, PastAccess, WhoCould};
use values::report::{ReportAccessPeriod, ReportPastAccess, ReportPeriod};

use self::resource::PastResource;
use self::rows::{Progress, Row};
use self::rules::PastRules;
use self::usage::UsageScan;
use crate::service::EvidenceService;

/// Keeps the response within the size that the clients accept.
const PERIODS_MAX: usize = 200_000;
/// How long one request searches the audit log for uses. A report has no such limit.
const SEARCH_TIME_MAX: Duration = Duration::from_secs(2);
/// The most names that are looked up at once, because an open view holds memory.
const NAMES_PER_READ: usize = 500;

/// The access history, and the part of the requested period that it covers.
struct History {
    records: PastRecords,
    start: HistoryStart,
    /// Since when the history has profiles and ACME bindings. If it has none yet, this is now.
    ca_start: model_types::Time,
    period: Interval,
}

impl EvidenceService {
    /// Lists who could perform an action on the request's key. Call this only after the node has
    /// caught up with the leader.
    pub async fn who_could(
        &self,
        request: RequestContext,
        question: &WhoCould,
    ) -> Result<PastAccess, Error> {
        let WhoCould { action, from, to, .. } = question;
        let action = action.clone();
        let period = ReportPeriod { from: *from, to: *to };
        self.check_period(period)?;
        let lock = Arc::clone(&self.past_access_lock).lock_owned().await;
        let service = self.clone();
        let answer = tokio::task::spawn_blocking(move || {
            let _lock = lock;
            service.answer(request, &action, period)
        });
        answer.await.map_err(|error| Error::Internal(error.to_string()))?
    }

    fn answer(
        &self,
        mut request: RequestContext,
        action: &str,
        period: ReportPeriod,
    ) -> Result<PastAccess, Error> {
        self.requests.authorize_locally::<ReadAccess>(&request)?.spend();
        let namespace = Scope::Namespace(request.namespace.clone());
        let name = request.attributes.key().cloned().ok_or(Error::Forbidden)?;
        let (key, may_read_log) =
            self.requests.read_authenticated_locally(&mut request, |authz| {
                Ok((authz.key(&name)?, authz.is_allowed(Right::ReadAudit, &namespace)?))
            })?;
        let key =
            key.ok_or_else(|| Error::not_found(EntityKind::Key, format!("the key {name}")))?;
        let rights = rights_in_question(action, &key)?;
        let history = self.load_history(Some(&key), period)?.ok_or_else(|| {
            Error::WrongState(
                "the access history has not started: the cluster must finish its upgrade".into(),
            )
        })?;
        let mut rows = history.rows_of_key(&key, &rights)?;
        if rows.len() > PERIODS_MAX {
            let message = format!(
                "the answer has {} periods, but the limit is {PERIODS_MAX}: ask for a shorter time",
                rows.len()
            );
            return Err(Error::invalid_field("from", message));
        }
        let complete_from = history.complete_from(&key, &rights);
        let mut warnings = history.warnings(&key, period, complete_from)?;
        let attributes = self.read(|view| view::key_attributes(view, key.id))?.attributes;
        warnings.extend(model::Attribute::derivation_bases(&attributes).map(|base| format!(
            "This key was derived from the key `id:{base}`. Those who could export that key, or derive from it, could get this one too."
        )));
        if may_read_log {
            let started = Instant::now();
            let known_after = self.mark_uses(&history, &mut rows, Some(&key), &rights, &|_| {
                started.elapsed() < SEARCH_TIME_MAX
            })?;
            warnings.extend(known_after.map(|at| format!(
                "Uses before {at} were not checked, because their audit records are no longer on this node or are too many. If they are too many, ask again for a period that ends at that time."
            )));
        } else {
            warnings.push("Uses were not checked, because you may not read the audit log.".into());
        }
        let with_actions = |row: Row| {
            let actions = row.rights.iter().filter(|_| rights.len() > 1).map(Right::to_string);
            AccessPeriod { actions: actions.collect(), ..row.period }
        };
        let mut periods: Vec<_> = rows.into_iter().map(with_actions).collect();
        add_names(&mut periods.iter_mut().collect::<Vec<_>>(), &mut |ids| {
            let found = self
                .requests
                .read_authenticated_locally(&mut request, |authz| authz.named_credentials(ids))?;
            Ok(found.into_iter().map(|(id, credential)| (id, credential.name)).collect())
        })?;
        periods.sort_by(|one, other| order(one).cmp(&order(other)));
        Ok(PastAccess { complete_from, periods, warnings })
    }

    /// Lists who could use or export any key, for a report.
    pub(crate) fn past_access_of_all_keys(
        &self,
        period: ReportPeriod,
        progress: Progress<'_>,
    ) -> Result<Option<ReportPastAccess>, Error> {
        let Some(history) = self.load_history(None, period)? else { return Ok(None) };
        let rights: Vec<_> = Right::on_keys()
            .filter(|right| right.is_in(&[RightGroup::UseKeys, RightGroup::ExportKeys]))
            .chain([Right::StoreCertificate])
            .collect();
        let (mut rows, complete_from) = history.rows_of_all_keys(&rights, progress)?;
        let size = self.log()?.1.tree.size();
        self.mark_uses(&history, &mut rows, None, &rights, &|left| {
            progress("records of use", size.saturating_sub(left), size).is_ok()
        })?;
        add_names(
            &mut rows.iter_mut().map(|row| &mut row.period).collect::<Vec<_>>(),
            &mut |ids| self.principal_names(ids),
        )?;
        let mut periods = Vec::new();
        for Row { namespace, key, rights, used_rights, period, .. } in rows {
            let names =
                key.map(|id| history.records.key_names(id)).transpose()?.unwrap_or_default();
            periods.push(ReportAccessPeriod {
                namespace: namespace.to_string(),
                key: names.last().map(|name| name.value.1.to_string()),
                actions: rights.iter().map(|right| right.as_str()).collect(),
                used_actions: used_rights.into_iter().map(Right::as_str).collect(),
                period,
            });
        }
        periods.sort_by(|one, other| {
            (&one.namespace, &one.key, order(&one.period)).cmp(&(
                &other.namespace,
                &other.key,
                order(&other.period),
            ))
        });
        Ok(Some(ReportPastAccess { complete_from, periods }))
    }

    fn load_history(
        &self,
        key: Option<&Key>,
        period: ReportPeriod,
    ) -> Result<Option<History>, Error> {
        let (index, head) = self.read(|view| Ok((view.index(), view::audit_head(view)?)))?;
        let now = head.map_or_default(|head| head.end.at).max(self.local.now());
        let records = PastRecords::load(&self.local.brief_reads(), index, key)?;
        // Read the start last, in case the history was pruned while it was copied.
        let Some(start) = self.read(|view| view::history_start(view))? else { return Ok(None) };
        let ca_start = self.read(|view| view::ca_history_start(view))?.unwrap_or(now);
        let from = model_types::Time(period.from.map_or(0, |from| from.0)).max(start.kept_from);
        let to = period.to.map_or(now, |to| model_types::Time(to.0).min(now));
        Ok(Some(History {
            records,
            start,
            ca_start,
            period: Moment::start_of(from)..Moment::end_of(to),
        }))
    }

    /// Sets `used` in the rows. Returns a time if the audit records before it were needed but not read.
    fn mark_uses(
        &self,
        history: &History,
        rows: &mut Vec<Row>,
        key: Option<&Key>,
        rights: &[Right],
        may_continue: &dyn Fn(u64) -> bool,
    ) -> Result<Option<Time>, Error> {
        let Some(from) = rows.iter().map(|row| row.period.from).min() else { return Ok(None) };
        let (log, head) = self.log()?;
        let mut scan = UsageScan::new(rows, key, rights, from..=Time(history.period.end.time.0));
        let leaves = log.minimum..head.tree.size();
        let read_from = self.log_view.read_files(|files| {
            scan.read(files, self.log_view.newest_summary(), leaves, may_continue)
        })?;
        // A restore also loses the audit records that were written after the backup.
        let lost_until = Time(history.start.complete_from.0.saturating_sub(1));
        scan.finish(read_from.max(Some(lost_until)));
        Ok(read_from.filter(|at| *at > from))
    }
}

impl History {
    /// The time from which the history has every source that can give one of `rights` on `key`.
    fn complete_from(&self, key: &Key, rights: &[Right]) -> Time {
        let start_of = |source| match source {
            AccessSource::Profile | AccessSource::AcmeBinding
                if key.created_at <= self.ca_start =>
            {
                self.ca_start
            }
            AccessSource::Role
            | AccessSource::Policy
            | AccessSource::KeyPolicy
            | AccessSource::Grant
            | AccessSource::Ownership
            | AccessSource::Profile
            | AccessSource::AcmeBinding
            | AccessSource::CertifiedKey => self.start.complete_from,
        };
        let sources =
            rights.iter().flat_map(|right| AccessSource::giving(*right, Some(key.purpose)));
        Time(sources.map(start_of).fold(self.start.complete_from, Ord::max).0)
    }

    fn rows_of_key(&self, key: &Key, rights: &[Right]) -> Result<Vec<Row>, Error> {
        let Self { records, period, .. } = self;
        let resource = PastResource::load(records, &key.namespace, Some(key.id), period)?;
        let rules = [
            &PastRules::of_scope(records, &Scope::Cluster, period)?,
            &PastRules::of_scope(records, &Scope::Namespace(key.namespace.clone()), period)?,
            &PastRules::of_key(records, &resource, period)?,
        ];
        rows::collect(records, (&key.namespace, &resource), &rules, &rules, rights, &|_, _, _| {
            Ok(())
        })
    }

    /// Roles and wider policies are listed once for a namespace, instead of once for each of its keys.
    /// Also returns the time from which the rows are complete.
    fn rows_of_all_keys(
        &self,
        rights: &[Right],
        progress: Progress<'_>,
    ) -> Result<(Vec<Row>, Time), Error> {
        let Self { records, period, .. } = self;
        let cluster = PastRules::of_scope(records, &Scope::Cluster, period)?;
        let mut keys = records.key_ids()?;
        keys.remove(&Namespace::system());
        let total = keys.values().map(|ids| ids.len() as u64).sum();
        // `store_certificate` is a use only of a CA's key, which then signs an intermediate.
        let uses: Vec<_> =
            rights.iter().copied().filter(|right| *right != Right::StoreCertificate).collect();
        let mut done = 0;
        let mut all = Vec::new();
        let mut complete_from = Time(self.start.complete_from.0);
        for (namespace, ids) in &keys {
            let wider = [
                &cluster,
                &PastRules::of_scope(records, &Scope::Namespace(namespace.clone()), period)?,
            ];
            let mut namespace_rights = &uses[..];
            for batch in ids.chunks(1_000) {
                progress("rules of keys", done, total)?;
                done += batch.len() as u64;
                for id in batch {
                    let key = PastResource::load(records, namespace, Some(*id), period)?;
                    let Some(first) = key.first_key() else { continue };
                    complete_from = complete_from.max(self.complete_from(first, rights));
                    let key_rights = if key.is_ca() { rights } else { &uses };
                    if key.is_ca() {
                        namespace_rights = rights;
                    }
                    let own = PastRules::of_key(records, &key, period)?;
                    let rules = [wider[0], wider[1], &own];
                    let collect = |listed: &PastRules, rights: &[Right]| {
                        rows::collect(
                            records,
                            (namespace, &key),
                            &rules,
                            &[listed],
                            rights,
                            progress,
                        )
                    };
                    all.extend(collect(&own, key_rights)?);
                    // A role lets the owner of a KMIP object export it, but no other key.
                    if let Some(owner) = first.kmip_owner() {
                        all.extend(collect(
                            &PastRules::roles_of(owner, &wider),
                            &[Right::ExportKey],
                        )?);
                    }
                }
            }
            let any_key = PastResource::load(records, namespace, None, period)?;
            all.extend(rows::collect(
                records,
                (namespace, &any_key),
                &wider,
                &wider,
                namespace_rights,
                progress,
            )?);
        }
        Ok((all, complete_from))
    }

    fn warnings(
        &self,
        key: &Key,
        period: ReportPeriod,
        complete_from: Time,
    ) -> Result<Vec<String>, StateReadError> {
        let mut warnings = Vec::new();
        if period.from.max(Some(Time(key.created_at.0))) < Some(complete_from) {
            warnings.push(format!("The history is complete only from {complete_from}, so earlier access may be missing."));
        }
        let holders = self.records.keys_named(&key.namespace, &key.name)?.into_iter();
        let others = holders.filter(|other| {
            other.value.id != key.id
                && !timeline::intersection(&other.interval, &self.period).is_empty()
        });
        for name in others.map(|other| other.value.generated_name()).collect::<BTreeSet<_>>() {
            warnings
                .push(format!("Another key had this name in the period. Ask for it as `{name}`."));
        }
        Ok(warnings)
    }
}

/// Returns the permissions on `key` that `action` refers to.
fn rights_in_question(action: &str, key: &Key) -> Result<Vec<Right>, Error> {
    let asked = Right::for_question(action, Some(key.purpose)).unwrap_or_default();
    let rights: Vec<_> = Right::on_keys().filter(|right| asked.contains(right)).collect();
    let needs_ca = action.split(',').map(str::trim).any(|name| {
        name.parse::<Right>().is_err()
            && name.parse::<model_types::Action>().is_ok_and(|action| action.right().is_none())
    });
    if rights.is_empty() || (needs_ca && key.purpose != Purpose::CertificateAuthority) {
        let message = "`action` must have actions on this key or groups of them, such as `decrypt` \
                       or `any_decrypt`";
        return Err(Error::invalid_field("action", message));
    }
    Ok(rights)
}

fn order(period: &AccessPeriod) -> impl Ord {
    (period.name.as_ref().unwrap_or(&period.principal), period)
}

/// Returns the names of some token and machine ids.
type NameLookup<'a> = &'a mut dyn FnMut(&[String]) -> Result<BTreeMap<String, String>, Error>;

fn add_names(periods: &mut [&mut AccessPeriod], look_up: NameLookup<'_>) -> Result<(), Error> {
    let ids = periods.iter().flat_map(|period| period.given_by.iter().chain([&period.principal]));
    let has_name = |id: &&String| {
        (id.starts_with("token:") || id.starts_with("machine:")) && !id.ends_with('*')
    };
    let ids: Vec<_> = ids.filter(has_name).collect::<BTreeSet<_>>().into_iter().cloned().collect();
    let mut names = BTreeMap::new();
    for batch in ids.chunks(NAMES_PER_READ) {
        names.extend(look_up(batch)?);
    }
    for period in periods {
        period.name = names.get(&period.principal).cloned();
        period.given_by_name = period.given_by.as_ref().and_then(|id| names.get(id)).cloned();
    }
    Ok(())
}
