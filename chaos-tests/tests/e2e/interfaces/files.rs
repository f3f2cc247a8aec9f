//! Tests `--out` with special files, and decrypting the file format with the documented Python
//! reader.

use std::fs;
use std::path::Path;

use chaos_tests::dev_cluster::{ClusterOptions, DevCluster};
use chaos_tests::joining_node::{output_text, run};
use tokio::process::Command;

/// Runs a bash script in `folder`, with `strongroom` on `PATH` and the cluster's credentials set.
/// Returns its stdout.
pub(super) async fn shell(cluster: &DevCluster, folder: &Path, lines: &str) -> String {
    let output = run(&mut shell_command(cluster, folder, &["bash"], lines)).await;
    assert!(output.status.success(), "{lines}\n{}", output_text(&output));
    String::from_utf8(output.stdout).expect("text")
}

fn shell_command(cluster: &DevCluster, folder: &Path, bash: &[&str], lines: &str) -> Command {
    let program = chaos_tests::dev_cluster::binary();
    let program = program.parent().expect("the path has a parent").display().to_string();
    let path = std::env::var("PATH").expect("there is a PATH");
    let mut command = Command::new(bash[0]);
    command.args(&bash[1..]).args(["-ec", lines]).current_dir(folder);
    command.env("PATH", format!("{program}:{path}"));
    command.env("STRONGROOM_ADDR", format!("https://{}", cluster.nodes[0].address));
    command.env("STRONGROOM_TOKEN", &cluster.token).env("STRONGROOM_CACERT", &cluster.ca);
    command
}

/// Starts a cluster, and writes a file named `plain` and its encrypted form `sealed` into `folder`.
/// Returns the cluster and the plaintext.
async fn cluster_with_encrypted_file(folder: &Path) -> (DevCluster, Vec<u8>) {
    let cluster = DevCluster::start(&ClusterOptions::default()).await;
    let plain: Vec<u8> = (0..200_000_u32).map(|at| (at % 251) as u8).collect();
    fs::write(folder.join("plain"), &plain).expect("written");
    let encrypt = "strongroom key create k; strongroom encrypt -k k --aad x plain --out sealed";
    shell(&cluster, folder, encrypt).await;
    (cluster, plain)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn output_goes_to_descriptors_and_the_documented_reader_decrypts() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let (cluster, plain) = cluster_with_encrypted_file(folder).await;

    // `--out` accepts each way of naming an open file descriptor, and writes at its current offset.
    for out in ["-", "/dev/stdout", "/dev/fd/1", "/dev/fd/7"] {
        let lines = format!(
            "{{ echo before >&7; strongroom decrypt --aad x sealed --out {out} >&7; echo after >&7; }} 7>out
             {{ echo before; cat plain; echo after; }} | cmp - out"
        );
        shell(&cluster, folder, &lines).await;
    }
    shell(&cluster, folder, "strongroom decrypt --aad x sealed --out /dev/stdout | cmp - plain")
        .await;
    let substituted =
        "strongroom decrypt --aad x sealed --out >(cat > through); wait $!; cmp through plain";
    shell(&cluster, folder, substituted).await;
    let closed = "strongroom decrypt --aad x sealed --out /dev/fd/9 2>&1 && exit 1; true";
    assert!(shell(&cluster, folder, closed).await.contains("/dev/fd/9: no such descriptor"));

    read_in_python(&cluster, folder, &plain).await;
}

/// Decrypts files with the example Python program from docs/reference/file-format.md.
async fn read_in_python(cluster: &DevCluster, folder: &Path, plain: &[u8]) {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/reference/file-format.md");
    let page = fs::read_to_string(page).expect("the page is part of the checkout");
    let (_, program) = page.split_once("```python\n").expect("it has a program");
    let (program, _) = program.split_once("```").expect("the code block is closed");
    fs::write(folder.join("read.py"), program).expect("written");
    let python = std::env::var("STRONGROOM_PYTHON").unwrap_or_else(|_| "python3".into());
    shell(cluster, folder, &format!("{python} read.py sealed x > read")).await;
    assert!(
        fs::read(folder.join("read")).expect("the file exists") == plain,
        "it reads something else"
    );

    fs::write(folder.join("none"), "").expect("written");
    let empty = "strongroom encrypt -k k none --out empty; PYTHON read.py empty | cmp - none";
    shell(cluster, folder, &empty.replace("PYTHON", &python)).await;
    // The example Python decryption program must reject a truncated file and the wrong AAD.
    let cut =
        "head -c 150000 sealed > cut; ! PYTHON read.py cut x > read 2> why; grep InvalidTag why";
    shell(cluster, folder, &cut.replace("PYTHON", &python)).await;
    shell(cluster, folder, &format!("! {python} read.py sealed y > read 2> why; grep 422 why"))
        .await;
}

/// A bind-mounted file, such as a container secret, cannot be replaced by a rename, so `--out` must
/// overwrite it in place.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_mounted_file_is_overwritten_in_place() {
    let folder = tempfile::tempdir().expect("a folder");
    let folder = folder.path();
    let (cluster, _) = &cluster_with_encrypted_file(folder).await;
    fs::write(folder.join("mounted"), "a longer text than what comes".repeat(9000))
        .expect("written");
    fs::write(folder.join("behind"), "").expect("written");
    let lines = "mount --bind behind mounted
                 strongroom decrypt --aad x sealed --force --out mounted; cmp mounted plain; ls -A > names";
    let isolated = ["unshare", "--mount", "--map-root-user", "bash"];
    let output = run(&mut shell_command(cluster, folder, &isolated, lines)).await;
    assert!(output.status.success(), "{}", output_text(&output));
    assert_eq!(
        fs::read(folder.join("behind")).expect("the file exists"),
        fs::read(folder.join("plain")).expect("the file exists")
    );
    let names = fs::read_to_string(folder.join("names")).expect("the file exists");
    assert!(!names.contains(".tmp"), "a temporary file is left:\n{names}");
}
