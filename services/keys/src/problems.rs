//! Puts the findings of keys and versions into words.

use model::{KEY_EXPIRY_NOTICE, Key, KeyPosture, KeyVersion, RAW_GCM_MESSAGES_MAX};
use model_types::{KeyFinding, State, Time, Version};
use values::{KeyProblem, Severity};

/// Returns the problems of a key, serious ones first.
pub(crate) fn of_key(key: &Key, posture: &KeyPosture, now: Time) -> Vec<KeyProblem> {
    let problem = |finding| KeyProblem::new(finding, describe(finding, key, posture)?);
    sorted(posture.findings(now).filter_map(problem))
}

fn describe(finding: KeyFinding, key: &Key, posture: &KeyPosture) -> Option<String> {
    let terms = posture.terms();
    let versions = posture.versions();
    let primary = key.primary;
    let is_of_ca = key.purpose == model_types::Purpose::CertificateAuthority;
    let rotate = if is_of_ca { "Roll the CA over" } else { "Rotate the key" };
    Some(match finding {
        // `of_signing_faults` describes `CannotSign`, because it knows the causes.
        KeyFinding::NoRotation | KeyFinding::Exportable | KeyFinding::CannotSign => return None,
        KeyFinding::RotationOverdue => {
            format!("The key's rotation was due at {}.", time(posture.next_rotation))
        }
        KeyFinding::Unused => "The key has not been used for 90 days.".into(),
        KeyFinding::Compromised if terms.is_compromised => {
            "The key is marked as compromised. It never protects new data again.".into()
        }
        KeyFinding::Compromised => format!(
            "The primary version {primary} is marked as compromised. {rotate} to protect new data."
        ),
        KeyFinding::Exposed => format!(
            "A lost HSM can unwrap a version that is still trusted. {rotate} \
             and mark that version as compromised, or accept the exposure."
        ),
        KeyFinding::PrimaryUnusable => {
            let cause = versions.primary_state.map_or_else(
                || "it is below the oldest version that may do so".to_owned(),
                |state| format!("its state is {}", state.as_str().replace('_', " ")),
            );
            format!("The primary version {primary} cannot protect new data, because {cause}.")
        }
        KeyFinding::DestructionScheduled => join([
            terms.destroy_at.map(|at| destruction("The key", at)),
            versions
                .first_destruction
                .map(|(at, version)| destruction(&format!("Version {version}"), at)),
        ]),
        KeyFinding::LimitReached => {
            format!("The key has reached a limit, and cannot protect new data. {}", limits(posture))
        }
        KeyFinding::LimitNear => format!("The key is close to a limit. {}", limits(posture)),
        KeyFinding::Expiring => {
            let effect = if key.deletion_protection {
                "is then disabled"
            } else {
                "then stops working and is destroyed"
            };
            join([
                terms
                    .expires_at
                    .map(|at| format!("The key expires at {}, and {effect}.", time(at))),
                versions.first_expiry.map(|(at, version)| material_expiry(version, at)),
            ])
        }
        KeyFinding::Deactivating => format!(
            "The key is deactivated at {}. It then never protects new data again.",
            time(terms.deactivate_at?)
        ),
        KeyFinding::CompromisedVersion => format!(
            "Version {} is marked as compromised. Move its data to the primary version before you destroy it.",
            versions.compromised?
        ),
        KeyFinding::NeedsRotation => format!(
            "The key was not rotated after a restore, a recovery or a lost \
             HSM. {rotate}, or accept the exposure."
        ),
        KeyFinding::AwaitingBackup => awaiting_backup(versions.awaiting_backup?),
        KeyFinding::Frozen => format!(
            "The namespace {} is frozen. The key cannot be used until it is thawed.",
            key.namespace
        ),
    })
}

fn limits(posture: &KeyPosture) -> String {
    let limits = posture.terms().limits;
    let versions = posture.versions();
    let left = |left: Option<u64>, limit: Option<u64>, unit: &str| {
        Some(format!("It has {} of {} {unit} left.", left?, limit?))
    };
    let messages_left = versions.gcm_messages.map(|used| RAW_GCM_MESSAGES_MAX.saturating_sub(used));
    join([
        left(versions.limits_left.uses, limits.uses, "uses"),
        left(versions.limits_left.bytes, limits.bytes, "bytes"),
        left(messages_left, Some(RAW_GCM_MESSAGES_MAX), "messages in GCM"),
    ])
}

/// Returns the problems of one version of `key`, serious ones first.
pub(crate) fn of_version(
    key: &Key,
    stored: &KeyVersion,
    exposed_at: Option<Time>,
    now: Time,
) -> Vec<KeyProblem> {
    if stored.state.kind() == State::Destroyed {
        return Vec::new();
    }
    let version = stored.version;
    let subject = format!("Version {version}");
    let is_compromised = stored.phase.compromise().is_some();
    let exposed_at = exposed_at.filter(|_| !is_compromised);
    let expiry = stored.material_expires_at().filter(|at| *at <= now.plus(KEY_EXPIRY_NOTICE));
    let found = [
        (
            KeyFinding::Compromised,
            is_compromised.then(|| format!("{subject} is marked as compromised.")),
        ),
        (
            KeyFinding::Exposed,
            exposed_at
                .map(|at| format!("A lost HSM can unwrap version {version} since {}.", time(at))),
        ),
        (
            KeyFinding::DestructionScheduled,
            stored.state.destroy_at().map(|at| destruction(&subject, at)),
        ),
        (KeyFinding::Expiring, expiry.map(|at| material_expiry(version, at))),
        (KeyFinding::AwaitingBackup, stored.awaits_backup.map(|_| awaiting_backup(version))),
    ];
    let minimums = [
        ("below_decrypt_from", key.decrypt_from(), "decrypt or verify"),
        ("below_protect_from", key.protect_from(), "encrypt or sign"),
    ];
    let below = minimums.into_iter().find(|(_, oldest, _)| version < *oldest);
    let below = below.map(|(finding, oldest, operations)| KeyProblem {
        finding: finding.into(),
        severity: Severity::Warning,
        message: format!("{subject} cannot {operations}, because the oldest that may is {oldest}."),
    });
    let found =
        found.into_iter().filter_map(|(finding, message)| KeyProblem::new(finding, message?));
    sorted(found.chain(below))
}

/// Returns one serious problem for all linked versions that cannot sign, with their causes.
pub(crate) fn of_signing_faults(faults: &[(Version, String)]) -> Option<KeyProblem> {
    let sentence = |(version, cause): &(Version, String)| {
        Some(format!("Version {version} cannot sign: {cause}."))
    };
    KeyProblem::new(KeyFinding::CannotSign, join(faults.iter().map(sentence)))
        .filter(|_| !faults.is_empty())
}

/// Returns one problem for each kind of finding, from the number of keys that have it.
pub fn summarize_problems(counts: &[(KeyFinding, u64)]) -> Vec<KeyProblem> {
    let problem = |&(finding, count): &(KeyFinding, u64)| {
        let text = match finding {
            KeyFinding::NoRotation | KeyFinding::Exportable => return None,
            KeyFinding::RotationOverdue => {
                "overdue for rotation. The leader's log says why a scheduled rotation fails"
            }
            KeyFinding::Unused => "unused for 90 days. Disable any key that is no longer needed",
            KeyFinding::Compromised => {
                "marked as compromised, as a whole or in the primary version. Protect the data with \
                 other material before you destroy it"
            }
            KeyFinding::Exposed => "exposed to a lost HSM",
            KeyFinding::PrimaryUnusable => "with a primary version that cannot protect new data",
            KeyFinding::DestructionScheduled => {
                "scheduled for destruction, as a whole or in part. Cancel the destruction of any that is still needed"
            }
            KeyFinding::LimitReached => "unable to protect new data, because of a usage limit",
            KeyFinding::LimitNear => "close to a usage limit",
            KeyFinding::Expiring => "expiring within 30 days, as a whole or in part",
            KeyFinding::Deactivating => "due for deactivation within 30 days",
            KeyFinding::CompromisedVersion => {
                "with a compromised version that is not the primary one"
            }
            KeyFinding::NeedsRotation => "not rotated after a restore, a recovery or a lost HSM",
            KeyFinding::AwaitingBackup => "with new material that waits for a backup",
            KeyFinding::Frozen => "in a frozen namespace",
            KeyFinding::CannotSign => "with a linked version that cannot sign",
        };
        KeyProblem::new(
            finding,
            format!("{count} key{} {text}.", if count == 1 { "" } else { "s" }),
        )
    };
    sorted(counts.iter().filter_map(problem))
}

fn destruction(subject: &str, at: Time) -> String {
    format!("{subject} will be destroyed at {}.", time(at))
}

fn material_expiry(version: Version, at: Time) -> String {
    format!("The imported material of version {version} expires at {}.", time(at))
}

fn awaiting_backup(version: Version) -> String {
    format!("Version {version} cannot be used until it is backed up.")
}

fn join(sentences: impl IntoIterator<Item = Option<String>>) -> String {
    sentences.into_iter().flatten().collect::<Vec<_>>().join(" ")
}

fn sorted(problems: impl Iterator<Item = KeyProblem>) -> Vec<KeyProblem> {
    let mut problems: Vec<_> = problems.collect();
    problems.sort_by_key(|problem| problem.severity);
    problems
}

fn time(at: Time) -> String {
    values::Time(at.0).to_minute()
}
