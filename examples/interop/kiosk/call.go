// The caller's side of docs/services/reference/wire-protocol.md.

package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"
)

const (
	ok      = "ok"
	refused = "refused"
	failed  = "failed"
	unknown = "unknown"

	maxAttempts = 3
)

type result struct {
	outcome    string
	body       string
	retryable  bool
	retryAfter time.Duration
}

// call retries, so use it only for a query or a command with a derived idempotency key. ctx needs a
// deadline. The body is returned as it is, without validation against the contract.
func call(ctx context.Context, service, operation string, input any) (result, error) {
	variable := "HOLDFAST_URL_" + strings.ToUpper(service)
	if !strings.HasPrefix(os.Getenv(variable), "https://") {
		return result{}, fmt.Errorf("set %s to an https:// origin", variable)
	}
	config, err := tlsConfig(service)
	if err != nil {
		return result{}, err
	}
	body, err := json.Marshal(input)
	if err != nil {
		return result{}, err
	}
	transport := &http.Transport{TLSClientConfig: config}
	url := os.Getenv(variable) + "/" + service + "/" + operation
	span := startSpan(service+"."+operation, clientSpan, "")
	defer span.end()

	deadline, _ := ctx.Deadline()
	mayHaveActed := false
	for attempt := 1; ; attempt++ {
		last := send(ctx, transport, url, body, span.traceparent())
		if mayHaveActed && last.outcome == failed {
			last.outcome = unknown
		}
		mayHaveActed = last.outcome == unknown
		delay := last.retryAfter + rand.N(100*time.Millisecond<<attempt)
		if !last.retryable || attempt == maxAttempts || delay >= time.Until(deadline) {
			return last, nil
		}
		time.Sleep(delay)
	}
}

func send(ctx context.Context, transport *http.Transport, url string, body []byte, traceparent string) result {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return result{outcome: failed, body: err.Error()}
	}
	deadline, _ := ctx.Deadline()
	request.Header.Set("content-type", "application/json")
	request.Header.Set("holdfast-deadline-ms", fmt.Sprint(max(1, time.Until(deadline).Milliseconds())))
	request.Header.Set("traceparent", traceparent)
	response, err := transport.RoundTrip(request)
	if err != nil {
		cause, isNetworkError := errors.AsType[*net.OpError](err)
		if errors.Is(err, errWrongServer) || isNetworkError && cause.Op == "dial" {
			return result{outcome: failed, body: err.Error(), retryable: true}
		}
		return result{outcome: unknown, body: err.Error(), retryable: true}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(http.MaxBytesReader(nil, response.Body, 8<<20))
	if err != nil {
		return result{outcome: unknown, body: err.Error(), retryable: true}
	}
	return classify(response.StatusCode, response.Header, text)
}

func classify(status int, header http.Header, body []byte) result {
	var problem struct{ Refusal, Code, Effect string }
	_ = json.Unmarshal(body, &problem) // A proxy's response need not be JSON.
	hint := header.Get("holdfast-retry")
	seconds, err := strconv.ParseUint(header.Get("retry-after"), 10, 32)
	hasHint := hint != "" || err == nil
	isRejected := status/100 == 4 && status != 408 && status != 409

	outcome := unknown
	switch {
	case status/100 == 2:
		return result{outcome: ok, body: string(body)}
	case problem.Refusal != "":
		return result{outcome: refused, body: string(body)}
	case strings.HasPrefix(problem.Code, "HF_"):
		if problem.Effect == "none" {
			outcome = failed
		}
	case isRejected, status == 503 && hasHint:
		outcome = failed
	}
	isFinal := hint == "never" || isRejected && status != 429 ||
		problem.Code == "HF_HANDLER_FAILED" || problem.Code == "HF_IDEMPOTENCY_KEY_CANCELLED"
	return result{outcome, string(body), !isFinal, time.Duration(seconds) * time.Second}
}

var errWrongServer = errors.New("the server is not the callee")

func setting(name, service string) string {
	return strings.ReplaceAll(os.Getenv(name), "{service}", service)
}

func tlsConfig(callee string) (*tls.Config, error) {
	own, err := tls.LoadX509KeyPair(setting("HOLDFAST_TLS_CERT", "kiosk"), setting("HOLDFAST_TLS_KEY", "kiosk"))
	if err != nil {
		return nil, fmt.Errorf("reading HOLDFAST_TLS_CERT and HOLDFAST_TLS_KEY: %w", err)
	}
	ca, err := os.ReadFile(setting("HOLDFAST_TLS_CA", "kiosk"))
	if err != nil {
		return nil, fmt.Errorf("reading HOLDFAST_TLS_CA: %w", err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	return &tls.Config{
		MinVersion:   tls.VersionTLS13,
		Certificates: []tls.Certificate{own},
		// The default check needs a host name. VerifyConnection checks the chain and the SPIFFE ID instead.
		InsecureSkipVerify: true,
		VerifyConnection: func(state tls.ConnectionState) error {
			leaf, intermediates := state.PeerCertificates[0], x509.NewCertPool()
			for _, certificate := range state.PeerCertificates[1:] {
				intermediates.AddCert(certificate)
			}
			if _, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
				return fmt.Errorf("%w: %w", errWrongServer, err)
			}
			if len(leaf.URIs) != 1 || leaf.URIs[0].String() != setting("HOLDFAST_IDENTITY", callee) {
				return fmt.Errorf("%w: it is %v", errWrongServer, leaf.URIs)
			}
			return nil
		},
	}, nil
}
