package offsite

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
	"github.com/minio/minio-go/v7/pkg/s3utils"

	"warren/ctl/monitor/redact"
	"warren/dataplane/base/files/textfile"
)

// This file turns a bucket's URL and the environment into a client.

const (
	defaultEndpoint = "https://s3.amazonaws.com"
	// attempts is how often a request is made before its failure ends the command.
	attempts = 5
	// stallTimeout ends a request during which no byte has moved for that long.
	stallTimeout = time.Minute
)

// Settings say how to reach a bucket.
type Settings struct {
	// Getenv reads AWS_ACCESS_KEY_ID, AWS_ENDPOINT_URL and their companions.
	Getenv func(string) string
	// UseRole takes the credentials of the machine's or the pod's role, which means asking the cloud's metadata service.
	UseRole bool
	// Dial, if not nil, opens all connections, and no proxy is used.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// variable returns the first of the variables that has a value. It drops the line break that ends a value which was read from a file.
func (s Settings) variable(names ...string) (value string) {
	for _, name := range names {
		value = cmp.Or(value, strings.TrimSpace(s.Getenv(name)))
	}
	return value
}

// Open checks a URL such as s3://bucket/prefix and the settings. It makes no request.
func Open(address string, s Settings) (*Bucket, error) {
	name, prefix, err := parseURL(address)
	if err != nil {
		return nil, err
	}
	endpoint, err := s.endpoint()
	if err != nil {
		return nil, err
	}
	o := minio.Options{Secure: endpoint.Scheme == "https", Region: s.variable("AWS_REGION", "AWS_DEFAULT_REGION"), MaxRetries: attempts}
	if o.Creds, err = s.credentials(); err != nil {
		return nil, err
	}
	transport, err := s.transport()
	if err != nil {
		return nil, err
	}
	o.Transport = transport
	client, err := minio.NewCore(endpoint.Host, &o)
	if err != nil {
		return nil, fmt.Errorf("AWS_ENDPOINT_URL: %w", err)
	}
	return &Bucket{client: client, transport: transport, endpoint: endpoint.String(), name: name, prefix: prefix}, nil
}

// parseURL returns the bucket's name, and the prefix, which is empty or ends with a slash.
func parseURL(address string) (name, prefix string, _ error) {
	rest, ok := strings.CutPrefix(address, "s3://")
	name, prefix, _ = strings.Cut(rest, "/")
	switch {
	case strings.ContainsAny(name, "@:") && ok:
		return "", "", errors.New("a bucket's URL has no keys, host or port; set AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY and AWS_ENDPOINT_URL")
	case !ok:
		return "", "", fmt.Errorf("%q is not of the form s3://BUCKET/PREFIX; AWS_ENDPOINT_URL names a store other than Amazon's",
			redact.URI(address))
	}
	if err := s3utils.CheckValidBucketName(name); err != nil {
		return "", "", fmt.Errorf("%q is not the name of a bucket: %w", name, err)
	}
	prefix = strings.Trim(path.Clean("/"+prefix), "/")
	if prefix != "" {
		prefix += "/"
	}
	return name, prefix, nil
}

func (s Settings) endpoint() (*url.URL, error) {
	u, err := url.Parse(cmp.Or(s.variable("AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"), defaultEndpoint))
	if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || u.User != nil || strings.Trim(u.Path, "/") != "" {
		return nil, errors.New("AWS_ENDPOINT_URL must be of the form https://HOST[:PORT] or http://HOST[:PORT], without keys and without the bucket")
	}
	return &url.URL{Scheme: u.Scheme, Host: u.Host}, nil
}

// credentials returns explicit keys or a role. The library's own chain is not used, because it asks the metadata service unbidden, and
// ends with anonymous requests.
func (s Settings) credentials() (*credentials.Credentials, error) {
	id, secret := s.variable("AWS_ACCESS_KEY_ID"), s.variable("AWS_SECRET_ACCESS_KEY")
	switch {
	case s.UseRole && id+secret != "":
		return nil, errors.New("--use-role does not go with AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; leave out the option or the variables")
	case s.UseRole:
		iam := &credentials.IAM{}
		// The library has one field for the addresses of all services that give out roles.
		if s.variable("AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_CREDENTIALS_FULL_URI") == "" {
			iam.Endpoint = s.variable("AWS_EC2_METADATA_SERVICE_ENDPOINT")
		}
		return credentials.New(role{iam}), nil
	case id == "" || secret == "":
		return nil, errors.New("the bucket needs credentials: set both AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or add --use-role to " +
			"use the role of this machine or pod; profiles in ~/.aws are not read")
	}
	return credentials.NewStaticV4(id, secret, s.variable("AWS_SESSION_TOKEN")), nil
}

// role marks the errors of the library's provider, which would otherwise look like those of the store.
type role struct{ *credentials.IAM }

var errNoRole = errors.New("the cloud has given no credentials for --use-role")

func (r role) RetrieveWithCredContext(cc *credentials.CredContext) (credentials.Value, error) {
	value, err := r.IAM.RetrieveWithCredContext(cc)
	if err != nil {
		return value, fmt.Errorf("%w: %v", errNoRole, err)
	}
	return value, nil
}

// transport returns the library's HTTP transport, with the authorities of AWS_CA_BUNDLE and with stallTimeout.
func (s Settings) transport() (*http.Transport, error) {
	t, err := minio.DefaultTransport(false) // false: TLS has the settings of the standard library
	if err != nil {
		return nil, err
	}
	if file := s.variable("AWS_CA_BUNDLE"); file != "" {
		pem, err := textfile.ReadPEM(file)
		if err != nil {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %w", err)
		}
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("AWS_CA_BUNDLE: %s has no certificate in PEM format", file)
		}
	}
	dial := t.DialContext
	if s.Dial != nil {
		dial, t.Proxy = s.Dial, nil
	}
	t.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return watchedConn{conn}, nil
	}
	return t, nil
}

// watchedConn fails after stallTimeout without traffic. Each call extends the deadlines of both directions, because the HTTP client
// already waits for the response while it uploads.
type watchedConn struct{ net.Conn }

func (c watchedConn) Read(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if the connection is closed, Read says so
	return c.Conn.Read(b)
}

func (c watchedConn) Write(b []byte) (int, error) {
	_ = c.SetDeadline(time.Now().Add(stallTimeout)) // if the connection is closed, Write says so
	return c.Conn.Write(b)
}
