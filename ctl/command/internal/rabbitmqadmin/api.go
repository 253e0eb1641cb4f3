package rabbitmqadmin

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"warren/ctl/admin/format"
	"warren/dataplane/base/files/textfile"
	"warren/dataplane/base/network/certhint"
)

// api sends requests to a node's HTTP API.
type api struct {
	base           string
	user, password string
	client         *http.Client
	warnings       io.Writer // gets the warnings that come with answers
}

func newAPI(o *options) (*api, error) {
	a := &api{base: strings.TrimSuffix(*o.text["base-uri"], "/"), user: *o.text["username"], password: *o.text["password"]}
	if a.base == "" {
		scheme := "http"
		if o.flag("ssl") {
			scheme = "https"
		}
		a.base = scheme + "://" + *o.text["host"] + ":" + *o.text["port"] + *o.text["path-prefix"]
	}
	secure, err := tlsOf(o)
	if err != nil {
		return nil, err
	}
	a.client = &http.Client{Timeout: o.limit, Transport: &http.Transport{TLSClientConfig: secure, Proxy: http.ProxyFromEnvironment}}
	return a, nil
}

// tlsOf builds the TLS configuration from the --ssl-* options.
func tlsOf(o *options) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: o.flag("ssl-insecure")} //nolint:gosec // the user asks for it
	if file := *o.text["ssl-ca-cert-file"]; file != "" {
		text, err := textfile.ReadPEM(file)
		if err != nil {
			return nil, fmt.Errorf("*** %w", err)
		}
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM(text) {
			return nil, fmt.Errorf("*** %s has no certificate", file)
		}
	}
	if cert := *o.text["ssl-cert-file"]; cert != "" {
		key := *o.text["ssl-key-file"]
		if key == "" {
			key = cert
		}
		pair, err := textfile.ReadKeyPair(cert, key)
		if err != nil {
			return nil, fmt.Errorf("*** %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	if o.flag("ssl-disable-hostname-verification") && !c.InsecureSkipVerify {
		c.InsecureSkipVerify = true // the chain is checked here, without the name
		c.VerifyConnection = func(s tls.ConnectionState) error {
			between := x509.NewCertPool()
			for _, cert := range s.PeerCertificates[1:] {
				between.AddCert(cert)
			}
			_, err := s.PeerCertificates[0].Verify(x509.VerifyOptions{Roots: c.RootCAs, Intermediates: between})
			return err
		}
	}
	return c, nil
}

// call sends a request and returns the response body. The error's text is ready to be shown to the user.
func (a *api) call(verb, path, body string) (string, error) {
	path = "/api/" + path
	r, err := http.NewRequest(verb, a.base+path, strings.NewReader(body))
	if err != nil {
		return "", fmt.Errorf("*** %w", err)
	}
	r.SetBasicAuth(a.user, a.password)
	r.Header.Set("Content-Type", "application/json")
	answer, err := a.client.Do(r)
	if err != nil {
		if inner := (*url.Error)(nil); errors.As(err, &inner) {
			err = inner.Err
		}
		return "", fmt.Errorf("*** Could not connect: %w", certhint.Explain(err))
	}
	defer answer.Body.Close()
	if warning, err := url.PathUnescape(answer.Header.Get("Warren-Warning")); err == nil && warning != "" {
		for line := range strings.SplitSeq(warning, "\n") {
			_, _ = fmt.Fprintln(a.warnings, "Warning:", format.Escape(line)) // there is nowhere to report a failed write
		}
	}
	text, err := io.ReadAll(answer.Body)
	switch {
	case err != nil:
		return "", fmt.Errorf("*** The answer of %s ended early: %w", path, err)
	case answer.StatusCode < 300:
		return string(text), nil
	case answer.StatusCode == http.StatusUnauthorized:
		return "", fmt.Errorf("*** Access refused: %s", path)
	case answer.StatusCode == http.StatusNotFound:
		return "", fmt.Errorf("*** Not found: %s", path)
	}
	var said struct{ Reason string }
	if json.Unmarshal(text, &said) == nil && said.Reason != "" {
		return "", fmt.Errorf("*** %s", said.Reason)
	}
	return "", fmt.Errorf("*** %s answered %s %s", path, answer.Status, text)
}
