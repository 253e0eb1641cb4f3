package locate

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"slices"
	"sync"
)

// NextSuffix, appended to the name of the cookie's file, names the file with the next cookie. A node accepts both cookies, so that they can
// be rotated.
const NextSuffix = ".next"

// Cookies are the shared secrets with which other nodes and tools authenticate to a running node. They are read again from the cookie's
// file and the next cookie's file at each use.
type Cookies struct {
	file string
	log  *slog.Logger

	mu             sync.Mutex
	cookie         []byte
	next           []byte // from the file; nil: none
	configuredNext []byte // accepted whatever the files say; nil: none
	problem        string // the problem that was logged last
}

// FollowCookies begins with the cookie that a node has read from file. next, if not empty, is accepted too as long as the node runs.
func FollowCookies(file string, cookie, next []byte, log *slog.Logger) *Cookies {
	return &Cookies{file: file, log: log, cookie: cookie, configuredNext: next}
}

// Current reads the files and returns the accepted secrets, the cookie first. A file that cannot be used keeps its last good secret, so
// that a mistake or a half-written file cuts no node off.
func (c *Cookies) Current() [][]byte {
	// Read the next cookie first. A rotation renames it over the cookie, so in this order one of the two reads finds it.
	next, nextErr := ReadCookie(c.file + NextSuffix)
	cookie, err := ReadCookie(c.file)
	if errors.Is(nextErr, os.ErrNotExist) {
		nextErr = nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil && !bytes.Equal(cookie, c.cookie) {
		c.cookie = cookie
		c.log.Info("cookie replaced", "file", c.file)
	}
	if nextErr == nil && !bytes.Equal(next, c.next) {
		c.next = next
		if next != nil {
			c.log.Info("next cookie accepted", "file", c.file+NextSuffix)
		}
	}
	c.logProblem(errors.Join(err, nextErr))
	return slices.DeleteFunc([][]byte{c.cookie, c.next, c.configuredNext}, func(secret []byte) bool { return len(secret) == 0 })
}

// logProblem logs a problem once. mu is held.
func (c *Cookies) logProblem(err error) {
	problem := ""
	if err != nil {
		problem = err.Error()
	}
	if problem != c.problem && err != nil {
		c.log.Warn("cookie file cannot be used; the node keeps what it has read before", "error", err)
	}
	c.problem = problem
}
