//! Damages a real chain in each way, and checks that reading it names the file.

use backup_store::Increment;
use crypto::backup::DecryptingReader;
use model::IncrementSecret;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn gaps_and_damaged_increments_are_named() {
    let mut test = BackupCluster::start(&["backups"]).await;
    for name in ["a", "b", "c"] {
        test.create_key(name).await;
    }
    test.cluster.stop_node(NodeId(1)).await;
    let chain = test.chains("backups").remove(0);
    let files = list(&chain);
    let [.., middle, last] = &files[..] else { panic!("{files:?}") };
    let originals: BTreeMap<_, _> =
        files.iter().map(|path| (path, fs::read(path).unwrap())).collect();
    let tolerant = Selection { accepts_incomplete: true, ..Selection::default() };
    let expect = |named: &Path, cause: &str, keys: &[&str]| {
        let read = test.read("backups", Selection::default());
        let Err(BackupFailure::Damaged(error)) = read else { panic!("{cause}: {:?}", read.err()) };
        assert!(error.contains(file_name(named)) && error.contains(cause), "{cause}: {error}");
        let partial = test.read("backups", tolerant).unwrap();
        assert_eq!(key_names(&partial), keys, "{cause}");
        assert!(error.starts_with(&partial.chain.unwrap().problems[0]), "{error}");
        for path in list(&chain) {
            fs::remove_file(path).unwrap();
        }
        for (path, bytes) in &originals {
            fs::write(path, bytes).unwrap();
        }
    };

    fs::remove_file(middle).unwrap();
    expect(last, "gap", &["a"]);
    for length in [0, 40, originals[last].len() - 1] {
        fs::write(last, &originals[last][..length]).unwrap();
        expect(last, "truncated", &["a", "b"]);
    }
    fs::write(middle, &originals[last]).unwrap();
    fs::write(last, &originals[middle]).unwrap();
    expect(middle, "out of order", &["a"]);
    let renamed = chain.join("copy.increment");
    fs::rename(last, &renamed).unwrap();
    expect(&renamed, "renamed", &["a", "b"]);
    // A cluster that starts from an old copy of its data uses the same log indexes again.
    let mut parts: Vec<_> = file_name(middle).split('-').collect();
    parts[2] = "20990101T000000.000Z";
    parts[4] = "000000000000.increment";
    let repeated = chain.join(parts.join("-"));
    fs::copy(middle, &repeated).unwrap();
    expect(&repeated, "an old copy of its data", &["a", "b", "c"]);

    let mut plaintext = Vec::new();
    let mut reader = DecryptingReader::start(&test.identities, &originals[last][..]).unwrap();
    reader.read_to_end(&mut plaintext).unwrap();
    let mut increment: Increment = trust::decode(&plaintext[8..plaintext.len() - 32]).unwrap();
    let intact = test.read("backups", Selection::default()).unwrap();
    let replace_last = |increment: &Increment, secret: &IncrementSecret| {
        let file = increment.encrypt(secret, &test.identities.recipients()).unwrap();
        fs::remove_file(last).unwrap();
        fs::write(chain.join(file.name.to_string()), file.bytes).unwrap();
        chain.join(file.name.to_string())
    };
    expect(&replace_last(&increment, &IncrementSecret([7; 32])), "forged", &["a", "b"]);
    // A writer that missed a record has the right secret, but not the right digest.
    increment.delta.records.remove(0);
    let secret = view::increment_secret(&intact.records).unwrap().unwrap();
    expect(&replace_last(&increment, &secret), "do not match its digest", &["a", "b"]);

    let base = intact.chain.unwrap().full_backup;
    fs::remove_file(test.path("backups").join(&base)).unwrap();
    let error = test.read("backups", tolerant).unwrap_err().to_string();
    assert!(error.contains(&format!("the full backup {base} is missing")), "{error}");
}
