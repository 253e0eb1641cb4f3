package command

import (
	"context"
	"fmt"
	"io"
	"os"
	"testing"
)

// failingNode answers every request with an error.
type failingNode struct{ err error }

func (n failingNode) Call(context.Context, string, any, func(any) error) error { return n.err }

func TestNodeMayEndBeforeItAnswersAStop(t *testing.T) {
	for cause, taken := range map[error]bool{io.EOF: true, os.ErrDeadlineExceeded: false} {
		if err := askToStop(t.Context(), failingNode{fmt.Errorf("stop: %w", cause)}); (err == nil) != taken {
			t.Errorf("after %v the stop gives %v", cause, err)
		}
	}
}
