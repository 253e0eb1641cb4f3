package textfile

import (
	"slices"
	"testing"
)

func TestDecodeHonoursAMarkAndGuessesNothing(t *testing.T) {
	for text, want := range map[string]string{
		"\ufeffä\r": "ä\r", "\xff\xfe\xe4\x00": "ä", "\xfe\xff\x00\xe4": "ä", "a\x00b\x00": "a\x00b\x00", "\ufeff\xe4": "\xe4", "a": "a", "": "",
		"\ufeffa\r\n\ufeffb": "a\r\nb", "\xff\xfea\x00\n\x00\xff\xfeb\x00": "a\nb",
	} {
		if got := string(Decode([]byte(text))); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestLines(t *testing.T) {
	const text = "a\rb\nc\r\n\n\rd"
	if got, want := slices.Collect(Lines(text)), []string{"a", "b", "c", "", "", "d"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if got := Position([]byte(text), len(text)); got != "line 6, column 2" {
		t.Errorf("the end is at %s", got)
	}
}
