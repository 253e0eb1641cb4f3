package integration

import (
	"io"
	"syscall"
	"testing"

	"warren/integration/harness"
)

// A test may crash before its node has had the time to look who its parent is.
func TestTemporaryNodeEndsIfItsParentEndedFirst(t *testing.T) {
	t.Parallel()
	a := newDeveloper(t)
	shell := a.command(`(while kill -0 $$ 2>/dev/null; do sleep 0.01; done; exec warren server --temporary --end-with-parent) &`)
	shell.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // whichever process adopts the node is in another session
	shell.Stdout, shell.Stderr = io.Discard, t.Output()    // Run waits for both, which close when the node has ended
	if err := shell.Run(); err != nil {
		_ = syscall.Kill(-shell.Process.Pid, syscall.SIGTERM)
		t.Fatalf("the node did not end: %v", err)
	}
	a.mustHaveLeftNothing()
}

func TestTemporaryNodeInItsOwnSessionStaysWithItsParent(t *testing.T) {
	t.Parallel()
	node := newDeveloper(t).launch("exec setsid warren server --temporary --end-with-parent")
	harness.Dial(t, node.firstLine())
	node.end(syscall.SIGTERM)
}
