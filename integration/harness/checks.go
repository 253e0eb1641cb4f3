package harness

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"warren/integration/cluster"
)

// ComesToHave waits until a text has all that is wanted.
func ComesToHave(t *testing.T, read func() string, wanted ...string) {
	t.Helper()
	var last string
	defer func() {
		if t.Failed() {
			t.Logf("the last answer: %s", last)
		}
	}()
	for _, want := range wanted {
		cluster.Eventually(t, Hang, "the answer has "+want, func() bool {
			last = read()
			return strings.Contains(last, want)
		})
	}
}

const Hang = time.Minute // bounds hangs; speed is measured by benchmarks, not asserted

// Number reads a number from the environment; without it the test's own applies.
func Number(t *testing.T, name string, own float64) float64 {
	t.Helper()
	text := os.Getenv(name)
	if text == "" {
		return own
	}
	n, err := strconv.ParseFloat(text, 64)
	if err != nil || n <= 0 {
		t.Fatalf("%s=%s: want a number above 0", name, text)
	}
	return n
}

func FirstOf(errs ...error) error {
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

func HasAll(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is not in:\n%.3000s", want, text)
		}
	}
}
