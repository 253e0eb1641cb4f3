package command

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"filippo.io/age"

	"warren/ctl/backup"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/offsite/offsitetest"
	"warren/metadata/base/must"
)

func TestBackupCommandLinesWithABucket(t *testing.T) {
	root, store := t.TempDir(), offsitetest.New(t)
	server := httptest.NewServer(store)
	defer server.Close()
	key, other := must.Value(age.GenerateHybridIdentity())(t), must.Value(age.GenerateHybridIdentity())(t)
	must.Succeed(t, os.CopyFS(filepath.Join(root, "dir"), os.DirFS("../backup/archive/testdata/v1")))
	for name, text := range map[string]string{"public": key.Recipient().String(), "secret": key.String(), "other": other.String()} {
		must.Succeed(t, os.WriteFile(filepath.Join(root, name), []byte(text), 0o600))
	}
	variables := map[string]string{"AWS_ENDPOINT_URL": server.URL, "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret"}
	run := func(line string, want int, says string) string {
		t.Helper()
		var out bytes.Buffer
		env := Env{Stdout: &out, Stderr: &out, Getenv: func(name string) string { return variables[name] }}
		status := Main(t.Context(), strings.Fields("warren backup "+strings.ReplaceAll(line, "@", root+"/")), env, nil)
		if status != want || !strings.Contains(out.String(), says) {
			t.Errorf("%s: exit status %d and\n%s\nwant %d and %q", line, status, &out, want, says)
		}
		return out.String()
	}
	const first, second = "20261225T210044Z", "20261225T210045Z"

	run("push @dir", exitUsage, "takes a directory and then a bucket's URL")
	run("push s3://backups/w @dir", exitUsage, "not of the form s3://BUCKET/PREFIX")
	run("push @dir s3://backups/w --encrypt-to=", exitUsage, "--encrypt-to has an empty value")
	run("push @dir s3://backups/w --encrypt-to @secret", exitDataErr, "this is a secret key")
	run("push @dir s3://absent/w", exitIOErr, `has no bucket "absent"`)
	run("create @dir --encrypt-to @public", exitUsage, "add --push")
	run("create @dir --push=", exitUsage, "not of the form s3://BUCKET/PREFIX")
	run("verify @dir --use-role", exitUsage, "is for a bucket")
	run("verify s3://backups/w", exitDataErr, "has no backup; check the prefix")
	run("list s3://backups/w", exitDataErr, "has no backup; check the prefix")
	run("list s3:/backups/w", exitUsage, "not of the form s3://BUCKET/PREFIX")

	run("push @dir s3://backups/w --encrypt-to @public", exitOK, "s3://backups/w has 2 backups of this directory")
	run("push @dir s3://backups/w", exitDataErr, "give exactly these keys to --encrypt-to")
	run("push @dir s3://backups/w --encrypt-to "+key.Recipient().String(), exitOK, "in 0 objects")
	run("list s3://backups/w", exitOK, run("list @dir", exitOK, second))
	run("list s3://backups/w --identity @secret --id "+first, exitOK, run("list @dir --id "+first, exitOK, "orders"))
	run("verify s3://backups/w", exitOK, "No damage in 2 backups and 8 objects")
	run("pull s3://backups/w @pulled", exitDataErr, "no secret key was given")
	run("pull s3://backups/w @pulled --identity @other", exitDataErr, "none of the given secret keys fits")
	run("pull s3://backups/w @pulled --identity @secret", exitOK, "has 2 backups of the bucket")
	run("verify @pulled", exitOK, "No damage in 2 backups")

	const notice = "can read all messages, and the passwords"
	run("push @dir s3://backups/clear", exitOK, notice)
	run("prune @dir --keep 1", exitOK, "Removed backup "+first)
	store.SetFault(offsitetest.Refusing(http.MethodDelete, http.StatusForbidden, "AccessDenied"))
	run("push @dir s3://backups/clear", exitOK, "Warning: pruned backups remain")
	store.SetFault(nil)
	if out := run("push @dir s3://backups/clear", exitOK, "Deleted the pruned backup "+first); strings.Contains(out, notice) {
		t.Errorf("the notice is repeated:\n%s", out)
	}
	run("pull s3://backups/clear @pulled --identity @secret", exitOK, "--identity has no effect")

	store.Delete("clear/data/" + second + "-000001.messages")
	run("list s3://backups/clear", exitOK, "\tdamaged\t")
	run("verify s3://backups/clear", exitDataErr, second+"-000001.messages is missing")
	run("pull s3://backups/clear @damaged", exitDataErr, "All else was downloaded")

	delete(variables, "AWS_SECRET_ACCESS_KEY")
	run("push @dir s3://backups/w", exitUsage, "needs credentials")
}

func TestFailedUploadOfAPartialBackupNamesBothFaults(t *testing.T) {
	var out bytes.Buffer
	c := &backupCall{call: &call{env: Env{Stdout: &out, Stderr: &out}}}
	down := archive.MissingQueue{Name: archive.Name{VHost: "/", Name: "orders"}, Reason: "it is down"}
	refused := errors.New("refused by the store")
	err := c.sayCreatedAndUploaded(&backup.CreateResult{Backup: &archive.Backup{Missing: []archive.MissingQueue{down}}, UploadErr: refused})
	if report(err, &out) != exitUnavailable || !strings.Contains(out.String(), "it is down") || !strings.Contains(out.String(), refused.Error()) {
		t.Errorf("the error %v, and\n%s", err, &out)
	}
}
