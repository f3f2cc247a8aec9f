//! Lists the tools and privileges that tests need, and thereby the tier of each test.
//!
//! Tests never skip themselves. If a test is left out of this list by mistake, it fails on a
//! machine that lacks what it needs.

use std::collections::BTreeSet;
use std::ffi::OsString;

use crate::build::build_pkcs11_library;
use crate::engine::{self, Engine};
use crate::released::{self, V0_1, V0_2, V0_3};
use crate::shell::{Failure, Outcome, cargo, is_root, program, run};
use crate::{dist, kubernetes, openapi, porcupine, tools};

/// Environment variables that tell the tests where a program is.
pub(super) type Variables = Vec<(String, OsString)>;

/// Which runs of `cargo xtask test` include a test.
#[derive(Clone, Copy, Debug, Eq, Ord, PartialEq, PartialOrd)]
pub(super) enum Tier {
    /// Needs only Rust, a C compiler, Python 3 and the base system of a Linux distribution.
    Default,
    /// Needs another system package, or takes long. CI runs these with `--slow`.
    Slow,
    /// Needs root, containers, released binaries, large third-party clients or several minutes.
    Full,
}

impl Tier {
    /// Returns the highest tier among the requirements of a test.
    pub(super) fn of(test: &str) -> Self {
        let requirements = REQUIREMENTS.iter().filter(|requirement| requirement.applies_to(test));
        requirements.map(|requirement| requirement.tier).max().unwrap_or(Self::Default)
    }
}

pub(super) struct Requirement {
    tier: Tier,
    /// A test has this requirement if one of these strings occurs in its binary's name and its own
    /// name, joined by a space.
    tests: &'static [&'static str],
    /// Installs the required tool or checks for the required privilege, and returns environment
    /// variables for the tests. An error tells the user what is missing.
    provide: fn(&mut Option<Engine>) -> Outcome<Variables>,
}

impl Requirement {
    pub(super) fn applies_to(&self, test: &str) -> bool {
        self.tests.iter().any(|pattern| test.contains(pattern))
    }

    pub(super) fn install(&self, engine: &mut Option<Engine>) -> Outcome<Variables> {
        // The tests of the full tier may use these packages without declaring them.
        if self.tier == Tier::Full {
            tools::system_packages(&tools::TEST_PACKAGES)?;
        }
        (self.provide)(engine)
    }
}

/// Fails if a pattern matches none of the workspace's `tests`. A renamed test would otherwise move
/// to the default tier unnoticed.
pub(super) fn check_patterns(tests: &BTreeSet<String>) -> Outcome {
    let patterns = REQUIREMENTS.iter().flat_map(|requirement| requirement.tests);
    let unused: Vec<_> =
        patterns.filter(|pattern| !tests.iter().any(|test| test.contains(*pattern))).collect();
    if unused.is_empty() {
        return Ok(());
    }
    Err(Failure(format!("no test matches {unused:?}: update xtask/src/test/requirements.rs")))
}

pub(super) const REQUIREMENTS: &[Requirement] = &[
    // These tests need root to create loop devices, device files, or the Linux namespaces that
    // simulate hosts or hold a Kubernetes cluster.
    Requirement {
        tier: Tier::Full,
        tests: &[
            "e2e::audit::disks::",
            "e2e::deployment::helm::",
            "e2e::deployment::kubernetes::",
            "e2e::deployment::packaging::",
            "e2e::faults::scenarios::as_root::",
            "e2e::deployment::three_hosts::",
            "a_setgid_program_ignores_the_environment",
            "accepted_sockets_leave_the_low_descriptors_free",
            "device_is_written_but_not_replaced",
        ],
        provide: |_| {
            if is_root() { Ok(Vec::new()) } else { Err(Failure("it needs root".into())) }
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "e2e::faults::scenarios::long::",
            "no_decrypt_misses_its_deadline",
            "sites_measures",
        ],
        provide: |_| Ok(Vec::new()),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::deployment::three_hosts::"],
        provide: |_| Ok(variables([("STRONGROOM_PROMTOOL", tools::promtool()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["jaeger_receives_one_trace"],
        provide: |_| Ok(variables([("JAEGER_BIN", tools::jaeger()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::faults::porcupine::"],
        provide: |_| Ok(variables([("STRONGROOM_PORCUPINE", porcupine::build()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "e2e::deployment::helm::",
            "e2e::deployment::kubernetes::",
            "a_real_api_server_stores_secrets",
        ],
        provide: |_| Ok(variables([kubernetes::install()?])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["a_backup_is_restored_from_its_copy_in_s3"],
        provide: |_| {
            tools::system_packages(&[("jq", "jq")])?;
            Ok(variables([
                ("STRONGROOM_S3_PATH", tools::s3_programs()?),
                ("STRONGROOM_PYTHON", tools::python()?.into()),
            ]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["the_release_files_install"],
        provide: |_| {
            tools::system_packages(&[("jq", "jq"), ("systemd", "systemd-analyze")])?;
            Ok(variables([("STRONGROOM_DEBIAN_ROOT", engine::base()?)]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["the_release_files_install", "e2e::faults::scenarios::as_root::soak"],
        provide: |_| {
            Ok(variables([
                ("STRONGROOM_DIST", dist::dist()?),
                ("STRONGROOM_OPTIMIZED_BIN", dist::server()?),
            ]))
        },
    },
    // This test has no network, and `cargo vendor` needs the crates of all platforms. A build
    // downloads only those of this platform.
    Requirement {
        tier: Tier::Full,
        tests: &["cargo_install_from_git"],
        provide: |_| run(&mut cargo(&["fetch", "--locked"])).map(|()| Vec::new()),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::audit::sinks::balancer::"],
        provide: |_| {
            let gnutls =
                format!("/usr/lib/{}-linux-gnu/rsyslog/lmnsd_gtls.so", std::env::consts::ARCH);
            tools::system_packages(&[
                ("haproxy", "haproxy"),
                ("rsyslog", "rsyslogd"),
                ("rsyslog-gnutls", &gnutls),
            ])?;
            Ok(Vec::new())
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["keys_and_access_can_be_administered"],
        provide: |_| Ok(Vec::new()),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::deployment::containers::"],
        provide: |engine| Ok(variables(engine.insert(Engine::start()?).environment())),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "a_killed_cluster_opens_with_an_old_node",
            "a_killed_cluster_on_softhsm_opens_with_an_old_node",
            "a_cluster_of_0_1_is_upgraded_and_back",
            "the_released_chart_is_upgraded_under_load",
            "volumes_of_the_release_come_up",
            "nearly_full_volumes_keep_serving_after_an_upgrade",
        ],
        provide: |_| Ok(variables([released::build(V0_1)?])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "a_killed_cluster_of_0_2_opens_with_an_old_node",
            "a_cluster_of_0_2_is_upgraded_and_back",
            "a_mixed_cluster_agrees_on_an_eviction",
        ],
        provide: |_| Ok(variables([released::build(V0_2)?])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "a_killed_cluster_of_0_3_opens_with_an_old_node",
            "a_cluster_of_the_newest_release_is_upgraded_and_back",
            "the_lists_hold_all_that_was_released",
            "e2e::faults::scenarios::long::mixed_versions",
            "e2e::faults::scenarios::long::rolling_upgrade",
            "e2e::faults::scenarios::as_root::soak",
        ],
        provide: |_| Ok(variables([released::build(V0_3)?])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "latency_reports_its_figures_beside_vault",
            "issuing_reports_its_figures_beside_vault",
            "e2e::certificates::python_runs_real_programs",
            "e2e::vault::clients::full::",
            "e2e::aws::full::",
        ],
        provide: |_| Ok(variables([("VAULT_BIN", tools::vault()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::vault::clients::full::the_manuals_recipes"],
        provide: |_| Ok(variables([("STRONGROOM_CLIENTS_PATH", tools::kms_clients(&[])?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::aws::full::the_manuals_recipes"],
        provide: |_| {
            tools::system_packages(&[("maven", "mvn")])?;
            Ok(variables([(
                "STRONGROOM_AWS_CLIENTS_PATH",
                tools::kms_clients(&tools::AWS_CLIENTS)?,
            )]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::vault::clients::full::terraform"],
        provide: |_| Ok(variables(tools::terraform(tools::VAULT_PROVIDER)?)),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::aws::full::terraform"],
        provide: |_| Ok(variables(tools::terraform(tools::AWS_PROVIDER)?)),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::vault::clients::full::mariadb"],
        provide: |_| {
            // The package `mariadb-server` would also start a service.
            tools::system_packages(&[
                ("mariadb-server-core", "mariadbd"),
                ("mariadb-client-core", "mariadb"),
            ])?;
            let plugin = "usr/lib/mysql/plugin/hashicorp_key_management.so";
            Ok(variables([(
                "STRONGROOM_MARIADB_PLUGIN",
                tools::unpack("mariadb-plugin-hashicorp-key-management", plugin)?,
            )]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["kryoptic", "every_kind_of_slot_leads"],
        provide: |_| Ok(variables([("KRYOPTIC_MODULE", tools::kryoptic()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "generated_typescript_and_go_clients_work",
            "schemathesis_finds_the_document_true",
        ],
        provide: |_| Ok(variables(openapi::tools()?)),
    },
    // These need nothing else, but would make the default run too long. Add a test only if a smaller
    // one of the same feature stays in the default run.
    Requirement {
        tier: Tier::Slow,
        tests: &[
            "e2e::access::matrix::",
            "e2e::access::random_walks::random_walks_never_escalate_privileges",
            "e2e::access::revocation::",
            "e2e::approvals::execution::each_request_executes_once",
            "e2e::audit::copies::a_long_log_is_searched",
            "e2e::audit::erasure::clean_nodes_have_no_wrapped_copy",
            "e2e::audit::history::every_acknowledged_operation_has_one_record",
            "e2e::audit::log::a_node_fetches_the_leaves_that_it_lost",
            "e2e::audit::sinks::a_sink_gets_leaves_that_its_node_dropped",
            "e2e::audit::witnesses::a_witness_and_a_sink_resume",
            "e2e::aws::no_input_member_is_ignored",
            "e2e::faults::command_line::check_rejects_a_denied_decryption",
            "e2e::faults::scenarios::arbiter_leads",
            "e2e::faults::scenarios::crash_loop",
            "e2e::faults::scenarios::distant_nodes",
            "e2e::faults::scenarios::failing_disk",
            "e2e::faults::scenarios::leader_transfer",
            "e2e::faults::scenarios::lost_state",
            "e2e::faults::scenarios::partitions_with_followers_computing",
            "e2e::faults::scenarios::write_contention",
            "e2e::faults::scenarios::zone_loss",
            "e2e::faults::voter_down::",
            "e2e::guards::sequences::",
            "e2e::interfaces::openapi::a_generated_python_client",
            "e2e::keys::crosscheck::other_implementations_agree",
            "e2e::keys::kek_rotation::a_rotation_outlives_its_leader",
            "e2e::keys::kek_rotation::a_rotation_under_load",
            "e2e::keys::lifecycle::a_key_of_every_algorithm",
            "e2e::keys::lifecycle::every_operation_follows_the_key_state_table",
            "e2e::keys::usage::lists_are_filtered_and_ordered",
            "e2e::operations::bootstrap::scale_down::",
            "e2e::operations::join::nodes_join_under_load",
            "e2e::operations::released::a_stopped_cluster",
            "e2e::operations::replace::a_destroyed_hsm_is_replaced",
            "e2e::operations::restore::everything_is_lost_but_a_backup",
            "e2e::operations::restore::side_effects::audit_archives_older",
            "e2e::operations::sites::",
            "e2e::security::compromised_member::",
            "e2e::security::memory::keys_are_erased",
            "e2e::security::unauthenticated_clients::idle_connections",
            "raft-store tests::sweeps::crash::skipped_sync_is_detected",
            "_opens_after_a_year",
            "_reports_its_figures",
        ],
        provide: |_| Ok(Vec::new()),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &[
            "softhsm",
            // The simulated devices of `quirks.c` forward their calls to SoftHSM.
            "hsm::hsm faults::",
            "hsm::hsm pins::",
            "hsm::hsm profiles::",
            "hsm::hsm shared_token::",
            "hsm::hsm vendors::",
            "e2e::keys::hsm_faults::",
            "e2e::operations::recovery_kit::",
            "e2e::security::kek_extraction::",
            "a_follower_with_a_failed_hsm_forwards",
            "a_wrong_pin_on_all_nodes_is_presented_once_by_each",
            "an_attempt_that_outlives_its_link_is_not_released_twice",
            "what_only_the_leader_had_is_committed",
        ],
        provide: |_| packages(&[tools::SOFTHSM]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &[
            "crypto key::tests::openssl::",
            "crypto x509::tests::a_certificate_passes_strict_verification",
            "crypto x509::tests::chain_accepts_only_certificates",
            "crypto x509::tests::openssl_",
            "identity tests::openssl::",
            "e2e::keys::crosscheck::signing_manual::",
            "e2e::kmip::listener::",
        ],
        provide: |_| packages(&[tools::OPENSSL]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &[
            "cli key::import::tests::an_rsa_key_is_read",
            "cli key::import::tests::certificates_are_read",
            "cli key::import::tests::every_form_of_an_ec_key",
            "cli key::import::tests::other_key_formats",
            "cli key::import::tests::ssh_and_age_keys",
        ],
        provide: |_| packages(&[tools::OPENSSL, tools::SSH_KEYGEN, tools::AGE]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["a_drill_opens_no_socket"],
        provide: |_| packages(&[("strace", "strace")]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["the_age_tool_decrypts_a_backup"],
        provide: |_| packages(&[tools::AGE]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &[
            "e2e::interfaces::python_client::",
            "access_errors_suggest_next_steps",
            "the_curl_examples_are_typed_word_for_word",
            "two_operators_bootstrap_recover_access_and_restore_namespaces",
        ],
        provide: |_| packages(&[tools::CURL]),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["e2e::authentication::real_providers::"],
        provide: |_| Ok(variables([tools::identity_providers()?])),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["e2e::console::browser::"],
        provide: |_| {
            tools::system_packages(&[("chromium", "chromium")])?;
            Ok(variables([tools::identity_providers()?, tools::console_modules()?]))
        },
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["e2e::kmip::clients::", "kmip_reports_its_figures"],
        provide: |_| Ok(variables([tools::kmip_python()?])),
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["e2e::pkcs11::", "pkcs11_reports_its_figures"],
        provide: |_| {
            tools::system_packages(&[
                tools::SOFTHSM,
                ("binutils", "nm"),
                ("libp11-kit-dev", "/usr/include/p11-kit-1/p11-kit/pkcs11.h"),
                ("opensc", "pkcs11-tool"),
            ])?;
            let python = tools::venv_of("venv-pkcs11", &["chaos-tests/pkcs11/requirements.txt"])?;
            Ok(variables([("STRONGROOM_PKCS11_PYTHON", python), build_pkcs11_library("dev")?]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::pkcs11::programs_follow_the_recipes"],
        provide: |_| {
            let engine =
                format!("/usr/lib/{}-linux-gnu/engines-3/pkcs11.so", std::env::consts::ARCH);
            tools::system_packages(&[
                ("default-jdk-headless", "jarsigner"),
                ("gnutls-bin", "p11tool"),
                ("jq", "jq"),
                ("libengine-pkcs11-openssl", &engine),
                (
                    "libwrap0",
                    &format!("/usr/lib/{}-linux-gnu/libwrap.so.0", std::env::consts::ARCH),
                ),
                ("osslsigncode", "osslsigncode"),
            ])?;
            // Installing these two packages would also start their services.
            Ok(variables([
                ("NGINX_BIN", tools::unpack("nginx", "usr/sbin/nginx")?),
                ("SSHD_BIN", tools::unpack("openssh-server", "usr/sbin/sshd")?),
            ]))
        },
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["e2e::certificates::python_"],
        provide: |_| {
            tools::system_packages(&[("curl", "curl"), ("jq", "jq"), ("openssl", "openssl")])?;
            let python = tools::venv_of(
                "venv-certificates",
                &["chaos-tests/certificates/requirements.txt"],
            )?;
            Ok(variables([("STRONGROOM_CERTIFICATES_PYTHON", python)]))
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::certificates::python_runs_real_programs"],
        provide: |_| {
            tools::system_packages(&[("default-jdk-headless", "javac"), ("golang-go", "go")])?;
            // Installing Caddy would also start its service.
            Ok(variables([
                ("CADDY_BIN", tools::unpack("caddy", "usr/bin/caddy")?),
                ("LEGO_BIN", tools::unpack("lego", "usr/bin/lego")?),
            ]))
        },
    },
    Requirement {
        tier: Tier::Slow,
        tests: &["tlog_tiles_verifies_an_export"],
        provide: |_| Ok(variables([tools::tiles_reader()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &[
            "e2e::operations::released::",
            "are_typed_word_for_word",
            "schemathesis_finds_the_document_true",
        ],
        provide: |_| {
            let user: &[&str] = if is_root() { &[] } else { &["--map-root-user"] };
            unshare(&[user, &["--net", "true"]].concat())
        },
    },
    Requirement {
        tier: Tier::Default,
        tests: &["a_mounted_file_is_overwritten_in_place"],
        provide: |_| unshare(&["--mount", "--map-root-user", "true"]),
    },
    Requirement {
        tier: Tier::Default,
        tests: &[
            "e2e::deployment::chart::",
            "e2e::interfaces::files::",
            "a_generated_python_client",
        ],
        provide: |_| Ok(variables([("STRONGROOM_PYTHON", tools::python()?)])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::keys::crosscheck::", "e2e::interfaces::python_client::"],
        provide: |_| Ok(variables([("STRONGROOM_CLIENT_PYTHON", tools::client_python()?)])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::aws::", "e2e::guards::", "e2e::vault::clients::"],
        provide: |_| Ok(variables([tools::protocol_python()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::audit::sinks::", "e2e::audit::witnesses::", "an_export_verifies_elsewhere"],
        provide: |_| Ok(variables([tools::audit_python()?])),
    },
];

fn packages(packages: &[(&str, &str)]) -> Outcome<Variables> {
    tools::system_packages(packages).map(|()| Vec::new())
}

fn variables(
    pairs: impl IntoIterator<Item = (impl Into<String>, impl Into<OsString>)>,
) -> Variables {
    pairs.into_iter().map(|(name, value)| (name.into(), value.into())).collect()
}

/// Checks that this process may create Linux namespaces, by running `unshare` with these arguments.
/// The kernel or an enclosing container may forbid it.
fn unshare(arguments: &[&str]) -> Outcome<Variables> {
    let output = program("unshare", arguments).output();
    let why = match output {
        Ok(output) if output.status.success() => return Ok(Vec::new()),
        Ok(output) => String::from_utf8_lossy(&output.stderr).trim().to_owned(),
        Err(error) => error.to_string(),
    };
    Err(Failure(format!(
        "it needs a namespace, but `unshare {}` failed: {why}. Allow unprivileged user \
         namespaces, or run the tests as root",
        arguments.join(" ")
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_test_has_the_highest_tier_of_its_requirements() {
        for (test, tier) in [
            ("model tests::anything", Tier::Default),
            ("cluster e2e::operations::released::a_killed_cluster_opens", Tier::Default),
            ("cluster e2e::operations::released::a_killed_cluster_on_softhsm_opens", Tier::Slow),
            ("cluster e2e::deployment::containers::softhsm_tokens", Tier::Full),
        ] {
            assert_eq!(Tier::of(test), tier, "{test}");
        }
    }

    #[test]
    fn a_pattern_without_a_test_is_reported() {
        let patterns = REQUIREMENTS.iter().flat_map(|requirement| requirement.tests);
        let mut tests: BTreeSet<_> = patterns.map(|pattern| (*pattern).to_owned()).collect();
        check_patterns(&tests).unwrap();
        tests.remove("hsm::hsm pins::");
        assert!(check_patterns(&tests).unwrap_err().0.contains("[\"hsm::hsm pins::\"]"));
    }
}
