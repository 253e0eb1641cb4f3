package must

import (
	"fmt"
	"io"
	"testing"
)

// recorder notes the message of Fatal instead of ending the test.
type recorder struct {
	testing.TB
	fatal string
}

func (r *recorder) Fatal(args ...any) { r.fatal = fmt.Sprint(args...) }

func TestOnlyAnErrorEndsTheTest(t *testing.T) {
	for err, want := range map[error]string{nil: "", io.EOF: "EOF"} {
		succeed, value := &recorder{TB: t}, &recorder{TB: t}
		Succeed(succeed, nil, err)
		if got := Value(7, err)(value); got != 7 || succeed.fatal != want || value.fatal != want {
			t.Errorf("error %v: Value returns %d and reports %q, Succeed reports %q", err, got, value.fatal, succeed.fatal)
		}
	}
}
