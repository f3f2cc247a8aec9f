import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.PrintStream;
import java.util.Base64;
import java.util.List;
import java.util.Scanner;

/** Encrypts or decrypts the lines of its input, each of which is a JSON array of rows. */
public final class Main {
    public static void main(String[] arguments) throws Exception {
        if (arguments.length != 1 || !List.of("encrypt", "decrypt").contains(arguments[0])) {
            throw new IllegalArgumentException("the argument must be encrypt or decrypt");
        }
        var envelopes = new Envelopes(new Cluster());
        var json = new ObjectMapper();
        var output = new PrintStream(System.out, true, UTF_8);
        for (var lines = new Scanner(System.in, UTF_8).useDelimiter("\n"); lines.hasNext(); ) {
            var rows = List.of(json.readValue(lines.next(), ObjectNode[].class));
            if (arguments[0].equals("encrypt")) {
                encryptRows(envelopes, rows);
            } else {
                decryptRows(envelopes, rows);
            }
            output.println(json.writeValueAsString(rows));
        }
    }

    private static void encryptRows(Envelopes envelopes, List<ObjectNode> rows) throws Exception {
        for (var row : rows) {
            row.put("envelope", envelopes.encrypt(item(row, bytes(row.required("plaintext")))));
            row.remove("plaintext");
        }
    }

    private static void decryptRows(Envelopes envelopes, List<ObjectNode> rows) throws Exception {
        var page = rows.stream().map(row -> item(row, Base64.getDecoder().decode(row.path("envelope").asText())));
        var outcomes = envelopes.decryptPage(page.toList()).iterator();
        for (var row : rows) {
            row.retain("key", "aad", "local_aad");
            switch (outcomes.next()) {
                case Envelopes.Decrypted(var plaintext) -> row.put("plaintext", new String(plaintext, UTF_8));
                case Envelopes.Rejected(var reason) -> row.put("error", reason);
            }
        }
    }

    private static Envelopes.Item item(JsonNode row, byte[] data) {
        return new Envelopes.Item(row.path("key").asText(), bytes(row.path("aad")), bytes(row.path("local_aad")), data);
    }

    private static byte[] bytes(JsonNode text) {
        return text.asText().getBytes(UTF_8);
    }
}
