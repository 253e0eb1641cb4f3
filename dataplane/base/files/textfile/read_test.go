package textfile

import (
	"strings"
	"testing"
)

func TestReadingStopsAtTheLimitAndNamesIt(t *testing.T) {
	if text, err := ReadAll(strings.NewReader("1234"), "the input", 4); string(text) != "1234" || err != nil {
		t.Errorf("at the limit: %q, %v", text, err)
	}
	text, err := ReadAll(strings.NewReader("12345"), "the input", 4)
	if text != nil || err == nil || err.Error() != "the input is larger than the limit of 4 bytes" {
		t.Errorf("beyond the limit: %q, %v", text, err)
	}
	if _, err := Read("/dev/zero"); err == nil || err.Error() != "/dev/zero is larger than the limit of 32 MiB" {
		t.Errorf("an endless file: %v", err)
	}
}
