//! Opens encrypted files of any size. Each has a data key of its own, which is never cached.

use std::io::{self, Read, Seek, Write};

use wire::Decrypt;

use super::Envelopes;
use super::requests::new_data_key;
use crate::Error;
use crate::formats::file::{FileHeader, FileReader, FileWriter};
use crate::formats::{DataKey, FormatError};

/// The options of an encrypted file. Reading needs the same `aad` and `context` as writing.
#[derive(Clone, Copy, Debug, Default)]
pub struct FileOptions<'a> {
    /// Additional authenticated data, such as the file's name.
    pub aad: &'a [u8],
    /// The context, which a derived key requires.
    pub context: &'a [u8],
    /// Reads even if the key or its version is compromised.
    pub accept_compromised: bool,
}

impl Envelopes {
    /// Starts a file in the format of `strongroom encrypt`. `max_age` does not end an open file.
    ///
    /// Writers and readers use blocking I/O, so use them in `spawn_blocking`. `SyncIoBridge` of
    /// `tokio-util` adapts an asynchronous target or source.
    ///
    /// ```no_run
    /// use std::fs::File;
    /// use std::io::{self, Read, Seek, SeekFrom};
    /// use client::FileOptions;
    ///
    /// # async fn example(envelopes: client::Envelopes) -> Result<(), Box<dyn std::error::Error>> {
    /// let options = FileOptions { aad: b"upload 3", ..FileOptions::default() };
    /// let target = File::create("upload.sealed")?;
    /// let mut writer = envelopes.writer("customer-17", target, &options).await?;
    /// tokio::task::spawn_blocking(move || {
    ///     io::copy(&mut File::open("upload")?, &mut writer)?;
    ///     writer.finish()?.sync_all()
    /// })
    /// .await??;
    ///
    /// let source = File::open("upload.sealed")?;
    /// let mut reader = envelopes.reader("customer-17", source, &options).await?;
    /// let range = tokio::task::spawn_blocking(move || {
    ///     let mut range = vec![0; 200_000];
    ///     reader.seek(SeekFrom::Start(2_500_000_000))?;
    ///     reader.read_exact(&mut range).map(|()| range)
    /// })
    /// .await??;
    /// # Ok(())
    /// # }
    /// ```
    pub async fn writer<W: Write>(
        &self,
        key: &str,
        target: W,
        options: &FileOptions<'_>,
    ) -> Result<FileWriter<W>, Error> {
        let created = new_data_key(&self.client, key, options.aad, options.context).await;
        let (data_key, created) = self.evict_if_refused(key, None, created)?;
        Ok(FileWriter::new(&data_key, &created.ciphertext.0, target)?)
    }

    /// Opens a file of `key` for reading and seeking. It verifies the last chunk, so a truncated
    /// file fails here.
    pub async fn reader<R: Read + Seek + Send + 'static>(
        &self,
        key: &str,
        source: R,
        options: &FileOptions<'_>,
    ) -> Result<FileReader<R>, Error> {
        let mut reader = self.sequential_reader(key, source, options).await?;
        read_blocking(move || reader.plaintext_len().map(|_| reader)).await
    }

    /// Opens a file of `key` from a source that cannot seek, such as a pipe. A truncated file fails
    /// only when a read reaches its end.
    pub async fn sequential_reader<R: Read + Send + 'static>(
        &self,
        key: &str,
        mut source: R,
        options: &FileOptions<'_>,
    ) -> Result<FileReader<R>, Error> {
        let (header, source) =
            read_blocking(move || FileHeader::read(&mut source).map(|header| (header, source)))
                .await?;
        let data_key = self.file_key(key, header.wrapped_key(), options).await?;
        Ok(FileReader::new(&header, &data_key, source))
    }

    async fn file_key(
        &self,
        key: &str,
        wrapped: &[u8],
        options: &FileOptions<'_>,
    ) -> Result<DataKey, Error> {
        let item = Decrypt {
            ciphertext: wrapped.to_vec().into(),
            aad: options.aad.to_vec().into(),
            context: options.context.to_vec().into(),
            accept_compromised: options.accept_compromised,
            ..Decrypt::default()
        };
        let response = self.client.decrypt(key, &item).await;
        let plaintext = self.evict_if_refused(key, Some(wrapped), response)?.plaintext;
        Ok(DataKey::new(plaintext.into_zeroizing())?)
    }

    fn evict_if_refused<T>(
        &self,
        key: &str,
        wrapped: Option<&[u8]>,
        response: Result<T, Error>,
    ) -> Result<T, Error> {
        response
            .inspect_err(|error| self.evict_refused(|refusals| refusals.add(key, wrapped, error)))
    }
}

async fn read_blocking<T: Send + 'static>(
    read: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> Result<T, Error> {
    let result = tokio::task::spawn_blocking(read).await.unwrap_or_else(|error| Err(error.into()));
    result.map_err(|error| match error.downcast::<FormatError>() {
        Ok(error) => error.into(),
        Err(error) => Error::Local(format!("cannot read the encrypted file: {error}")),
    })
}
