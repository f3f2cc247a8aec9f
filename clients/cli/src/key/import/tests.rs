//! Key files as `openssl`, `ssh-keygen` and `age-keygen` write them.

use std::process::Command;

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use crypto::key::PublicKey;
use serde_json::json;
use x509_parser::der_parser::parse_der;

use super::*;
use crate::testing::typed;

struct Folder(tempfile::TempDir);

impl Folder {
    fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    fn run(&self, script: &str) -> Vec<u8> {
        let output =
            Command::new("sh").args(["-ec", script]).current_dir(&self.0).output().unwrap();
        assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    }

    /// Runs the command that an error suggests, with an empty password, and returns the new file.
    fn follow_advice(&self, error: &str) -> Vec<u8> {
        let command = error.split('`').nth(1).expect(error);
        let needs_password = ["pkcs12", "pkcs8", "pkey"].iter().any(|it| command.contains(it));
        let password = if needs_password { "-passin pass:" } else { "" };
        self.run(&format!("{{ {command} {password}; }} >&2; cat PEM || cat PLAIN; rm -f PEM PLAIN"))
    }
}

fn import(options: &str, file: &[u8]) -> Result<crypto::key::Key, String> {
    let command = typed::<Import>(format!("a FILE {options}").trim());
    let decoded = command.decode(file, command.algorithm).map_err(|it| it.to_string())?;
    let algorithm =
        command.algorithm.or(command.infer_algorithm(&decoded)).ok_or("no algorithm")?;
    let material = command.check(algorithm, decoded).map_err(|it| it.to_string())?;
    Ok(crypto::key::Key::import(algorithm, &material).unwrap())
}

#[track_caller]
fn public_key(file: &[u8]) -> PublicKey {
    import("", file).unwrap().public().unwrap()
}

#[test]
fn every_form_of_an_ec_key_gives_the_same_key() {
    let folder = Folder::new();
    for curve in ["prime256v1", "secp384r1", "secp521r1", "secp256k1"] {
        let spki = folder.run(&format!(
            "openssl ecparam -name {curve} -genkey -out k; openssl pkey -in k -pubout -outform DER"
        ));
        for form in [
            "cat k",
            "iconv -t UTF-16 k",
            "openssl pkey -in k",
            "openssl ec -in k -outform DER",
            "openssl ec -in k -no_public",
            "openssl ec -in k -conv_form compressed",
            "openssl ec -in k -param_enc explicit",
            "openssl ec -in k -param_enc explicit | openssl pkcs8 -topk8 -nocrypt -outform DER",
        ] {
            assert_eq!(public_key(&folder.run(form)).spki(), spki, "{curve}: {form}");
        }
        let unnamed = folder.run("openssl ec -in k -param_enc explicit -no_public | tee FILE");
        assert_eq!(
            public_key(&folder.follow_advice(&import("", &unnamed).unwrap_err())).spki(),
            spki
        );
    }
    let p384 = folder.run("openssl ecparam -name secp384r1 -genkey");
    assert_eq!(import("--purpose key_agreement", &p384).unwrap().algorithm(), Algorithm::EcdhP384);
}

#[test]
fn an_rsa_key_is_read_directly_or_after_the_suggested_command() {
    let folder = Folder::new();
    let spki = folder.run("openssl genrsa -out k 2048; openssl pkey -in k -pubout -outform DER");
    let pkcs1 = folder.run("openssl rsa -in k -traditional -outform DER");
    let (mut jwk, numbers) = (json!({"kty": "RSA"}), parse_der(&pkcs1).unwrap().1);
    for (name, number) in "n e d p q dp dq qi".split(' ').zip(&numbers.as_sequence().unwrap()[1..])
    {
        jwk[name] = URL_SAFE_NO_PAD.encode(number.as_slice().unwrap()).into();
    }
    for file in [&pkcs1, &folder.run("openssl rsa -in k -traditional"), jwk.to_string().as_bytes()]
    {
        assert_eq!(public_key(file).spki(), spki);
    }
    for form in [
        "openssl pkcs12 -export -nocerts -inkey k -passout pass:",
        "openssl pkcs8 -topk8 -in k -passout pass:",
        "openssl pkcs8 -topk8 -in k -passout pass: -outform DER",
        "openssl rsa -in k -outform MSBLOB",
        "openssl rsa -in k -outform PVK -pvk-none",
        "install -m 600 k ssh; ssh-keygen -p -N '' -f ssh >&2; cat ssh",
    ] {
        let error = import("", &folder.run(&format!("{form} | tee FILE"))).unwrap_err();
        assert_eq!(public_key(&folder.follow_advice(&error)).spki(), spki, "{form}");
    }
    let pss = public_key(&folder.run("openssl genpkey -algorithm RSA-PSS | tee k"));
    assert!(folder.run("openssl pkey -in k -pubout -outform DER").ends_with(pss.raw()));
}

#[test]
fn ssh_and_age_keys_keep_their_public_key() {
    let folder = Folder::new();
    let ssh = public_key(&folder.run("ssh-keygen -q -t ed25519 -N '' -f k; cat k"));
    assert!(folder.run("cut -d ' ' -f 2 k.pub | base64 -d").ends_with(ssh.raw()));
    let age = public_key(&folder.run("age-keygen | tee identity"));
    let recipient =
        wire::Bytes64(age.raw().to_vec()).to_string().parse::<crypto::backup::Recipient>();
    assert_eq!(
        folder.run("age-keygen -y identity"),
        format!("{}\n", recipient.unwrap()).as_bytes()
    );
}

#[test]
fn a_jwk_must_have_matching_halves() {
    use Algorithm::{EcdsaP256, EcdsaP521, EcdsaSecp256k1, Ed25519, MlDsa44, X25519};
    for algorithm in [EcdsaP256, EcdsaP521, EcdsaSecp256k1, Ed25519, X25519, MlDsa44] {
        let [key, other] = [algorithm; 2].map(|it| crypto::key::Key::generate(it).unwrap());
        let mut jwk = json!(key.public().unwrap().jwk());
        assert!(import("", jwk.to_string().as_bytes()).unwrap_err().contains("public JWK"));
        let private = if algorithm == MlDsa44 { "priv" } else { "d" };
        jwk[private] = other.stored().expose(|it| URL_SAFE_NO_PAD.encode(it)).into();
        assert!(import("", jwk.to_string().as_bytes()).unwrap_err().contains("inconsistent"));
        jwk[private] = key.stored().expose(|it| URL_SAFE_NO_PAD.encode(it)).into();
        assert_eq!(
            public_key(json!({"keys": [jwk]}).to_string().as_bytes()),
            key.public().unwrap()
        );
        let bare = key.stored().expose(|it| import(&format!("--algorithm {algorithm}"), it));
        assert_eq!(bare.unwrap().public(), key.public());
    }
    let jwk = json!({"kty": "oct", "alg": "HS384", "k": URL_SAFE_NO_PAD.encode([7; 48])});
    let key = import("", jwk.to_string().as_bytes()).unwrap();
    assert_eq!(
        (key.algorithm(), key.stored().expose(<[u8]>::to_vec)),
        (Algorithm::HmacSha384, vec![7; 48])
    );
}

#[test]
fn a_file_that_does_not_fit_is_named_and_never_becomes_an_hmac_secret() {
    let folder = Folder::new();
    for (script, expected) in [
        ("openssl genrsa 1024 | tee k", "RSA key of 1024 bits"),
        ("openssl pkey -in k -pubout -outform DER", "a public key"),
        ("openssl req -x509 -key k -subj /CN=a -outform DER", "a certificate"),
        ("openssl genrsa -primes 3 2048", "more than two primes"),
        ("openssl genpkey -algorithm ed448", "Ed448"),
        ("openssl genpkey -algorithm ed25519", "a key of ed25519, not of hmac-sha256"),
        ("openssl genpkey -algorithm ed25519 -outform DER", "a key of ed25519"),
        ("openssl ecparam -name brainpoolP256r1 -genkey | openssl ec -no_public", "P-256, P-384"),
        ("openssl ecparam -name brainpoolP256r1 -genkey -param_enc explicit", "P-256, P-384"),
        ("chmod 600 k; ssh-keygen -y -f k", "SSH public key"),
        (r#"echo '{"kty": "oct",}'"#, "not a valid JSON object"),
        (r#"echo '{"crv": "P-256"}'"#, "`kty`"),
        (r"age-keygen | tr '\n' '\r'", "a key of x25519"),
        ("age-keygen; age-keygen", "2 keys"),
        ("age-keygen | age-keygen -y", "age recipient"),
    ] {
        let error = import("--algorithm hmac-sha256", &folder.run(script)).unwrap_err();
        assert!(error.contains(expected), "{script}: {error}");
    }
    import("--algorithm aes-256-gcm", &[1; 32]).unwrap();
    assert_eq!(
        import("--algorithm aes-256-gcm", &[1; 33]).unwrap_err(),
        "cannot read FILE: its 33 bytes are no key of aes-256-gcm, which takes 32 bytes"
    );
}

#[test]
fn certificates_are_read_directly_or_after_the_suggested_command() {
    let folder = Folder::new();
    let pem = folder.run("openssl req -x509 -newkey ed25519 -nodes -keyout k -subj /CN=a | tee c");
    let read = |file: &[u8]| files::pem::certificates(file).map(String::into_bytes);
    for form in ["openssl x509 -in c -outform DER", "iconv -t UTF-16 c"] {
        assert_eq!(read(&folder.run(form)).unwrap(), pem, "{form}");
    }
    for form in [
        "openssl crl2pkcs7 -nocrl -certfile c",
        "openssl crl2pkcs7 -nocrl -certfile c -outform DER",
        "openssl crl2pkcs7 -nocrl -certfile c | sed s/PKCS7/CERTIFICATE/",
        "openssl pkcs12 -export -in c -inkey k -passout pass:",
        "openssl x509 -in c -addtrust serverAuth",
        "base64 c",
        "grep -v CERTIFICATE c",
    ] {
        let error = read(&folder.run(&format!("{form} | tee FILE"))).unwrap_err().to_string();
        assert_eq!(read(&folder.follow_advice(&error)).unwrap(), pem, "{form}");
    }
}
