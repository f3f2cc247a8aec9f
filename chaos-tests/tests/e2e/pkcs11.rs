//! Runs the tests in `chaos-tests/pkcs11`, which load the PKCS#11 library into real programs.

use crate::e2e::support::pytest::python_tests;

python_tests! {
    "STRONGROOM_PKCS11_PYTHON", "pkcs11";
    versions_permissions_and_credentials: "test_cluster.py", 1;
    mechanisms_work_as_in_softhsm: "test_mechanisms.py", 1;
    the_library_is_a_good_guest_in_a_c_program: "test_process.py", 1;
    programs_follow_the_recipes: "test_programs.py", 3;
    a_setgid_program_ignores_the_environment: "test_setuid.py", 1;
}
