#![allow(warnings)]
use crypto::{key::*, *};
use terms::*;
fn main() {
    for a in
        ["ml-dsa-44", "ml-dsa-65", "ml-dsa-87", "ml-kem-768", "ml-kem-1024", "x-wing", "x25519"]
    {
        let r = |n: &str| std::fs::read(format!("/tmp/crypto-x/{a}.{n}")).unwrap();
        let w = |n: &str, b: &[u8]| std::fs::write(format!("/tmp/crypto-x/{a}.{n}"), b).unwrap();
        let al: Algorithm = a.parse().unwrap();
        let k = Key::import(al, &SecretBytes::from_zeroizing(r("key").into())).unwrap();
        let p = k.public().unwrap();
        w("spki", &p.spki());
        k.export(KeyFormat::Pkcs8).unwrap().expose(|b| w("p8", b));
        if al.family() == Family::MlDsa {
            for c in ["", "ctx"] {
                assert!(p.verify(
                    Scheme::MlDsa,
                    Signed::Message(b"m"),
                    c.as_bytes(),
                    Encoding::Raw,
                    &r(&format!("sig{c}"))
                ));
                w(
                    &format!("our{c}"),
                    &k.sign(Scheme::MlDsa, Signed::Message(b"m"), c.as_bytes(), Encoding::Raw)
                        .unwrap(),
                );
            }
            let s = x509::Subject::parse("CN=a,O=b", &["dns:a".into()]).unwrap();
            w("crt", x509::self_signed(&k, &s, 1..2000000000, true).unwrap().as_bytes());
            w("csr", x509::csr(&k, &s).unwrap().as_bytes());
        } else {
            seal::open(&k, b"info", &r("sealed")).unwrap().expose(|b| assert_eq!(b, b"secret"));
            w("our", &seal::seal(p.raw(), b"info", b"ours").unwrap());
        }
    }
}
