//! Runs the manual's recipes for databases and storage systems, from `chaos-tests/databases`.

use crate::e2e::support::pytest::python_tests;

python_tests! {
    "STRONGROOM_PROTOCOL_PYTHON", "databases";
    seaweedfs_follows_its_key: "test_seaweedfs.py", 1;
    restic_follows_its_key: "test_key_commands.py::test_restic", 1;
    luks_follows_its_key: "test_key_commands.py::test_luks", 1;
    the_requests_of_ceph_and_kroxylicious_pass: "test_replayed.py", 1;
}

python_tests! {
    "STRONGROOM_TINK_PYTHON", "databases";
    tink_keysets_follow_their_keys: "test_tink.py", 1;
}

python_tests! {
    "STRONGROOM_PARQUET_PYTHON", "databases";
    parquet_columns_follow_their_keys: "test_parquet.py", 1;
}
