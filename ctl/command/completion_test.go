package command

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"warren/dataplane/base/info"
)

func TestAutocomplete(t *testing.T) {
	s := newSession(t)
	s.run("rabbitmqctl", "autocomplete", "set_per").want(t, exitOK, "set_permissions\nset_permissions_globally\n", "")
	s.run("rabbitmqctl", "autocomplete", "--", "-q", "list_queues", "--o").want(t, exitOK, "--offline\n--online\n", "")
	s.run("rabbitmqctl", "autocomplete", "--", "help", "clear_pol").want(t, exitOK, "clear_policy\n", "")
	s.run("rabbitmqctl", "autocomplete", "--", "list_queues", "na").want(t, exitOK, "", "")
	terminal(t, nil, nil, "completion", "fish").want(t, exitUsage, "", `no completion for the shell "fish"`)
	for _, shell := range []string{"bash", "zsh"} {
		r := terminal(t, nil, nil, "completion", shell)
		if r.status != exitOK || !strings.Contains(r.stdout, "autocomplete") {
			t.Errorf("%s: %+v", shell, r)
		}
		for _, want := range []string{" client ", " completion ", "ctl|queues|streams|diagnostics|upgrade"} {
			if !strings.Contains(r.stdout, want) {
				t.Errorf("%s: its script does not know %q:\n%s", shell, want, r.stdout)
			}
		}
		if _, err := exec.LookPath(shell); err != nil {
			continue
		}
		check := exec.Command(shell, "-n")
		check.Stdin = strings.NewReader(r.stdout)
		if out, err := check.CombinedOutput(); err != nil {
			t.Errorf("%s does not take its script: %v\n%s", shell, err, out)
		}
	}
}

func TestNoColour(t *testing.T) {
	r := terminal(t, map[string]string{"NO_COLOR": "1"}, nil, "ctl", "help")
	if r.status != exitOK || strings.Contains(r.stdout, "\x1b") || !strings.Contains(r.stdout, "Usage") {
		t.Errorf("%q", r.stdout)
	}
}

func TestHeadingsArePlainInAFile(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/out")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	env := Env{Stdout: file, Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "box", nil }}
	Main(t.Context(), []string{"rabbitmqctl", "help"}, env, nil)
	if text := contentOf(t, file.Name()); strings.Contains(text, "\x1b") || !strings.Contains(text, "\nUsage\n") {
		t.Errorf("%.200q", text)
	}
}

func TestUnknownTimeToGoIsNotShownAsZero(t *testing.T) {
	q := info.Queue{Figures: info.Figures{SyncMessages: 300, SyncToGo: 900}}
	if cell, line := syncTimeToGo(q), syncBar(q); cell != nil || strings.Contains(line, "left") {
		t.Errorf("the column has %v, and the bar is %q", cell, line)
	}
	q.SyncRate, q.SyncTimeToGo = 100, 9
	if cell := syncTimeToGo(q); cell != 9.0 {
		t.Errorf("the column has %v", cell)
	}
}

func TestProgressBar(t *testing.T) {
	q := info.Queue{Figures: info.Figures{SyncMessages: 300, SyncToGo: 900, SyncRate: 100, SyncTimeToGo: 9}}
	if got, want := syncBar(q), "[#######                       ] 300 of 1200 messages, 100/s, about 9s left"; got != want {
		t.Errorf("%q, want %q", got, want)
	}
	if got := bar("messages", 0, 0, 0, 0); !strings.HasPrefix(got, "[##") {
		t.Errorf("nothing to do: %q", got)
	}
}
