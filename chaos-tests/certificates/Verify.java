import java.io.FileInputStream;
import java.security.KeyStore;
import java.security.cert.CertificateFactory;
import java.security.cert.X509Certificate;
import javax.net.ssl.TrustManagerFactory;
import javax.net.ssl.X509TrustManager;

/** Verifies the server certificate and intermediates in the second file against the root in the first. */
public class Verify {
    public static void main(String[] files) throws Exception {
        var parser = CertificateFactory.getInstance("X.509");
        var roots = KeyStore.getInstance(KeyStore.getDefaultType());
        roots.load(null, null);
        roots.setCertificateEntry("root", parser.generateCertificate(new FileInputStream(files[0])));
        var factory = TrustManagerFactory.getInstance("PKIX");
        factory.init(roots);
        var chain = parser.generateCertificates(new FileInputStream(files[1])).toArray(new X509Certificate[0]);
        ((X509TrustManager) factory.getTrustManagers()[0]).checkServerTrusted(chain, "ECDHE_ECDSA");
    }
}
