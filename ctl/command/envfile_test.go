package command

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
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
