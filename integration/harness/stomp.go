package harness

import (
	"net"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"warren/dataplane/door/stomp/stomptest"
	"warren/integration/repository"
)

// STOMPOver logs in over a connection.
func STOMPOver(t *testing.T, nc net.Conn, err error, headers ...string) (*stomptest.Client, error) {
	t.Helper()
	if err != nil {
		return nil, err
	}
	c := stomptest.New(nc)
	t.Cleanup(func() { _ = c.Close() })
	_, err = c.LogIn(t.Context(), headers...)
	return c, err
}

// STOMPTo logs the default user in.
func STOMPTo(t *testing.T, address string) *stomptest.Client {
	t.Helper()
	nc, err := net.Dial("tcp", address)
	c, err := STOMPOver(t, nc, err)
	if err != nil {
		t.Fatalf("STOMP at %s: %v", address, err)
	}
	return c
}

// STOMPExample returns a block of docs/applications/stomp.md, counted from 0, with another port.
func STOMPExample(t *testing.T, block, port int) string {
	t.Helper()
	page, err := os.ReadFile(repository.Path(t, "docs/applications/stomp.md"))
	if err != nil {
		t.Fatal(err)
	}
	text := regexp.MustCompile("(?s)```\\w*\n(.*?)```").FindAllStringSubmatch(string(page), -1)[block][1]
	return strings.NewReplacer("61613", strconv.Itoa(port), "15674", strconv.Itoa(port)).Replace(text)
}
