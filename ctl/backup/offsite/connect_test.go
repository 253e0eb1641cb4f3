package offsite

import (
	"encoding/pem"
	"io"
	"log"
	"net/http/httptest"
	"strings"
	"testing"

	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite/offsitetest"
	"warren/metadata/base/must"
)

func TestOpenChecksTheURLAndTheEnvironment(t *testing.T) {
	for address, want := range map[string]string{"s3://bucket": "s3://bucket", "s3://bucket/": "s3://bucket", "s3://bucket//a b/c/": "s3://bucket/a b/c"} {
		if got := must.Value(Open(address, Settings{Getenv: environment("AWS_ENDPOINT_URL", "http://store.test/\n")}))(t).String(); got != want {
			t.Errorf("%s is opened as %s", address, got)
		}
	}
	for _, c := range []struct {
		address   string
		variables []string
		says      string
	}{
		{"gs://bucket/w", nil, "not of the form s3://BUCKET/PREFIX"},
		{"s3://_/w", nil, "not the name of a bucket"},
		{"s3://id:secret@bucket/w", nil, "has no keys, host or port"},
		{prefixURL, []string{"AWS_ENDPOINT_URL", "store.test:9000"}, "must be of the form https://HOST"},
		{prefixURL, []string{"AWS_ENDPOINT_URL_S3", "http://store.test/backups"}, "without the bucket"},
		{prefixURL, []string{"AWS_SECRET_ACCESS_KEY", ""}, "set both AWS_ACCESS_KEY_ID and"},
		{prefixURL, []string{"AWS_CA_BUNDLE", keyFile(t, "text")}, "has no certificate"},
	} {
		_, err := Open(c.address, Settings{Getenv: environment(c.variables...)})
		requireError(t, err, c.says)
	}
	_, err := Open(prefixURL, Settings{Getenv: environment(), UseRole: true})
	requireError(t, err, "--use-role does not go with")
}

func TestRefusedURLIsShownWithoutItsKeys(t *testing.T) {
	for _, address := range []string{"https://id:se/cret@store.test/bucket", "s3://id:se/cret@bucket/w", "S3://id:se/cret@bucket/w"} {
		_, asBucket := Open(address, Settings{Getenv: environment()})
		_, toRead := archive.Open(address)
		_, toWrite := archive.OpenForWriting(address, true)
		for _, err := range []error{asBucket, toRead, toWrite} {
			if err == nil || strings.Contains(err.Error(), "cret") {
				t.Errorf("%s is refused with: %v", address, err)
			}
		}
	}
}

func TestStoreWithAnAuthorityOfItsOwn(t *testing.T) {
	server := httptest.NewUnstartedServer(offsitetest.New(t))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	list := func(bundle string) error {
		bucket := must.Value(Open(prefixURL, Settings{Getenv: environment("AWS_ENDPOINT_URL", server.URL, "AWS_CA_BUNDLE", bundle)}))(t)
		defer bucket.Close()
		_, err := bucket.Inventory(t.Context())
		return err
	}
	requireError(t, list(""), "name its authority in AWS_CA_BUNDLE")
	must.Succeed(t, list(keyFile(t, "\ufeff"+string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))))
}
