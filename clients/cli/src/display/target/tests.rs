use std::os::unix::fs::{FileTypeExt, PermissionsExt, symlink};

use rustix::fs::{CWD, FileType, Mode, makedev, mknodat, setxattr};

use super::*;

fn names(directory: &Path) -> Vec<String> {
    let entries = fs::read_dir(directory).unwrap();
    let mut names: Vec<String> =
        entries.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

fn write(name: &Path, force: bool, text: &str) -> io::Result<()> {
    let taken = if force { OverwritePolicy::Always } else { OverwritePolicy::RequiresForce };
    let mut target = OutputTarget::open_with(name, 0o600, taken)?;
    target.write_all(text.as_bytes())?;
    target.finish()
}

#[test]
fn a_file_appears_complete_or_not_at_all() {
    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().join("plain");
    let mut target = OutputTarget::open_with(&name, 0o600, OverwritePolicy::RequiresForce).unwrap();
    target.write_all(b"half").unwrap();
    target.flush().unwrap();
    assert!(!name.exists());
    drop(target);
    assert_eq!(names(directory.path()), Vec::<String>::new());

    write(&name, false, "whole").unwrap();
    assert_eq!(names(directory.path()), ["plain"]);
    assert_eq!(fs::read(&name).unwrap(), b"whole");
}

#[test]
fn a_file_is_replaced_only_with_force() {
    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().join("plain");
    let mut late = OutputTarget::open_with(&name, 0o600, OverwritePolicy::RequiresForce).unwrap();
    late.write_all(b"late").unwrap();
    fs::write(&name, b"first").unwrap();
    assert!(write(&name, false, "other").is_err());
    let error = late.finish().unwrap_err().to_string();
    assert!(error.contains("plain: the file exists"), "it appeared in the meantime: {error}");
    assert_eq!(fs::read(&name).unwrap(), b"first");

    write(&name, true, "second").unwrap();
    assert_eq!(fs::read(&name).unwrap(), b"second");
    assert_eq!(names(directory.path()), ["plain"]);
}

#[test]
fn no_rename_method_overwrites() {
    for method in naming::RENAME_METHODS {
        let directory = tempfile::tempdir().unwrap();
        let [source, taken, free] = ["made", "taken", "free"].map(|it| directory.path().join(it));
        fs::write(&source, "made").unwrap();
        fs::write(&taken, "taken").unwrap();
        let error = naming::try_methods(&[method], &source, &taken).unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::AlreadyExists);
        assert_eq!(fs::read(&taken).unwrap(), b"taken");
        naming::try_methods(&[method], &source, &free).unwrap();
        assert_eq!(fs::read(&free).unwrap(), b"made");
    }
}

const EPERM: i32 = 1;
const EINVAL: i32 = 22;
const ENOSPC: i32 = 28;

fn fails<const WHY: i32>(_: &Path, _: &Path) -> io::Result<()> {
    Err(io::Error::from_raw_os_error(WHY))
}

#[test]
fn unsupported_rename_method_is_skipped() {
    let directory = tempfile::tempdir().unwrap();
    let [source, free] = ["made", "free"].map(|it| directory.path().join(it));
    fs::write(&source, "made").unwrap();
    let [.., last] = naming::RENAME_METHODS;
    naming::try_methods(&[fails::<EINVAL>, fails::<EPERM>, last], &source, &free).unwrap();
    assert_eq!(names(directory.path()), ["free"]);
    let error = naming::try_methods(&[fails::<ENOSPC>, last], &free, &source).unwrap_err();
    assert_eq!(error.kind(), io::ErrorKind::StorageFull, "a full disk must not trigger a fallback");
}

#[test]
fn pipe_is_written_but_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let pipe = directory.path().join("pipe");
    mknodat(CWD, &pipe, FileType::Fifo, Mode::from(0o600), 0).unwrap();
    for force in [false, true] {
        let reader = {
            let pipe = pipe.clone();
            let reader = std::thread::Builder::new().name("reader".into());
            reader.spawn(move || fs::read(pipe).unwrap()).unwrap()
        };
        write(&pipe, force, "through").unwrap();
        assert_eq!(reader.join().unwrap(), b"through");
        assert!(fs::metadata(&pipe).unwrap().file_type().is_fifo());
    }
    assert_eq!(names(directory.path()), ["pipe"]);
}

/// This test needs permission to create device nodes, which root has outside of most containers.
#[test]
fn device_is_written_but_not_replaced() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    let null =
        mknodat(CWD, path("null"), FileType::CharacterDevice, Mode::from(0o600), makedev(1, 3));
    // No driver can have this major number, so no real device is written.
    let number = makedev(4095, 7);
    let disk = mknodat(CWD, path("disk"), FileType::BlockDevice, Mode::from(0o600), number);
    null.and(disk).expect("this test needs the right to create devices");
    for force in [false, true] {
        write(&path("null"), force, "gone").unwrap();
        assert!(fs::metadata(path("null")).unwrap().file_type().is_char_device());
    }
    let error = write(&path("disk"), false, "x").unwrap_err().to_string();
    assert!(error.contains("--force overwrites it"), "{error}");
    assert!(write(&path("disk"), true, "x").is_err(), "it is opened, and has no driver");
    assert!(fs::metadata(path("disk")).unwrap().file_type().is_block_device());
    assert_eq!(names(directory.path()), ["disk", "null"]);
}

#[test]
fn links_are_followed() {
    let directory = tempfile::tempdir().unwrap();
    let path = |name: &str| directory.path().join(name);
    fs::create_dir(path("far")).unwrap();
    symlink("far/file", path("link")).unwrap();
    symlink("link", path("second")).unwrap();
    write(&path("second"), false, "new").unwrap();
    assert_eq!(fs::read(path("far/file")).unwrap(), b"new");
    assert!(write(&path("link"), false, "other").is_err(), "there is a file behind it now");
    write(&path("link"), true, "other").unwrap();
    assert_eq!(fs::read(path("far/file")).unwrap(), b"other");
    assert!(fs::symlink_metadata(path("link")).unwrap().is_symlink());
    assert_eq!(names(&path("far")), ["file"]);

    symlink("round", path("round")).unwrap();
    assert!(write(&path("round"), true, "x").is_err());
    symlink("/dev/stdout", path("log")).unwrap();
    assert_eq!(path_kind::find(&path("log")).unwrap(), PathKind::Descriptor(1));
}

#[test]
fn errors_name_the_file() {
    let directory = tempfile::tempdir().unwrap();
    let taken = directory.path().join("taken");
    fs::write(&taken, "").unwrap();
    let message = |target: Result<OutputTarget, CliError>| target.err().unwrap().to_string();
    assert!(
        message(OutputTarget::open(&taken, 0o600, false))
            .ends_with("taken: the file exists; --force replaces it")
    );
    assert!(message(OutputTarget::create(&taken, 0o600)).ends_with("taken: the file exists"));
    for (name, reason) in [("no/such", "No such file"), (".", "directory"), ("", "directory")] {
        let name = directory.path().join(name);
        let failure = OutputTarget::open(&name, 0o600, true).err().unwrap().to_string();
        assert!(
            failure.contains(&*name.to_string_lossy()) && failure.contains(reason),
            "{failure}"
        );
    }
}

#[test]
fn longest_file_name_is_accepted() {
    let directory = tempfile::tempdir().unwrap();
    let name = "n".repeat(255);
    write(&directory.path().join(&name), false, "x").unwrap();
    assert_eq!(names(directory.path()), [name]);
}

/// Covers a bind-mounted file and a file in an unwritable directory, which are both overwritten in
/// place.
#[test]
fn irreplaceable_file_is_overwritten_in_place() {
    let directory = tempfile::tempdir().unwrap();
    let [source, mounted] = ["made", "mounted"].map(|it| directory.path().join(it));
    fs::write(&source, "made").unwrap();
    fs::write(&mounted, "a longer text before").unwrap();
    let inode = fs::metadata(&mounted).unwrap().ino();
    fs::set_permissions(&source, fs::Permissions::from_mode(0o600)).unwrap();
    naming::overwrite(&source, &mounted).unwrap();
    assert_eq!(fs::read(&mounted).unwrap(), b"made");
    let metadata = fs::metadata(&mounted).unwrap();
    assert_eq!(
        (metadata.ino(), metadata.mode() & 0o777),
        (inode, 0o600),
        "others may not read it now"
    );

    let file = OpenOptions::new().write(true).open(&mounted).unwrap();
    let writer = BufWriter::new(file);
    let end = FinishStep::InPlace { emptied: false };
    let mut target = OutputTarget { name: mounted.clone(), writer, end };
    assert!(
        target.overwrites_input(&metadata)
            && !target.overwrites_input(&fs::metadata(&source).unwrap())
    );
    assert_eq!(fs::read(&mounted).unwrap(), b"made", "nothing was written yet");
    target.write_all(b"new").unwrap();
    target.finish().unwrap();
    assert_eq!(fs::read(&mounted).unwrap(), b"new");
}

#[test]
fn temporary_file_is_kept_if_it_is_the_only_copy() {
    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().join("plain");
    let (_, mut pending) = TemporaryOutput::begin(&name, 0o600, OverwritePolicy::Always).unwrap();
    pending.is_kept = true;
    let temporary = pending.temporary.clone();
    drop(pending);
    assert!(temporary.exists());
}

/// Encodes the ACL `user::rw- user:READER:r-- group::--- mask::r-- other::---` as Linux stores it.
fn acl_with_reader(reader: u32) -> Vec<u8> {
    const VERSION: u32 = 2;
    const NO_ID: u32 = u32::MAX;
    let entries: [(u16, u16, u32); 5] =
        [(0x01, 6, NO_ID), (0x02, 4, reader), (0x04, 0, NO_ID), (0x10, 4, NO_ID), (0x20, 0, NO_ID)];
    let mut acl = VERSION.to_le_bytes().to_vec();
    for (tag, permissions, id) in entries {
        acl.extend(tag.to_le_bytes());
        acl.extend(permissions.to_le_bytes());
        acl.extend(id.to_le_bytes());
    }
    acl
}

#[test]
fn a_replacement_keeps_the_mode_and_the_acl() {
    let directory = tempfile::tempdir().unwrap();
    let name = directory.path().join("token");
    let set_acl = |path: &Path, attribute: &str, reader: u32| {
        setxattr(path, attribute, &acl_with_reader(reader), XattrFlags::empty())
            .expect("this test needs a temporary directory that supports POSIX ACLs");
    };
    let mode_and_acl_after_replacement = |text: &str| {
        let mut target = OutputTarget::replace_keeping_access(&name).unwrap();
        target.write_all(text.as_bytes()).unwrap();
        target.finish().unwrap();
        assert_eq!(fs::read_to_string(&name).unwrap(), text);
        let mut acl = vec![0; ACL_BYTES_MAX];
        let length = getxattr(name.as_path(), ACL_ATTRIBUTE, &mut acl[..]).ok();
        (fs::metadata(&name).unwrap().mode() & 0o777, length.map(|length| acl[..length].to_vec()))
    };
    fs::write(&name, "first").unwrap();
    // The usual umask would remove the group's permission to write.
    fs::set_permissions(&name, fs::Permissions::from_mode(0o660)).unwrap();
    assert_eq!(mode_and_acl_after_replacement("second"), (0o660, None));

    // New files in the directory now inherit a reader that the old file does not have.
    set_acl(directory.path(), "system.posix_acl_default", 1001);
    assert_eq!(mode_and_acl_after_replacement("third"), (0o660, None));

    set_acl(&name, ACL_ATTRIBUTE, 1002);
    assert_eq!(mode_and_acl_after_replacement("fourth"), (0o640, Some(acl_with_reader(1002))));
}
