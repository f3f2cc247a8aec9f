import java.nio.ByteBuffer;
import java.security.GeneralSecurityException;
import java.security.SecureRandom;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import javax.crypto.AEADBadTagException;
import javax.crypto.Cipher;
import javax.crypto.spec.GCMParameterSpec;
import javax.crypto.spec.SecretKeySpec;
import strongroom.ApiException;
import strongroom.model.DataKeyRequest;
import strongroom.model.Decrypt;
import strongroom.model.DecryptBatch;
import strongroom.model.PlaintextResult;

/** Writes and reads envelopes: a 2-byte length, the encrypted data key, a nonce, and the AES-256-GCM body. */
final class Envelopes {
    /** A plaintext or an envelope, with the name of its key and the data that it is bound to. */
    record Item(String key, byte[] aad, byte[] localAad, byte[] data) {}

    sealed interface Outcome {}

    record Decrypted(byte[] plaintext) implements Outcome {}

    record Rejected(String reason) implements Outcome {}

    private record Parts(byte[] encryptedKey, byte[] nonce, byte[] body) {}

    private static final int DATA_KEY_BYTES = 32;
    private static final int NONCE_BYTES = 12;
    private static final int TAG_BYTES = 16;
    private static final SecureRandom RANDOM = new SecureRandom();

    private final Cluster kms;

    Envelopes(Cluster kms) {
        this.kms = kms;
    }

    /** Returns an envelope under a new data key. */
    byte[] encrypt(Item plain) throws ApiException, GeneralSecurityException, InterruptedException {
        var request = new DataKeyRequest().bits(8L * DATA_KEY_BYTES).aad(plain.aad());
        var dataKey = kms.call(keys -> keys.makeDataKey(plain.key(), request));
        var nonce = new byte[NONCE_BYTES];
        RANDOM.nextBytes(nonce);
        byte[] body = gcm(Cipher.ENCRYPT_MODE, dataKey.getPlaintext(), nonce, plain.localAad()).doFinal(plain.data());
        byte[] encryptedKey = dataKey.getCiphertext();
        var envelope = ByteBuffer.allocate(Short.BYTES + encryptedKey.length + NONCE_BYTES + body.length);
        return envelope.putShort((short) encryptedKey.length).put(encryptedKey).put(nonce).put(body).array();
    }

    /** Decrypts up to 1,000 envelopes of any keys with one request. Each fails on its own. */
    List<Outcome> decryptPage(List<Item> page) throws ApiException, GeneralSecurityException, InterruptedException {
        var parsed = page.stream().map(sealed -> split(sealed.data())).toList();
        var batch = new ArrayList<Decrypt>();
        for (int index = 0; index < page.size(); index++) {
            byte[] aad = page.get(index).aad();
            parsed.get(index).ifPresent(parts -> batch.add(new Decrypt().ciphertext(parts.encryptedKey()).aad(aad)));
        }
        List<PlaintextResult> results = batch.isEmpty()
                ? List.of()
                : kms.call(keys -> keys.decryptAnyBatch(new DecryptBatch().batch(batch))).getResults();
        var dataKeys = results.iterator();
        var outcomes = new ArrayList<Outcome>();
        for (int index = 0; index < page.size(); index++) {
            var parts = parsed.get(index);
            outcomes.add(parts.isPresent()
                    ? decryptBody(page.get(index), parts.get(), dataKeys.next())
                    : new Rejected("the envelope is truncated or damaged"));
        }
        return outcomes;
    }

    private static Optional<Parts> split(byte[] envelope) {
        int length = envelope.length < Short.BYTES ? 0 : Short.toUnsignedInt(ByteBuffer.wrap(envelope).getShort());
        int nonceAt = Short.BYTES + length;
        int bodyAt = nonceAt + NONCE_BYTES;
        if (length == 0 || envelope.length < bodyAt + TAG_BYTES) {
            return Optional.empty();
        }
        return Optional.of(new Parts(
                Arrays.copyOfRange(envelope, Short.BYTES, nonceAt),
                Arrays.copyOfRange(envelope, nonceAt, bodyAt),
                Arrays.copyOfRange(envelope, bodyAt, envelope.length)));
    }

    private static Outcome decryptBody(Item sealed, Parts parts, PlaintextResult dataKey)
            throws GeneralSecurityException {
        if (dataKey.getProblem() != null) {
            return new Rejected(dataKey.getProblem().getCode() + ": " + dataKey.getProblem().getDetail());
        }
        // The cluster finds the key by the ciphertext, so it also decrypts another customer's envelope.
        if (!dataKey.getKey().equals(sealed.key())) {
            return new Rejected("the envelope belongs to another key");
        }
        if (dataKey.getPlaintext().length != DATA_KEY_BYTES) {
            return new Rejected("the data key must have 256 bits");
        }
        try {
            var cipher = gcm(Cipher.DECRYPT_MODE, dataKey.getPlaintext(), parts.nonce(), sealed.localAad());
            return new Decrypted(cipher.doFinal(parts.body()));
        } catch (AEADBadTagException _) {
            return new Rejected("the envelope is damaged, or its local_aad is wrong");
        }
    }

    private static Cipher gcm(int mode, byte[] key, byte[] nonce, byte[] localAad) throws GeneralSecurityException {
        var cipher = Cipher.getInstance("AES/GCM/NoPadding");
        cipher.init(mode, new SecretKeySpec(key, "AES"), new GCMParameterSpec(8 * TAG_BYTES, nonce));
        cipher.updateAAD(localAad);
        return cipher;
    }
}
