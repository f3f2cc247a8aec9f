//! Tests of descriptions, layouts and generated files, none of which needs a cluster.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use clap::Parser;
use serde_json::{Value, json};
use tempfile::TempDir;

use super::admit::certificate_names;
use super::description::Description;
use super::folder::{self, shell_word};
use super::generate::Generate;
use super::layout::Layout;
use crate::config::Config;

const HOSTS: &str = r#"files = ["credentials"]
host = [
    { name = "a1", zone = "a", address = "a1.example" },
    { name = "b1", zone = "b", address = "2001:db8::1", config.api.listen = "[::]:443" },
    { name = "c1", zone = "c", address = "c1.example", role = "arbiter" },
]
[operators]
names = ["alice", "bob"]
threshold = 2
[config.hsm]
kind = "embedded"
[config.backup]
folder = "/var/backups/kms"
"#;

const RELEASES: &str = r#"release = [
    { name = "east", namespace = "kms", replicas = 2, zone = "no", hosts = ["e0.example", "e1.example"] },
    { name = "third", namespace = "kms", replicas = 1, zone = "c", hosts = ["t.example"], role = "arbiter" },
]
operators = { names = ["alice"], threshold = 1 }
secrets.s3 = { credentials = "credentials" }
[values]
image.tag = "1.10"
backup.s3 = { bucket = "kms", prefix = "a: \"b\"\n#", region = "eu-west-1", secretName = "s3" }
"#;

#[derive(Parser)]
struct Arguments {
    #[command(flatten)]
    generate: Generate,
}

/// A folder with a description and the one local file that it names.
struct Workstation(TempDir);

impl Workstation {
    fn new(description: impl AsRef<[u8]>) -> Self {
        let workstation = Self(tempfile::tempdir().unwrap());
        fs::write(workstation.path("d.toml"), description).unwrap();
        fs::write(workstation.path("credentials"), "key").unwrap();
        workstation
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn generate(&self, options: &[&str]) -> Result<(), String> {
        let paths = ["d.toml", "out"].map(|name| self.path(name).display().to_string());
        let arguments = [&["generate", &paths[0], "--out", &paths[1]], options].concat();
        Arguments::parse_from(arguments).generate.run().map_err(|error| error.to_string())
    }

    fn config(&self, host: &str) -> Config {
        Config::read(&self.path("out").join(host).join("node.toml")).unwrap()
    }

    fn json(&self, name: &str) -> Value {
        serde_json::from_slice(&fs::read(self.path(name)).unwrap()).unwrap()
    }
}

fn contents(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut all = BTreeMap::new();
    for path in folder::list(folder).unwrap() {
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o055, 0, "{}", path.display());
        if path.is_dir() {
            all.extend(contents(&path));
        } else {
            all.insert(path.clone(), fs::read(path).unwrap());
        }
    }
    all
}

fn names(folder: &Path) -> String {
    let paths = folder::list(folder).unwrap();
    let names: Vec<_> =
        paths.iter().map(|path| path.file_name().unwrap().to_str().unwrap()).collect();
    names.join(" ")
}

#[test]
fn voters_bootstrap_and_the_arbiter_gets_no_secret() {
    let workstation = Workstation::new(HOSTS);
    workstation.generate(&[]).unwrap();
    let voter = workstation.config("b1");
    assert_eq!(voter.api_address(), "[2001:db8::1]:443");
    let expected = voter.bootstrap.unwrap().expect;
    assert_eq!(expected.values().collect::<Vec<_>>(), ["a1.example:8444", "[2001:db8::1]:8444"]);
    assert_eq!(
        names(&workstation.path("out/b1")),
        "credentials grant install.sh node.toml operators secret"
    );
    let arbiter = workstation.config("c1");
    assert!(arbiter.is_arbiter());
    assert_eq!(arbiter.join.unwrap().peers, expected.into_values().collect::<Vec<_>>());
    assert_eq!(names(&workstation.path("out/c1")), "install.sh node.toml");
}

#[test]
fn generating_again_keeps_every_secret() {
    let workstation = Workstation::new(HOSTS);
    workstation.generate(&[]).unwrap();
    let secrets = workstation.path("out/secrets");
    // These hold no secret, and `operator grant` gives them the usual mode.
    for name in ["bootstrap/operators", "bootstrap/grant"] {
        fs::set_permissions(secrets.join(name), fs::Permissions::from_mode(0o600)).unwrap();
    }
    let first = contents(&workstation.path("out"));
    workstation.generate(&[]).unwrap();
    assert_eq!(contents(&workstation.path("out")), first);

    fs::write(workstation.path("d.toml"), HOSTS.replace("threshold = 2", "threshold = 1")).unwrap();
    let error = workstation.generate(&[]).unwrap_err();
    assert!(error.contains("d.toml:7: the operators differ"), "{error}");
    assert_eq!(contents(&workstation.path("out")), first);

    let recipients = workstation.config("a1").backup.unwrap().recipients;
    fs::remove_dir_all(&secrets).unwrap();
    assert!(workstation.generate(&[]).unwrap_err().contains("belongs to an existing cluster"));
    workstation.generate(&["--join", "a1"]).unwrap();
    let replacement = workstation.config("a1");
    assert!(replacement.join.is_some() && replacement.bootstrap.is_none());
    assert_eq!(names(&workstation.path("out/a1")), "credentials install.sh node.toml");
    assert_eq!(replacement.backup.unwrap().recipients, recipients);
    assert!(workstation.config("b1").bootstrap.is_some() && !secrets.exists());
}

#[test]
fn a_replacement_gets_no_earlier_join_token() {
    for (description, name, file) in
        [(HOSTS, "c1", "out/c1/join-token"), (RELEASES, "third", "out/third/join-secret.yaml")]
    {
        let workstation = Workstation::new(description);
        workstation.generate(&[]).unwrap();
        let token = workstation.path(file);
        for options in [vec!["--join", name], vec!["--restore"]] {
            fs::write(&token, "spent").unwrap();
            workstation.generate(&options).unwrap();
            assert!(!token.exists(), "{name}: {options:?}");
        }
    }
}

#[test]
fn a_restore_needs_the_old_backup_key_and_cannot_bootstrap() {
    let workstation = Workstation::new(HOSTS);
    assert!(workstation.generate(&["--restore"]).unwrap_err().contains("backup key is missing"));
    let key = crypto::backup::Identities::generate();
    folder::create(&workstation.path("out/secrets/backup.key"), key.to_file().as_bytes()).unwrap();
    folder::create(&workstation.path("out/secrets/kit/share"), b"share").unwrap();
    assert!(workstation.generate(&[]).unwrap_err().contains("belongs to an existing cluster"));
    workstation.generate(&["--restore"]).unwrap();
    for host in ["a1", "b1", "c1"] {
        assert!(workstation.config(host).bootstrap.is_none(), "{host}");
        assert_eq!(workstation.path("out").join(host).join("restore.sh").exists(), host == "a1");
    }
    assert_eq!(workstation.config("a1").backup.unwrap().recipients, key.recipients());

    let id = "ab".repeat(16);
    fs::write(workstation.path("out/cluster-id"), format!("{id}\n")).unwrap();
    workstation.generate(&["--restore"]).unwrap();
    let script = fs::read_to_string(workstation.path("out/a1/restore.sh")).unwrap();
    assert!(
        script.lines().any(|line| line.starts_with("cluster=") && line.contains(&id)),
        "{script}"
    );
}

#[test]
fn releases_get_values_in_which_text_stays_text() {
    let workstation = Workstation::new(RELEASES);
    workstation.generate(&[]).unwrap();
    let east = workstation.json("out/east/values.yaml");
    assert_eq!(east["zone"], "no");
    assert_eq!(east["backup"]["s3"]["prefix"], "a: \"b\"\n#");
    assert_eq!(east["bootstrap"], json!({"secretName": "east-admission", "signed": true}));
    let objects = workstation.json("out/east/secrets.yaml")["items"].take();
    assert_eq!(objects[1]["data"], json!({"credentials": "a2V5"}));
    assert_eq!(objects[2]["metadata"], json!({"name": "east-admission", "namespace": "kms"}));
    let arbiter = json!({
        "fullnameOverride": "third", "replicas": 1, "zone": "c", "image": {"tag": "1.10"},
        "external": {"hosts": ["t.example"]},
        "join": {"role": "arbiter", "peers": ["e0.example:8444", "e1.example:8444"]},
    });
    assert_eq!(workstation.json("out/third/values.yaml"), arbiter);
    assert_eq!(workstation.json("out/third/secrets.yaml")["items"].as_array().unwrap().len(), 1);
}

#[test]
fn a_release_to_restore_runs_no_job_and_forms_no_cluster_on_a_volume() {
    let (common, _) = RELEASES.split_once("backup.s3").unwrap();
    let values = "backup.volume.claimName = 'b'\nmaintenance = false\napply.configMapName = 'c'";
    let workstation = Workstation::new(format!("{common}{values}"));
    workstation.generate(&[]).unwrap();
    workstation.generate(&["--restore"]).unwrap();
    let east = workstation.json("out/east/values.yaml");
    assert_eq!(east["maintenance"], true);
    assert_eq!(east.get("apply"), None);
}

#[test]
fn a_release_to_restore_forms_no_cluster_whatever_its_bucket_holds() {
    let workstation = Workstation::new(format!("{RELEASES}bootstrap.newCluster = true"));
    workstation.generate(&[]).unwrap();
    workstation.generate(&["--restore"]).unwrap();
    let east = workstation.json("out/east/values.yaml");
    assert_eq!(east["bootstrap"], json!({"restoreOnly": true}));
    assert_eq!(east["maintenance"], false);
}

#[test]
fn mistakes_are_reported_with_their_line_and_write_nothing() {
    #[rustfmt::skip]
    let cases = [
        (HOSTS, "zone = \"b\"", "zone = \"b\", colour = 1", "4: unknown field `colour`"),
        (HOSTS, "\"b1\", zone", "\"A1\", zone", "4: the name A1 is used twice"),
        (HOSTS, "\"b1\", zone", "\"../b\", zone", "4: \"../b\" must be 1 to 63"),
        (HOSTS, "\"b1\", zone", "\"secrets\", zone", "4: the name secrets is reserved"),
        (HOSTS, "c1.example", "a1.example", "5: two nodes have the address a1.example:8444"),
        (HOSTS, "c1.example", "c1.example:8444", "5: \"c1.example:8444\" must be a DNS name"),
        (HOSTS, "zone = \"a\"", "zone = \"a\", role = \"standby\"", "5: an arbiter needs at least two"),
        (HOSTS, "[::]:443", "443", "4: api.listen must be an IP address"),
        (HOSTS, "\"credentials\"", "\"missing\"", "1: cannot read"),
        (HOSTS, "\"credentials\"", "\"secret\"", "1: a1 already gets a file that is called secret"),
        (HOSTS, "\"bob\"", "\"alice\"", "8: alice is listed twice"),
        (HOSTS, "threshold = 2", "threshold = 3", "9: `threshold` must be from 1"),
        (HOSTS, "threshold = 2", "threshold = 2\npublic_keys.eve = \"00\"", "10: a public key must be"),
        (HOSTS, "\"embedded\"", "\"embedded\"\nworker = 2", "12: hsm.worker is unknown"),
        (HOSTS, "[config.hsm]", "[config.node]\nname = \"x\"\n[config.hsm]", "11: node.name must not be set"),
        (HOSTS, "[config.backup]", "[config.log]", "3: a1 must have a bucket or a folder"),
        (HOSTS, "backups/kms", "$(reboot) %h", "13: backup.folder must be an absolute path"),
        (HOSTS, "backups/kms", "lib/strongroom/backups", "13: backup.folder must not be in a subdirectory"),
        (HOSTS, "[config.hsm]", "[kit]\nshares = 2\nthreshold = 3\n[config.hsm]", "10: `threshold` must be"),
        (HOSTS, "[config.hsm]", "[audit_sink]\nkind = \"syslog\"\nhost = \"x\"\n[config.hsm]", "10: [audit_sink]: unknown field `host`"),
        (HOSTS, "c1.example", "A1.Example.", "5: two nodes have the address a1.example:8444"),
        (HOSTS, "c1.example", "[2001:DB8:0::1]", "5: two nodes have the address [2001:db8::1]:8444"),
        (HOSTS, "role = \"arbiter\"", "role = \"arbiter\", config.peers.advertise = \"A1.example:08444\"", "5: two nodes have"),
        (HOSTS, "c1.example", "0.0.0.0", "5: \"0.0.0.0\" must be an address at which"),
        (HOSTS, "c1.example", "https://c1.example/", "5: \"https://c1.example/\" must be a DNS name"),
        (HOSTS, "zone = \"b\"", "zone = \"A\"", "4: the zones a and A must not differ only in case"),
        (HOSTS, "\"alice\", \"bob\"", "\"a.b\", \"A-B\"", "8: A-B is listed twice"),
        (HOSTS, "folder =", "interval = '30M'\nfolder =", "13: backup.interval"),
        (HOSTS, "folder =", "recipients = ['age1x']\nfolder =", "13: backup.recipients is invalid"),
        (HOSTS, "folder = \"/var/backups/kms\"", "s3 = { bucket = 'kms', region = 'eu-west-1', credentials_file = '/etc/strongroom/s3' }", "13: backup.s3.credentials_file names /etc/strongroom/s3, which a1 does not get"),
        (HOSTS, "folder = \"/var/backups/kms\"", "s3 = { bucket = 'kms', region = 'eu-west-1', credentials_file = 'credentials' }", "13: backup.s3.credentials_file must be an absolute path"),
        (HOSTS, "[config.hsm]", "[config.tls]\ncertificate = '/etc/strongroom/credentials'\nkey = '/etc//strongroom/key'\n[config.hsm]", "12: tls.key names"),
        (HOSTS, "[config.hsm]", "[config.access]\nreviewers = ['https://k.example=/etc/strongroom/t']\n[config.hsm]", "11: access.reviewers.0 names"),
        (HOSTS, "\"embedded\"", "\"pkcs11\"\nmodule = 'p11.so'\ntoken_label = 'kms'", "10: hsm.pin_file names /etc/strongroom/pin"),
        (HOSTS, "[config.hsm]", "[audit_sink]\nkind = 'syslog'\naddress = '::1:514'\n[config.hsm]", "10: [audit_sink]: `address` must be"),
        (HOSTS, "[config.hsm]", "[audit_sink]\nkind = 'webhook'\nurl = 'siem.example/in'\n[config.hsm]", "10: [audit_sink]: `url` must be"),
        (RELEASES, "t.example", "E0.example.", "3: two nodes have the address e0.example:8444"),
        (RELEASES, "\"1.10\"", "2027-01-08", "8: image.tag must be in quotes"),
        (RELEASES, "image.tag = \"1.10\"", "backup.interval = '30M'", "8: backup.interval is invalid"),
        (RELEASES, "image.tag = \"1.10\"", "backup.recipients = ['age1...']", "8: backup.recipients is invalid"),
        (RELEASES, "{ credentials =", "{ keys =", "9: backup.s3.secretName names the Secret s3, which must have the key `credentials`"),
        (RELEASES, "secrets.s3", "secrets.S3", "6: a Secret's name must be in lower case"),
        (RELEASES, "replicas = 2", "replicas = 3", "2: `hosts` must have an address for each"),
        (RELEASES, "\"east\"", "\"East\"", "2: `name` must be 1 to 45 lowercase"),
        (RELEASES, "zone = \"no\"", "zone = \"no\", role = \"arbiter\"", "2: a cluster must have at most one arbiter"),
        (RELEASES, "\"third\"", "\"east-2\"", "2: a join token for east-* would also match"),
        (RELEASES, "image.tag", "replicas", "8: replicas must not be set"),
        (RELEASES, "[values]", "[config]", "7: `config` is for hosts"),
    ];
    for (description, from, to, expected) in cases {
        let workstation = Workstation::new(description.replacen(from, to, 1));
        let error = workstation.generate(&[]).unwrap_err();
        assert!(error.contains(&format!("d.toml:{expected}")), "{to}: {error}");
        assert!(!workstation.path("out").exists(), "{to}");
    }
}

#[test]
fn an_update_of_a_host_needs_no_secret_and_neither_bootstraps_nor_joins() {
    let workstation = Workstation::new(HOSTS);
    workstation.generate(&[]).unwrap();
    fs::remove_dir_all(workstation.path("out/secrets")).unwrap();
    fs::write(workstation.path("d.toml"), format!("{HOSTS}keep = 9")).unwrap();
    workstation.generate(&["--update", "A1"]).unwrap();
    let config = workstation.config("a1");
    assert!(config.bootstrap.is_none() && config.join.is_none());
    assert_eq!(config.backup.unwrap().keep, 9);
    assert_eq!(names(&workstation.path("out/a1")), "credentials install.sh node.toml");
    assert_eq!(workstation.config("b1").backup.unwrap().keep, 7);
}

#[test]
fn an_update_of_a_release_keeps_how_it_became_a_member() {
    let workstation = Workstation::new(RELEASES);
    workstation.generate(&[]).unwrap();
    let files = ["out/east/values.yaml", "out/third/values.yaml"];
    let mut expected = files.map(|file| workstation.json(file));
    fs::remove_dir_all(workstation.path("out/secrets")).unwrap();
    fs::write(workstation.path("d.toml"), RELEASES.replace("1.10", "1.11")).unwrap();
    workstation.generate(&["--update"]).unwrap();
    for values in &mut expected {
        values["image"]["tag"] = "1.11".into();
    }
    assert_eq!(files.map(|file| workstation.json(file)), expected);

    fs::remove_file(workstation.path(files[1])).unwrap();
    assert!(workstation.generate(&["--update"]).unwrap_err().contains("helm get values third"));
}

#[test]
fn secrets_that_do_not_belong_together_are_refused() {
    let other_key = crypto::backup::Identities::generate().to_file();
    let other_secret = "0".repeat(64);
    for (file, text, cause) in [
        ("out/secrets/backup.key", other_key.as_str(), "would not open the backups"),
        ("out/secrets/bootstrap/secret", &other_secret, "was not made for the file `secret`"),
        ("out/backup.pub", "", "backup.pub: public keys: expected 1 to"),
    ] {
        let workstation = Workstation::new(HOSTS);
        workstation.generate(&[]).unwrap();
        fs::write(workstation.path(file), text).unwrap();
        let error = workstation.generate(&[]).unwrap_err();
        assert!(error.contains(cause), "{file}: {error}");
    }
}

#[test]
fn a_host_that_could_not_start_is_refused() {
    for (section, cause) in [
        ("[config.peers]\nlisten = '[::]:8443'", "another port than api.listen"),
        ("[config.log]\nfile = '/var/lib/strongroom/log'", "outside node.data_dir"),
    ] {
        let error = Workstation::new(format!("{HOSTS}{section}")).generate(&[]).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    // systemd provides this PIN only to the service, so the script cannot probe the HSM.
    let pin = "kind = \"embedded\"\npin_file = '/run/credentials/strongroom.service/pin'";
    let workstation = Workstation::new(HOSTS.replace("kind = \"embedded\"", pin));
    workstation.generate(&[]).unwrap();
    let script = fs::read_to_string(workstation.path("out/a1/install.sh")).unwrap();
    assert!(script.lines().any(|line| line.starts_with("probes=") && line.contains("false")));
}

#[test]
fn an_arbiter_gets_no_setting_that_needs_the_common_files() {
    let file = "'/etc/strongroom/credentials'";
    let sections = format!(
        "[config.audit]\nclient_certificate = {file}\nclient_key = {file}\n[config.signing_tokens.t]\n\
         module = '/opt/a b.so'\ntoken_label = 't'\npin_file = {file}\nnamespaces = ['default']"
    );
    let workstation = Workstation::new(format!("{HOSTS}{sections}"));
    workstation.generate(&[]).unwrap();
    let read = |name| fs::read_to_string(workstation.path(name)).unwrap();
    assert!(!read("out/c1/node.toml").contains("credentials"));
    assert!(read("out/a1/install.sh").contains("\ninputs='/opt/a b.so'\n"));
}

#[test]
fn values_have_one_spelling_of_a_host_and_no_character_that_yaml_changes() {
    let hosts =
        RELEASES.replace("e0.example", "E0.Example.").replace("e1.example", "[2001:DB8::1]");
    let workstation =
        Workstation::new(format!("{hosts}podAnnotations.a = \"1\\u0085\\u2028\\u007f2\""));
    workstation.generate(&[]).unwrap();
    let east = workstation.json("out/east/values.yaml");
    assert_eq!(east["external"]["hosts"], json!(["e0.example", "2001:db8::1"]));
    assert_eq!(east["podAnnotations"]["a"], "1\u{85}\u{2028}\u{7f}2");
    assert!(
        fs::read(workstation.path("out/east/values.yaml")).unwrap().iter().all(|byte| *byte < 0x7f)
    );
}

#[test]
fn a_sink_takes_its_secret_from_a_file() {
    let sink =
        "[audit_sink]\nkind = 'webhook'\nurl = 'https://siem.example'\nsecret_file = 'credentials'";
    let workstation = Workstation::new(format!("{HOSTS}{sink}"));
    let request = super::sink::request(&Description::read(&workstation.path("d.toml")).unwrap());
    let options = serde_json::to_value(request.unwrap().options).unwrap();
    assert_eq!(options, json!({"url": "https://siem.example", "secret": "key"}));
}

#[test]
fn a_description_from_a_windows_editor_works() {
    let text = format!("\u{feff}{RELEASES}apply.files.a = '''1\n2'''").replace('\n', "\r\n");
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [text.into_bytes(), utf16] {
        let workstation = Workstation::new(bytes);
        workstation.generate(&[]).unwrap();
        assert_eq!(workstation.json("out/east/values.yaml")["apply"]["files"]["a"], "1\n2");
    }
}

#[test]
fn the_names_to_allow_are_those_that_the_server_requests() {
    let text = format!(
        "{HOSTS}[config.api]\nnames = ['LB.example.']\n\
         [config.aws]\nlisten = '[::]:9001'\nadvertise = 'AWS.example.:443'\n\
         [config.kmip]\nlisten = '[::]:9002'\nadvertise = '[2001:DB8::2]:5696'\n\
         [config.vault]\nlisten = '[::]:9003'\nadvertise = 'https://vault.example:8200/'"
    );
    let description = Description::parse(&text, Path::new("d.toml")).unwrap();
    let layout = Layout::new(&description).unwrap();
    let [voter, _, arbiter] = layout.targets.as_slice() else { panic!("{layout:?}") };
    let expected = ["lb.example", "aws.example", "2001:db8::2", "vault.example"];
    assert_eq!(certificate_names(voter), expected);
    assert_eq!(certificate_names(arbiter), [""; 0]);
}

#[test]
fn a_layout_says_what_it_survives() {
    // Each letter is a voter in that zone, `C` is an arbiter and `S` a standby.
    for (zones, expected) in [
        ("abS", "no failure"),
        ("abc", "any 1 of its 3 voters, or of any one zone"),
        ("aabbC", "any 2 of its 5 voters, or of any one zone"),
        ("aabbS", "not of the zone a or b: use as many voters in each zone, and an arbiter"),
        ("aaabC", "not of the zone a: spread"),
        ("aabc", "any 1 of its 4 voters, but not of the zone a:"),
    ] {
        let host = |(index, zone): (usize, char)| {
            let role = match zone {
                'C' => "arbiter",
                'S' => "standby",
                _ => "voter",
            };
            format!("{{name = 'n{index}', address = 'n{index}', zone = '{zone}', role = '{role}'}}")
        };
        let hosts: Vec<_> = zones.chars().enumerate().map(host).collect();
        let text = format!(
            "host = [{}]\n{}",
            hosts.join(","),
            &HOSTS[HOSTS.find("[operators]").unwrap()..]
        );
        let description = Description::parse(&text, Path::new("d.toml")).unwrap();
        let survives = Layout::new(&description).unwrap().survives();
        assert!(survives.contains(expected), "{zones}: {survives}");
    }
}

#[test]
fn a_shell_reads_a_quoted_word_as_text() {
    let text = "it's $(echo no) `echo no` \"\\\n*";
    let script = format!("printf %s {}", shell_word(text));
    let output = std::process::Command::new("sh").args(["-c", &script]).output().unwrap();
    assert_eq!(String::from_utf8(output.stdout).unwrap(), text);
}

#[test]
fn a_secret_is_never_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("secrets/token");
    for text in ["first", "second"] {
        folder::create(&file, text.as_bytes()).unwrap();
        folder::create(&file, b"other").unwrap_err();
        folder::move_aside(&file).unwrap();
    }
    assert_eq!(
        contents(directory.path()).into_values().collect::<Vec<_>>(),
        [&b"first"[..], b"second"]
    );
}
