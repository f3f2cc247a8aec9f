//! Lists the tools and privileges that tests need, and which tests run only with `cargo xtask test
//! --full`.
//!
//! Tests never skip themselves. If a test is left out of this list by mistake, it fails on a
//! machine that lacks what it needs.

use std::ffi::OsString;

use crate::engine::{self, Engine};
use crate::released::{self, V0_1, V0_2};
use crate::shell::{Failure, Outcome, cargo, is_root, program, run};
use crate::{dist, kubernetes, openapi, porcupine, tools};

/// Environment variables that tell the tests where a program is.
pub(super) type Variables = Vec<(String, OsString)>;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Tier {
    Default,
    Full,
}

pub(super) struct Requirement {
    pub(super) tier: Tier,
    /// A test has this requirement if its name contains one of these strings.
    pub(super) tests: &'static [&'static str],
    /// Installs the required tool or checks for the required privilege, and returns environment
    /// variables for the tests. An error tells the user what is missing.
    pub(super) provide: fn(&mut Option<Engine>) -> Outcome<Variables>,
}

/// Parts of the names of tests that would take the default run beyond 15 minutes on two cores. They
/// run with `--slow`, which CI uses too, and with `--full`.
pub(super) const SLOW_TESTS: [&str; 8] = [
    "e2e::console::browser::",
    "e2e::faults::scenarios::distant_nodes",
    "e2e::faults::scenarios::lost_state",
    "e2e::faults::scenarios::partitions_with_followers_computing",
    "e2e::faults::scenarios::zone_loss",
    "e2e::interfaces::python_client::",
    "e2e::kmip::clients::",
    "_reports_its_figures",
];

/// All test requirements, in the order in which they are processed. Those that apply only with
/// `--full` come first, so that a default run drops their tests before installing anything else for
/// them.
pub(super) const REQUIREMENTS: [Requirement; 27] = [
    // These tests need root to create loop devices, device files, or the Linux namespaces that
    // simulate hosts and Kubernetes pods.
    Requirement {
        tier: Tier::Full,
        tests: &[
            "e2e::audit::disks::",
            "e2e::deployment::helm::",
            "e2e::deployment::kubernetes::",
            "e2e::deployment::packaging::",
            "e2e::faults::scenarios::as_root::",
            "e2e::deployment::three_hosts::",
            "accepted_sockets_leave_the_low_descriptors_free",
            "device_is_written_but_not_replaced",
        ],
        provide: |_| {
            if is_root() { Ok(Vec::new()) } else { Err(Failure("it needs root".into())) }
        },
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::faults::scenarios::long::", "no_decrypt_misses_its_deadline"],
        provide: |_| Ok(Vec::new()),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::faults::porcupine::"],
        provide: |_| Ok(variables([("STRONGROOM_PORCUPINE", porcupine::build()?)])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &["e2e::deployment::kubernetes::", "a_real_api_server_stores_secrets"],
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
            Ok(variables([
                ("STRONGROOM_DEBIAN_ROOT", engine::base()?),
                ("STRONGROOM_DIST", dist::dist()?),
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
            "a_cluster_of_the_newest_release_is_upgraded_and_back",
            "a_mixed_cluster_agrees_on_an_eviction",
            "the_lists_hold_all_that_was_released",
            "e2e::faults::scenarios::long::rolling_upgrade",
            "e2e::faults::scenarios::as_root::soak",
        ],
        provide: |_| Ok(variables([released::build(V0_2)?])),
    },
    Requirement {
        tier: Tier::Full,
        tests: &[
            "latency_reports_its_figures_beside_vault",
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
    Requirement {
        tier: Tier::Default,
        tests: &[
            "e2e::operations::released::",
            "the_pages_are_typed_word_for_word",
            "schemathesis_finds_the_document_true",
        ],
        provide: |_| {
            let user: &[&str] = if is_root() { &[] } else { &["--map-root-user"] };
            unshare(&[user, &["--net", "ip", "link", "set", "lo", "up"]].concat())
        },
    },
    Requirement {
        tier: Tier::Default,
        tests: &["a_mounted_file_is_overwritten_in_place"],
        provide: |_| unshare(&["--mount", "--map-root-user", "true"]),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::authentication::real_providers::"],
        provide: |_| Ok(variables([tools::identity_providers()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::console::browser::"],
        provide: |_| {
            tools::system_packages(&[("chromium", "chromium")])?;
            Ok(variables([tools::identity_providers()?, tools::console_modules()?]))
        },
    },
    Requirement {
        tier: Tier::Default,
        tests: &[
            "e2e::deployment::chart::",
            "e2e::deployment::helm::",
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
        tests: &["e2e::vault::clients::"],
        provide: |_| Ok(variables([tools::vault_python()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::aws::"],
        provide: |_| Ok(variables([tools::aws_python()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::kmip::clients::", "kmip_reports_its_figures"],
        provide: |_| Ok(variables([tools::kmip_python()?])),
    },
    Requirement {
        tier: Tier::Default,
        tests: &["e2e::audit::sinks::", "e2e::audit::witnesses::", "an_export_verifies_elsewhere"],
        provide: |_| Ok(variables(tools::audit_readers()?)),
    },
];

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
