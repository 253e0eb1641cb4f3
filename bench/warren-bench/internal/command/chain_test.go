package command

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestMain lets the test's own program be a node of the chain, as warren-bench is.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == chainNode {
		os.Exit(Run(context.Background(), os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

func TestChain(t *testing.T) {
	dir := t.TempDir()
	var stdout, stderr bytes.Buffer
	code := Run(t.Context(), strings.Fields("chain -c 10 -s 100 -z 0.2 --warmup 0.1 --nodes 2 --dir "+dir), &stdout, &stderr)
	if code != exitOK || !strings.Contains(stdout.String(), "bare chain") {
		t.Errorf("status %d\n%s%s", code, &stdout, &stderr)
	}
	if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
		t.Errorf("left behind: %v", left)
	}
}
