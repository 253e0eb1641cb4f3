package command

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestContinuedLinesOfTheEnvFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rabbitmq-env.conf")
	const script = "# it's a comment \\\nNODENAME=rabbit@\\\nhost # isn't it\nA=\"-x \\\n-y\"\nB='one\nC=two'\nD=last"
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"RABBITMQ_NODENAME": "rabbit@host", "RABBITMQ_A": "-x -y", "RABBITMQ_B": "one\nC=two", "RABBITMQ_D": "last",
	}
	if got, _ := readEnvFile(file); !maps.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSeveralAssignmentsInALineOfTheEnvFile(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rabbitmq-env.conf")
	if err := os.WriteFile(file, []byte("export A=1 B='a$b'\nC=x\\y; D=\"e;f\" E=$HOME\necho F=1\nG=-a -b"), 0o600); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"RABBITMQ_A": "1", "RABBITMQ_B": "a$b", "RABBITMQ_C": `x\y`, "RABBITMQ_D": "e;f", "RABBITMQ_G": "-a"}
	if got, unread := readEnvFile(file); !maps.Equal(got, want) || len(unread) != 1 {
		t.Errorf("got %q without %q, want %q", got, unread, want)
	}
}

func TestCommandsOfTheEnvFileThatNeedAShellAreNamed(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rabbitmq-env.conf")
	const script = ". other\n[ -f x ] && A=1\n: ${B:=2}\nreadonly C=3\nif [ a = b ]; then\nD=4\nfi\n"
	if err := os.WriteFile(file, []byte(script), 0o600); err != nil {
		t.Fatal(err)
	}
	set, _ := readEnvFile(file)
	if got := skippedCommands(file); !slices.Equal(got, []string{".", "[", ":"}) || set["RABBITMQ_C"] != "3" {
		t.Errorf("skipped %q, and set %q", got, set)
	}
}

func TestEnvFileAsEditorsSaveIt(t *testing.T) {
	file := filepath.Join(t.TempDir(), "rabbitmq-env.conf")
	for text, fault := range map[string]string{
		"\ufeffNODENAME=a\r\n": "", "# \xf6\rNODENAME=a\r": "", "NODENAME=\xf6": "not UTF-8", "N\x00=\x00a\x00": "NUL",
	} {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		set, _ := readEnvFile(file)
		err := checkEnvFile(Env{Getenv: func(name string) string { return map[string]string{"RABBITMQ_CONF_ENV_FILE": file}[name] }})
		if fault == "" && (err != nil || set["RABBITMQ_NODENAME"] != "a") {
			t.Errorf("%q sets %q, %v", text, set, err)
		}
		if fault != "" && (err == nil || !strings.Contains(err.Error(), fault)) {
			t.Errorf("%q: %v, want %q", text, err, fault)
		}
	}
}
