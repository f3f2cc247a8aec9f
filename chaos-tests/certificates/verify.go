// Verifies the server certificate and intermediates in the second file against the root in the first.
package main

import (
	"crypto/x509"
	"encoding/pem"
	"log"
	"os"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func main() {
	options := x509.VerifyOptions{DNSName: "www.shop.example", Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	options.Roots.AppendCertsFromPEM(must(os.ReadFile(os.Args[1])))
	leaf, rest := pem.Decode(must(os.ReadFile(os.Args[2])))
	options.Intermediates.AppendCertsFromPEM(rest)
	must(must(x509.ParseCertificate(leaf.Bytes)).Verify(options))
}
