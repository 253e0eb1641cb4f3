package command

import (
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

func TestVariablesOfRabbitMQ(t *testing.T) {
	file := filepath.Join(t.TempDir(), "pid")
	getenv := func(name string) string {
		return map[string]string{"RABBITMQ_MNESIA_DIR": "/data", "RABBITMQ_PID_FILE": file}[name]
	}
	var log strings.Builder
	warnOfVariables(slog.New(slog.NewTextHandler(&log, nil)), Env{Getenv: getenv})
	if text := log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "variable=RABBITMQ_MNESIA_DIR") {
		t.Errorf("the log has %q", text)
	}
	remove, err := writePIDFile(pidFile(Env{Getenv: getenv}), getenv)
	if content, _ := os.ReadFile(file); err != nil || string(content) != strconv.Itoa(os.Getpid()) {
		t.Fatalf("the file has %q, %v", content, err)
	}
	if err := remove(); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(file); !os.IsNotExist(err) {
		t.Errorf("the file is still there: %v", err)
	}
}
