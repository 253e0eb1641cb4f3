package command

import (
	"context"
	"strings"
	"testing"

	"warren/ctl/server/launch"
)

func TestEndlessFilesAreRefusedAtTheirLimits(t *testing.T) {
	t.Parallel()
	for limit, argv := range map[string][]string{
		"256 MiB": {"rabbitmqctl", "import_definitions", "/dev/zero"},
		"32 MiB":  {"warren", "check-config", "--config", "/dev/zero"},
	} {
		var said strings.Builder
		env := Env{
			Stdout: &said, Stderr: &said, Dial: newSession(t).dial, Etc: t.TempDir(),
			Getenv: func(string) string { return "" }, Hostname: func() (string, error) { return "HOST", nil },
		}
		status := Main(t.Context(), argv, env, func(context.Context, launch.Config) error { return nil })
		if status == exitOK || !strings.Contains(said.String(), "/dev/zero is larger than the limit of "+limit) {
			t.Errorf("%v ends with %d: %s", argv, status, said.String())
		}
	}
}
