package redact

import (
	"bytes"
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestValuesInTheLogAreClipped(t *testing.T) {
	var line bytes.Buffer
	options := &slog.HandlerOptions{ReplaceAttr: Attr}
	for _, handler := range []slog.Handler{slog.NewTextHandler(&line, options), slog.NewJSONHandler(&line, options)} {
		for _, unit := range []string{"n", "é", `"`, "\x01", "\xff", "\u2028", "\U000e0001"} {
			sent := strings.Repeat(unit, 40_000)
			for _, value := range []any{sent, errors.New(sent), []string{sent}} {
				line.Reset()
				slog.New(handler).Warn("refused", "name", value)
				if line.Len() > longestValue+200 || !strings.Contains(line.String(), "more bytes") {
					t.Errorf("%T of %q makes a line of %d bytes", value, unit, line.Len())
				}
			}
		}
	}
}

func TestClippingShowsNoSecretAndKeepsAStack(t *testing.T) {
	long := strings.Repeat("x ", longestValue/2-10) + "amqp://ann:secret-that-goes-on@host"
	if shown := Attr(nil, slog.String("error", long)).Value.String(); strings.Contains(shown, "secret") {
		t.Errorf("the value ends in %q", shown[len(shown)-60:])
	}
	stack := strings.Repeat("frame\n", longestValue)
	if shown := Attr(nil, slog.String("stack", stack)).Value.String(); shown != stack {
		t.Errorf("a stack of %d bytes is left with %d", len(stack), len(shown))
	}
}
