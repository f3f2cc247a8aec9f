use std::io::{Cursor, Read, Seek, SeekFrom, Write};

use proptest::prelude::*;

use super::*;

const GOLDEN_CHUNK: &str = "e24f955e84451e5f99a95b1a4ca398fda6a377f1";

fn data_key(byte: u8) -> DataKey {
    DataKey::new(vec![byte; 32].into()).unwrap()
}

/// Returns bytes that differ from chunk to chunk.
fn pattern(size: usize) -> Vec<u8> {
    let mut bytes = Vec::from_iter(0..251).repeat(size / 251 + 1);
    bytes.truncate(size);
    bytes
}

fn encrypted(plaintext: &[u8]) -> Vec<u8> {
    let mut writer = FileWriter::new(&data_key(9), b"wrapped", Vec::new()).unwrap();
    writer.write_all(plaintext).unwrap();
    writer.finish().unwrap()
}

fn open<R: Read>(mut source: R) -> io::Result<FileReader<R>> {
    Ok(FileReader::new(&FileHeader::read(&mut source)?, &data_key(9), source))
}

fn decrypted(source: impl Read) -> io::Result<Vec<u8>> {
    let mut plaintext = Vec::new();
    open(source)?.read_to_end(&mut plaintext)?;
    Ok(plaintext)
}

fn format_error<T>(result: io::Result<T>) -> FormatError {
    result.err().expect("it fails").downcast().unwrap()
}

/// Moves at most 5,000 bytes at a time, and is interrupted before each call. It fails once, at the
/// call `fails_at`.
struct Unreliable<T> {
    inner: T,
    calls: usize,
    fails_at: usize,
}

impl<T> Unreliable<T> {
    fn new(inner: T, fails_at: usize) -> Self {
        Self { inner, calls: 0, fails_at }
    }

    fn limit(&mut self, size: usize) -> io::Result<usize> {
        self.calls += 1;
        if self.calls == self.fails_at {
            Err(io::ErrorKind::TimedOut.into())
        } else if self.calls % 2 == 1 {
            Err(io::ErrorKind::Interrupted.into())
        } else {
            Ok(size.min(5000))
        }
    }
}

impl<T: Read> Read for Unreliable<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let size = self.limit(buffer.len())?;
        self.inner.read(&mut buffer[..size])
    }
}

impl<T: Write> Write for Unreliable<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let size = self.limit(bytes.len())?;
        self.inner.write(&bytes[..size])
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

#[test]
fn sizes_around_chunk_boundaries_round_trip() {
    for size in [0, 1, CHUNK_BYTES - 1, CHUNK_BYTES, CHUNK_BYTES + 1, 2 * CHUNK_BYTES, 200_000] {
        let plaintext = pattern(size);
        let target = Unreliable::new(Vec::new(), 0);
        let mut writer = FileWriter::new(&data_key(9), b"wrapped", target).unwrap();
        for piece in plaintext.chunks(30_000) {
            writer.write_all(piece).unwrap();
            assert_eq!(writer.write(b"").unwrap(), 0);
            writer.flush().unwrap();
        }
        let file = writer.finish().unwrap().inner;
        assert!(decrypted(Unreliable::new(&file[..], 0)).unwrap() == plaintext, "{size}");
        assert_eq!(open(Cursor::new(file)).unwrap().plaintext_len().unwrap(), size as u64);
    }
}

#[test]
fn the_format_does_not_change() {
    let mut writer = FileWriter::with_salt(&data_key(9), b"wrapped", [7; 16], Vec::new()).unwrap();
    writer.write_all(b"dawn").unwrap();
    let head = format!("{}01{}{}", hex::encode(MAGIC), "00000007", hex::encode("wrapped"));
    let expected = format!("{head}{}{GOLDEN_CHUNK}", "07".repeat(16));
    assert_eq!(hex::encode(writer.finish().unwrap()), expected);
}

#[test]
fn header_can_be_rewrapped_repeatedly() {
    let chunk = hex::decode(GOLDEN_CHUNK).unwrap();
    let mut header = FileHeader::new(b"wrapped".into(), [7; 16]).unwrap();
    assert!(!header.was_rewrapped());
    for wrapped in [&b"longer than before"[..], b"short"] {
        let mut head = header.rewrapped(wrapped).unwrap();
        header = FileHeader::read(&mut &head[..]).unwrap();
        assert_eq!((header.wrapped_key(), header.was_rewrapped()), (wrapped, true));
        assert_eq!(decrypted(head.chain(&chunk[..])).unwrap(), b"dawn");
        assert_eq!(format_error(decrypted(&head[..head.len() - 1])), FormatError::TruncatedFile);
        *head.last_mut().unwrap() ^= 1;
        assert_eq!(format_error(decrypted(head.chain(&chunk[..]))), FormatError::ModifiedFile);
    }
}

#[test]
fn truncation_is_found_at_every_chunk_boundary_and_between() {
    let file = encrypted(&vec![5; 2 * CHUNK_BYTES + 100]);
    let head = file.len() - (2 * CHUNK_BYTES + 100 + 3 * TAG_BYTES);
    let boundaries = [0, 1, 2].map(|chunks| head + chunks * ENCRYPTED_CHUNK_BYTES);
    let others = [head + 7, boundaries[1] + 1, boundaries[2] + TAG_BYTES, file.len() - 1];
    for cut in (0..head).chain(boundaries).chain(others) {
        assert!(decrypted(&file[..cut]).is_err(), "cut to {cut}");
        let length = open(Cursor::new(&file[..cut])).and_then(|mut file| file.plaintext_len());
        assert!(length.is_err(), "cut to {cut}");
    }
}

#[test]
fn reordered_repeated_and_appended_chunks_are_found() {
    let file = encrypted(&pattern(3 * CHUNK_BYTES));
    let (head, chunks) = file.split_at(file.len() - 3 * ENCRYPTED_CHUNK_BYTES);
    let chunks: Vec<&[u8]> = chunks.chunks(ENCRYPTED_CHUNK_BYTES).collect();
    let orders: [&[usize]; 5] = [&[1, 0, 2], &[0, 0, 2], &[0, 2], &[2], &[0, 1, 2, 2]];
    for order in orders {
        let body: Vec<&[u8]> = order.iter().map(|index| chunks[*index]).collect();
        assert!(decrypted(head.chain(&body.concat()[..])).is_err(), "{order:?}");
    }
    assert!(decrypted(file.chain(&b"x"[..])).is_err());
}

#[test]
fn every_byte_of_a_small_file_counts() {
    let file = encrypted(b"plaintext");
    for at in 0..file.len() {
        let mut bad = file.clone();
        bad[at] ^= 1 << (at % 8);
        assert!(decrypted(&bad[..]).is_err(), "byte {at}");
    }
    let mut source = &file[..];
    let header = FileHeader::read(&mut source).unwrap();
    let read = FileReader::new(&header, &data_key(8), source).read(&mut [0]);
    assert_eq!(format_error(read), FormatError::ModifiedFile);
}

#[test]
fn a_bad_chunk_is_never_returned_and_hides_no_other_range() {
    let plaintext = pattern(2 * CHUNK_BYTES + 10);
    let mut file = encrypted(&plaintext);
    let in_second_chunk = file.len() - 100;
    file[in_second_chunk] ^= 1;
    let mut reader = open(Cursor::new(file)).unwrap();
    let mut read = Vec::new();
    assert_eq!(format_error(reader.read_to_end(&mut read)), FormatError::ModifiedFile);
    assert!(read == plaintext[..CHUNK_BYTES]);
    assert!(reader.read(&mut [0]).is_err(), "it neither skips the chunk nor ends");
    reader.seek(SeekFrom::End(-11)).unwrap();
    assert!(reader.read(&mut [0]).is_err());
    reader.seek(SeekFrom::End(-10)).unwrap();
    read.clear();
    reader.read_to_end(&mut read).unwrap();
    assert_eq!(read, plaintext[2 * CHUNK_BYTES..]);
}

#[test]
fn an_unfinished_or_failed_file_is_rejected() {
    for size in [0, CHUNK_BYTES, 2 * CHUNK_BYTES, 2 * CHUNK_BYTES + 1] {
        let mut file = Vec::new();
        let mut writer = FileWriter::new(&data_key(9), b"wrapped", &mut file).unwrap();
        writer.write_all(&pattern(size)).unwrap();
        writer.flush().unwrap();
        drop(writer);
        assert!(decrypted(&file[..]).is_err(), "{size}");
    }
    let mut target = Unreliable::new(Vec::new(), 6);
    let mut writer = FileWriter::new(&data_key(9), b"wrapped", &mut target).unwrap();
    assert!(writer.write_all(&pattern(CHUNK_BYTES + 1)).is_err());
    assert!(writer.write(b"x").is_err() && writer.finish().is_err());
    assert_eq!(target.calls, 6, "nothing follows a partial chunk");
}

#[test]
fn the_chunk_counter_does_not_wrap() {
    assert!(nonce(u32::MAX.into(), true).is_ok());
    assert_eq!(nonce(1 << 32, true).err(), Some(FormatError::TooManyChunks));
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn seeks_and_reads_behave_as_on_the_plaintext(
        chunks in 0..3_usize,
        extra in prop_oneof![Just(0), 0..CHUNK_BYTES],
        steps in prop::collection::vec((0..4_u8, -3..4_i64, -2..3_i64, 0..80_000_u64), 1..10),
    ) {
        let mut model = Cursor::new(pattern(chunks * CHUNK_BYTES + extra));
        let mut source = Cursor::new([&b"other data"[..], &encrypted(model.get_ref())].concat());
        source.set_position(10);
        let mut reader = open(source).unwrap();
        for (kind, chunk, offset, size) in steps {
            let distance = chunk * 65_536 + offset;
            let start = SeekFrom::Start(distance.unsigned_abs());
            let seeks = [start, SeekFrom::Current(distance), SeekFrom::End(distance)];
            if let Some(seek) = seeks.get(usize::from(kind)) {
                prop_assert_eq!(reader.seek(*seek).ok(), model.seek(*seek).ok());
            }
            let mut expected = Vec::new();
            let mut read = Vec::new();
            (&mut model).take(size).read_to_end(&mut expected).unwrap();
            (&mut reader).take(size).read_to_end(&mut read).unwrap();
            prop_assert!(read == expected);
        }
    }
}
