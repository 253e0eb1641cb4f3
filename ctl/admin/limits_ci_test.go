//go:build ci

package admin

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
)

func TestNodeUnpacksNoMoreThan256MiBOfDefinitions(t *testing.T) {
	mebibyte, err := PackDefinitions(make([]byte, 1<<20))
	if err != nil {
		t.Fatal(err)
	}
	file := DefinitionsFile{Packed: bytes.Repeat(mebibyte, 257)} // gzip joins its members
	if _, err := file.Text(); !strings.Contains(fmt.Sprint(err), "more than 268435456 bytes") {
		t.Errorf("got %v, want a refusal with the limit", err)
	}
}
