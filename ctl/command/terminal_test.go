package command

import (
	"errors"
	"os"
	"testing"
)

func TestNullDeviceIsNeitherATerminalNorAnImport(t *testing.T) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	if isTerminal(null) {
		t.Errorf("%s counts as a terminal", os.DevNull)
	}
	if _, _, _, err := readTwice(null); !errors.Is(err, errImportsStandardInput) {
		t.Errorf("an import from %s: got %v, want %v", os.DevNull, err, errImportsStandardInput)
	}
}
