//! Provides the tools and privileges that the column `tools` of `xtask/tests.tsv` names.
//!
//! Tests never skip themselves. If a test's row omits a tool, the test fails on a machine that lacks
//! it.

use std::ffi::OsString;

use super::tier::Tier;
use crate::build::build_pkcs11_library;
use crate::engine::{self, Engine};
use crate::released::{self, V0_4, V0_5};
use crate::shell::{Failure, Outcome, cargo, is_root, program, run};
use crate::{dist, kubernetes, openapi, porcupine, tools};

/// Environment variables that tell the tests where a program is.
pub(crate) type Variables = Vec<(String, OsString)>;

pub(super) struct Requirement {
    pub(super) name: &'static str,
    /// Tests of a lower tier must not have this requirement. This keeps system packages out of the
    /// default run, and large installations out of CI.
    pub(super) lowest_tier: Tier,
    /// Installs the required tool or checks for the required privilege, and returns environment
    /// variables for the tests. An error tells the user what is missing.
    pub(super) provide: fn(&mut Option<Engine>) -> Outcome<Variables>,
}

/// All requirements, in the order in which they are provided.
pub(super) const REQUIREMENTS: &[Requirement] = &[
    Requirement {
        name: "common-packages",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&tools::TEST_PACKAGES),
    },
    // Tests need root to create loop devices, device files, or the Linux namespaces that
    // simulate hosts or hold a Kubernetes cluster.
    Requirement {
        name: "root",
        lowest_tier: Tier::Full,
        provide: |_| {
            if is_root() { Ok(Vec::new()) } else { Err(Failure("it needs root".into())) }
        },
    },
    Requirement {
        name: "promtool",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("STRONGROOM_PROMTOOL", tools::promtool()?)])),
    },
    Requirement {
        name: "jaeger",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("JAEGER_BIN", tools::jaeger()?)])),
    },
    Requirement {
        name: "porcupine",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("STRONGROOM_PORCUPINE", porcupine::build()?)])),
    },
    Requirement {
        name: "kubernetes",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([kubernetes::install()?])),
    },
    Requirement {
        name: "kubernetes-api-server",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([kubernetes::install_api_server()?])),
    },
    Requirement {
        name: "seaweedfs",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([tools::seaweedfs()?])),
    },
    Requirement {
        name: "aws-cli",
        lowest_tier: Tier::Slow,
        provide: |_| Ok(variables([tools::aws_cli()?])),
    },
    Requirement {
        name: "tink",
        lowest_tier: Tier::Slow,
        provide: |_| Ok(variables([tools::tink_python()?])),
    },
    Requirement {
        name: "parquet",
        lowest_tier: Tier::Slow,
        provide: |_| Ok(variables([tools::parquet_python()?])),
    },
    Requirement {
        name: "restic",
        lowest_tier: Tier::Slow,
        provide: |_| Ok(variables([tools::restic()?])),
    },
    Requirement {
        name: "cryptsetup",
        lowest_tier: Tier::Slow,
        provide: |_| packages(&[("cryptsetup-bin", "cryptsetup")]),
    },
    Requirement {
        name: "s3",
        lowest_tier: Tier::Full,
        provide: |_| {
            tools::system_packages(&[tools::JQ])?;
            Ok(variables([
                ("STRONGROOM_S3_PATH", tools::s3_programs()?),
                ("STRONGROOM_PYTHON", tools::python()?.into()),
            ]))
        },
    },
    Requirement {
        name: "debian-root",
        lowest_tier: Tier::Full,
        provide: |_| {
            tools::system_packages(&[tools::JQ, ("systemd", "systemd-analyze")])?;
            Ok(variables([("STRONGROOM_DEBIAN_ROOT", engine::base()?)]))
        },
    },
    Requirement {
        name: "packages",
        lowest_tier: Tier::Full,
        provide: |_| {
            Ok(variables([
                ("STRONGROOM_DIST", dist::dist()?),
                ("STRONGROOM_OPTIMIZED_BIN", dist::server()?),
            ]))
        },
    },
    Requirement {
        name: "registry",
        lowest_tier: Tier::Full,
        provide: |_| {
            // Installing the registry's package would also start its service.
            let registry = tools::unpack("docker-registry", "usr/bin/docker-registry")?;
            tools::system_packages(&[("apache2-utils", "htpasswd"), ("skopeo", "skopeo")])?;
            Ok(variables([
                ("STRONGROOM_PUBLISHING_PATH", tools::publishing_programs()?),
                ("REGISTRY_BIN", registry.into()),
            ]))
        },
    },
    // `cargo vendor` needs the crates of all platforms, and its test has no network. A build
    // downloads only those of this platform.
    Requirement {
        name: "all-crates",
        lowest_tier: Tier::Full,
        provide: |_| run(&mut cargo(&["fetch", "--locked"])).map(|()| Vec::new()),
    },
    Requirement {
        name: "syslog-balancer",
        lowest_tier: Tier::Full,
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
        name: "docker",
        lowest_tier: Tier::Full,
        provide: |engine| Ok(variables(engine.insert(Engine::start()?).environment())),
    },
    Requirement {
        name: "release-0.4",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([released::build(V0_4)?])),
    },
    Requirement {
        name: "release-0.5",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([released::build(V0_5)?])),
    },
    Requirement {
        name: "vault",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("VAULT_BIN", tools::vault()?)])),
    },
    Requirement {
        name: "vault-clients",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("STRONGROOM_CLIENTS_PATH", tools::kms_clients(&[])?)])),
    },
    Requirement {
        name: "aws-clients",
        lowest_tier: Tier::Full,
        provide: |_| {
            tools::system_packages(&[("maven", "mvn")])?;
            Ok(variables([(
                "STRONGROOM_AWS_CLIENTS_PATH",
                tools::kms_clients(&tools::AWS_CLIENTS)?,
            )]))
        },
    },
    Requirement {
        name: "terraform-vault",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables(tools::terraform(tools::VAULT_PROVIDER)?)),
    },
    Requirement {
        name: "terraform-aws",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables(tools::terraform(tools::AWS_PROVIDER)?)),
    },
    Requirement {
        name: "mariadb",
        lowest_tier: Tier::Full,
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
        name: "kryoptic",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables([("KRYOPTIC_MODULE", tools::kryoptic()?)])),
    },
    Requirement {
        name: "real-tokens",
        lowest_tier: Tier::Full,
        provide: |_| {
            let library = |name| format!("/usr/lib/{}-linux-gnu/{name}", std::env::consts::ARCH);
            tools::system_packages(&[
                ("dbus", "dbus-daemon"),
                ("libtpm2-pkcs11-1", &library("libtpm2_pkcs11.so.1")),
                ("libtpm2-pkcs11-tools", "tpm2_ptool"),
                ("libtss2-tcti-tabrmd0", &library("libtss2-tcti-tabrmd.so.0")),
                ("opencryptoki", "pkcsslotd"),
                ("swtpm", "swtpm"),
                ("systemd", "systemd-creds"),
                ("tpm2-abrmd", "tpm2-abrmd"),
                ("tpm2-tools", "tpm2_pcrextend"),
            ])?;
            Ok(variables([("STRONGROOM_NSS_BIN", tools::conda_packages("nss", &["nss=3.118"])?)]))
        },
    },
    Requirement {
        name: "openapi-tools",
        lowest_tier: Tier::Full,
        provide: |_| Ok(variables(openapi::tools()?)),
    },
    Requirement {
        name: "softhsm",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&[tools::SOFTHSM]),
    },
    Requirement {
        name: "signing-token",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&[tools::SOFTHSM, tools::OPENSC]),
    },
    Requirement {
        name: "openssl",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&[tools::OPENSSL]),
    },
    Requirement {
        name: "ssh-keygen",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&[tools::SSH_KEYGEN]),
    },
    Requirement {
        name: "strace",
        lowest_tier: Tier::Gate,
        provide: |_| packages(&[("strace", "strace")]),
    },
    Requirement { name: "age", lowest_tier: Tier::Gate, provide: |_| packages(&[tools::AGE]) },
    Requirement {
        name: "hybrid-age",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([tools::hybrid_age()?])),
    },
    Requirement { name: "curl", lowest_tier: Tier::Gate, provide: |_| packages(&[tools::CURL]) },
    Requirement { name: "jq", lowest_tier: Tier::Gate, provide: |_| packages(&[tools::JQ]) },
    Requirement {
        name: "identity-providers",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([tools::identity_providers()?])),
    },
    Requirement {
        name: "browser",
        lowest_tier: Tier::Gate,
        provide: |_| {
            tools::system_packages(&[("chromium", "chromium")])?;
            Ok(variables([tools::identity_providers()?, tools::console_modules()?]))
        },
    },
    Requirement {
        name: "seal-services",
        lowest_tier: Tier::Gate,
        provide: |_| {
            let python = tools::venv_of("venv-seals", &["chaos-tests/seals/requirements.txt"])?;
            Ok(variables([("STRONGROOM_SEALS_PYTHON", python)]))
        },
    },
    Requirement {
        name: "pykmip",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([tools::kmip_python()?])),
    },
    Requirement {
        name: "pkcs11-library",
        lowest_tier: Tier::Default,
        provide: |_| Ok(variables([build_pkcs11_library("dev")?])),
    },
    Requirement {
        name: "pkcs11-clients",
        lowest_tier: Tier::Gate,
        provide: |_| {
            tools::system_packages(&[
                tools::SOFTHSM,
                ("binutils", "nm"),
                ("libp11-kit-dev", "/usr/include/p11-kit-1/p11-kit/pkcs11.h"),
                tools::OPENSC,
            ])?;
            let python = tools::venv_of("venv-pkcs11", &["chaos-tests/pkcs11/requirements.txt"])?;
            Ok(variables([("STRONGROOM_PKCS11_PYTHON", python)]))
        },
    },
    Requirement {
        name: "pkcs11-programs",
        lowest_tier: Tier::Full,
        provide: |_| {
            let engine =
                format!("/usr/lib/{}-linux-gnu/engines-3/pkcs11.so", std::env::consts::ARCH);
            tools::system_packages(&[
                ("default-jdk-headless", "jarsigner"),
                ("gnutls-bin", "p11tool"),
                tools::JQ,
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
        name: "certificate-clients",
        lowest_tier: Tier::Gate,
        provide: |_| {
            tools::system_packages(&[("curl", "curl"), tools::JQ, ("openssl", "openssl")])?;
            let python = tools::venv_of(
                "venv-certificates",
                &["chaos-tests/certificates/requirements.txt"],
            )?;
            Ok(variables([("STRONGROOM_CERTIFICATES_PYTHON", python)]))
        },
    },
    Requirement {
        name: "certificate-programs",
        lowest_tier: Tier::Full,
        provide: |_| {
            tools::system_packages(&[
                ("ansible-core", "ansible"),
                ("default-jdk-headless", "javac"),
                ("gnutls-bin", "certtool"),
                ("golang-go", "go"),
            ])?;
            let module = "usr/lib/python3/dist-packages/ansible_collections/community/crypto/plugins/modules/acme_account.py";
            Ok(variables([
                ("ANSIBLE_ACME_MODULE", tools::unpack("ansible", module)?),
                // Unlike Debian's Caddy, this one asks for renewal information.
                ("NEW_CADDY_BIN", tools::conda_packages("caddy", &["caddy=2.11.2"])?.join("caddy")),
                // Installing Caddy would also start its service.
                ("CADDY_BIN", tools::unpack("caddy", "usr/bin/caddy")?),
                ("LEGO_BIN", tools::unpack("lego", "usr/bin/lego")?),
            ]))
        },
    },
    Requirement {
        name: "tlog-tiles",
        lowest_tier: Tier::Gate,
        provide: |_| Ok(variables([tools::tiles_reader()?])),
    },
    Requirement {
        name: "network-namespace",
        lowest_tier: Tier::Default,
        provide: |_| {
            let user: &[&str] = if is_root() { &[] } else { &["--map-root-user"] };
            unshare(&[user, &["--net", "true"]].concat())
        },
    },
    Requirement {
        name: "mount-namespace",
        lowest_tier: Tier::Default,
        provide: |_| unshare(&["--mount", "--map-root-user", "true"]),
    },
    Requirement {
        name: "python-packaging",
        lowest_tier: Tier::Default,
        provide: |_| Ok(variables([("STRONGROOM_PYTHON", tools::python()?)])),
    },
    Requirement {
        name: "python-client",
        lowest_tier: Tier::Default,
        provide: |_| Ok(variables([("STRONGROOM_CLIENT_PYTHON", tools::client_python()?)])),
    },
    Requirement {
        name: "python-protocols",
        lowest_tier: Tier::Default,
        provide: |_| Ok(variables([tools::protocol_python()?])),
    },
    Requirement {
        name: "python-audit",
        lowest_tier: Tier::Default,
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
