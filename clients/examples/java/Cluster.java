import java.io.FileInputStream;
import java.net.http.HttpClient;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;
import strongroom.ApiClient;
import strongroom.ApiException;
import strongroom.api.AccessApi;
import strongroom.api.KeysApi;
import strongroom.model.Login;
import strongroom.model.LoginMethod;

/** Calls the cluster, with login renewal and failover. Give each thread its own instance. */
final class Cluster {
    interface Request<T> {
        T send(KeysApi keys) throws ApiException;
    }

    private record Node(AccessApi access, KeysApi keys) {}

    private final List<Node> nodes = new ArrayList<>();
    private String token = "";
    private Instant renewAt = Instant.MIN;

    Cluster() throws Exception {
        var roots = KeyStore.getInstance(KeyStore.getDefaultType());
        roots.load(null, null);
        try (var file = new FileInputStream(System.getenv("STRONGROOM_CACERT"))) {
            for (var certificate : CertificateFactory.getInstance("X.509").generateCertificates(file)) {
                roots.setCertificateEntry("ca" + roots.size(), certificate);
            }
        }
        var trust = TrustManagerFactory.getInstance("PKIX");
        trust.init(roots);
        var tls = SSLContext.getInstance("TLS");
        tls.init(null, trust.getTrustManagers(), null);
        for (String address : System.getenv("STRONGROOM_ADDR").split(",")) {
            var client = new ApiClient().setHttpClientBuilder(HttpClient.newBuilder().sslContext(tls));
            client.setReadTimeout(Duration.ofSeconds(5)).updateBaseUri("https://" + address.replace("https://", ""));
            var access = new AccessApi(client);
            client.setRequestInterceptor(request -> request.header("Authorization", "Bearer " + token));
            nodes.add(new Node(access, new KeysApi(client)));
        }
    }

    /** Tries one node after another for 30 seconds. The request must be safe to repeat. */
    <T> T call(Request<T> request) throws ApiException, InterruptedException {
        var deadline = Instant.now().plusSeconds(30);
        for (long delayMs = 50; ; delayMs = Math.min(2 * delayMs, 1000)) {
            boolean hasSession = false;
            try {
                renewSession();
                hasSession = true;
                return request.send(nodes.get(0).keys());
            } catch (ApiException error) {
                long leftMs = Duration.between(Instant.now(), deadline).toMillis();
                var headers = error.getResponseHeaders();
                if (leftMs <= 0) {
                    throw error;
                } else if (List.of(0, 502, 503, 504).contains(error.getCode())) { // 0: no response
                    Collections.rotate(nodes, -1);
                } else if (hasSession && headers != null && headers.firstValue("WWW-Authenticate").isPresent()) {
                    renewAt = Instant.MIN;
                } else if (error.getCode() == 429) {
                    Thread.sleep(Math.min(1000 * headers.firstValueAsLong("Retry-After").orElse(0), leftMs));
                } else {
                    throw error;
                }
            }
            Thread.sleep(delayMs);
        }
    }

    /** Logs in, unless the session has more than half of its lifetime left. */
    private void renewSession() throws ApiException {
        var now = Instant.now();
        if (now.isAfter(renewAt)) {
            var login = new Login().method(LoginMethod.MACHINE).secret(System.getenv("MACHINE_SECRET"));
            var session = nodes.get(0).access().login(login);
            token = session.getToken();
            renewAt = now.plus(Duration.between(now, session.getExpiresAt()).dividedBy(2));
        }
    }
}
