package command

import (
	"encoding/json"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/base/must"
)

// runApplyWith runs "warren apply" with the given variables and {} as its standard input. It returns both output streams together.
func runApplyWith(t *testing.T, variables map[string]string, args ...string) (string, int) {
	var out strings.Builder
	env := Env{Stdin: strings.NewReader("{}"), Stdout: &out, Stderr: &out, Getenv: func(name string) string { return variables[name] }}
	status := Main(t.Context(), append([]string{"warren", "apply"}, args...), env, nil)
	return out.String(), status
}

// answering starts a server with a fixed answer, and returns the variables of a job that uses it.
func answering(t *testing.T, status int, body string) map[string]string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Location", "/elsewhere")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return map[string]string{urlVariable: server.URL, userVariable: "ci", passwordVariable: "pa55"}
}

func TestApplyPrintsTheReport(t *testing.T) {
	report := admin.ApplyReport{
		Outcome: admin.ApplyRefused, Added: 2, Changed: 1, Removed: 1, Prunable: 3, Unmanaged: 14, Accept: "drops:a%20b",
		Changes: []admin.ApplyChange{
			{Action: admin.ActionAdd, Kind: "user", Name: "u\x1b[2J\n", Fields: []admin.FieldChange{{Name: "password", After: `"(hidden)"`}}},
			{Action: admin.ActionChange, VHost: "shop", Kind: "queue", Name: "q", Fields: []admin.FieldChange{
				{Name: "x-max-length", After: "5"}, {Name: "x-message-ttl", Before: "3000", After: "10000"},
			}},
			{Action: admin.ActionRemove, VHost: "shop", Kind: "queue", Name: "old"},
		},
		OmittedChanges: 1,
		Effects: []info.Effect{{
			Kind: info.EffectDrops, VHost: "shop", ObjectType: "queue", Objects: []info.AffectedObject{{Name: "a b", Messages: 4900}},
			Cause: "policy 'short'", Verb: "drop", Lead: "of",
		}},
		Lines: []admin.ImportLine{{Outcome: admin.ImportIgnored, Subject: "queue 'q'", Reason: "its key 'a' has no effect"}},
	}
	body := string(must.Value(json.Marshal(map[string]any{"error": "refused", "report": report}))(t))
	job := answering(t, http.StatusConflict, body)
	want := `cluster
  + user u\x1b[2J\n           password (hidden)
vhost shop
  ~ queue q                   x-max-length (none) -> 5, x-message-ttl 3000 -> 10000
  - queue old
1 more differences are not shown.
! drops in vhost shop: policy 'short' would drop up to 4,900 messages of queue 'a b'
note: queue 'q': its key 'a' has no effect
2 to add, 1 to change, 1 to remove. Objects that have left the file: 3; --prune removes them. ` +
		`Objects that do not belong to this file, and stay: 14.
Refused, and nothing was changed. Correct the file, or run it with --accept copies,drops:a%20b
`
	if out, status := runApplyWith(t, job, "-", "--accept", "copies"); out != want || status != exitDataErr {
		t.Errorf("status %d, and the output\n%s\nwant\n%s", status, out, want)
	}
	if out, _ := runApplyWith(t, job, "-", "--formatter", "json"); !strings.Contains(out, `"before":"3000"`) {
		t.Errorf("the JSON is %s", out)
	}
}

func TestApplyExitStatuses(t *testing.T) {
	for _, tc := range []struct {
		code   int
		body   string
		status int
		want   string
	}{
		{200, `{"outcome":"unchanged","unchanged":3}`, exitOK, "The cluster matches the file"},
		{200, `{"outcome":"applied","added":1}`, exitOK, "1 added"},
		{200, `{"outcome":"drift","added":1}`, exitDrift, "Nothing was changed"},
		{200, `{"outcome":"refused","lines":[{"outcome":"refused","subject":"a","reason":"b"}]}`, exitDataErr, "first refusal is of a: b"},
		{200, `<html>a login page</html>`, exitUnavailable, "without a report"},
		{200, `{}`, exitUnavailable, "without a report"},
		{302, ``, exitUnavailable, "without a redirect"},
		{400, `{"reason":"not JSON"}`, exitDataErr, "not JSON"},
		{401, `{"reason":"Login failed"}`, exitNoPerm, "Login failed. Check WARREN_USER and WARREN_PASSWORD"},
		{404, `{"error":"Object Not Found","reason":"Not Found"}`, exitUnavailable, "Warren 0.9.0 or later"},
		{503, `{"reason":"applied only in part"}`, exitTempFail, "applied only in part"},
		{504, `timeout`, exitUnavailable, "repeating the command"},
	} {
		if out, status := runApplyWith(t, answering(t, tc.code, tc.body), "-"); status != tc.status || !strings.Contains(out, tc.want) {
			t.Errorf("%d %s gives the status %d and %q, want %d and %q", tc.code, tc.body, status, out, tc.status, tc.want)
		}
	}
}

func TestApplyRefusesAMissingFile(t *testing.T) {
	job, file := answering(t, http.StatusOK, `{"outcome":"applied"}`), filepath.Join(t.TempDir(), "missing.json")
	if out, status := runApplyWith(t, job, file); status != exitDataErr || !strings.Contains(out, file) {
		t.Errorf("the status is %d, and the output %q", status, out)
	}
}

func TestApplyRefusesBadCommandLines(t *testing.T) {
	job := answering(t, http.StatusOK, `{"outcome":"applied"}`)
	host := strings.TrimPrefix(job[urlVariable], "http://")
	for want, args := range map[string][]string{
		"takes one FILE":           {},
		"must not contain a login": {"-", "--url", "http://ci:pa55@" + host},
		"such as https://":         {"-", "--url", host},
		"--owner is empty":         {"-", "--owner", ""},
		"--url is empty":           {"-", "--url", ""},
		"not a kind of loss":       {"-", "--accept", "all"},
		"use table or json":        {"-", "--formatter", "yaml"},
		"begins with https://":     {"-", "--cacert", "ca.pem"},
		"not defined":              {"-", "--dryrun"},
	} {
		if out, status := runApplyWith(t, job, args...); status != exitUsage || !strings.Contains(out, want) || strings.Contains(out, "pa55") {
			t.Errorf("%q gives the status %d and %q, want %q", args, status, out, want)
		}
	}
	delete(job, passwordVariable)
	if out, status := runApplyWith(t, job, "-"); status != exitUsage || !strings.Contains(out, passwordVariable) {
		t.Errorf("without a password, the status is %d, and the output %q", status, out)
	}
}

func TestApplySendsATokenOverTLS(t *testing.T) {
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const want = "/prefix/api/apply?accept=drops%3Aq%2Ccopies&dry_run=true&owner=a%26b&prune=false"
		if r.URL.String() != want || r.Header.Get("Authorization") != "Bearer t0ken" {
			t.Errorf("the request is for %s, with %q", r.URL, r.Header.Get("Authorization"))
		}
		_, _ = io.WriteString(w, `{"outcome":"unchanged"}`)
	}))
	defer server.Close()
	authority := filepath.Join(t.TempDir(), "ca.pem")
	must.Succeed(t, os.WriteFile(authority, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600))
	job := map[string]string{urlVariable: server.URL + "/prefix/", tokenVariable: "t0ken\n"}
	args := []string{"-", "--dry-run", "--owner", "a&b", "--accept", "drops:q", "--accept", "copies"}
	if out, status := runApplyWith(t, job, args...); status != exitUnavailable || !strings.Contains(out, "nothing was changed") {
		t.Errorf("an unknown authority gives the status %d and %q", status, out)
	}
	if out, status := runApplyWith(t, job, append(args, "--cacert", authority)...); status != exitOK {
		t.Errorf("the status is %d, and the output %q", status, out)
	}
}
