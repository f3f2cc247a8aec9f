// Calls the cluster, with login renewal and failover.

package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	strongroom "example/generated"
)

// A cluster remembers a node and a session. Give each goroutine its own copy.
type cluster struct {
	*strongroom.APIClient
	node    int
	token   string
	renewAt time.Time
}

func connect() *cluster {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(must(os.ReadFile(os.Getenv("STRONGROOM_CACERT"))))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	config := &strongroom.Configuration{HTTPClient: &http.Client{Transport: transport, Timeout: 5 * time.Second}}
	for address := range strings.SplitSeq(os.Getenv("STRONGROOM_ADDR"), ",") {
		url := "https://" + strings.TrimPrefix(address, "https://")
		config.Servers = append(config.Servers, strongroom.ServerConfiguration{URL: url})
	}
	return &cluster{APIClient: strongroom.NewAPIClient(config)}
}

// call tries one node after another for 30 seconds. The request must be safe to repeat.
func call[T any](kms *cluster, request func(context.Context) (*T, *http.Response, error)) (*T, error) {
	deadline := time.Now().Add(30 * time.Second)
	for delay := 50 * time.Millisecond; ; delay = min(2*delay, time.Second) {
		ctx := context.WithValue(context.Background(), strongroom.ContextServerIndex, kms.node)
		var result *T
		response, err := kms.renewSession(ctx)
		hasSession := err == nil
		if hasSession {
			result, response, err = request(context.WithValue(ctx, strongroom.ContextAccessToken, kms.token))
		}
		switch {
		case err == nil || time.Now().After(deadline):
			return result, err
		// An error with the status 200 means that the connection broke within the body.
		case response == nil || slices.Contains([]int{200, 502, 503, 504}, response.StatusCode):
			kms.node = (kms.node + 1) % len(kms.GetConfig().Servers)
		case hasSession && response.Header.Get("WWW-Authenticate") != "":
			kms.renewAt = time.Time{}
		case response.StatusCode == http.StatusTooManyRequests:
			seconds, _ := strconv.Atoi(response.Header.Get("Retry-After"))
			time.Sleep(min(time.Duration(seconds)*time.Second, time.Until(deadline)))
		default:
			return nil, err
		}
		time.Sleep(delay)
	}
}

// renewSession logs in, unless the session has more than half of its lifetime left.
func (kms *cluster) renewSession(ctx context.Context) (*http.Response, error) {
	if time.Now().Before(kms.renewAt) {
		return nil, nil
	}
	secret := os.Getenv("MACHINE_SECRET")
	login := strongroom.Login{Method: strongroom.LOGINMETHOD_MACHINE, Secret: &secret}
	session, response, err := kms.AccessAPI.Login(ctx).Login(login).Execute()
	if err == nil {
		kms.token = session.Token
		kms.renewAt = time.Now().Add(time.Until(session.ExpiresAt) / 2)
	}
	return response, err
}
