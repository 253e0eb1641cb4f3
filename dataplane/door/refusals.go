package door

import (
	"cmp"
	"fmt"
	"sync"
	"time"

	"warren/dataplane/base/logs/logcategory"
)

// A client that loops on a refusal would flood the log. So a refusal of one client is logged once in each refusalLogPeriod, and a node logs
// at most maxRefusalLines different ones in that time.
const (
	refusalLogPeriod = time.Minute
	maxRefusalLines  = 50
)

// refusalLog remembers the errors of channels that were logged in the present period.
type refusalLog struct {
	mu      sync.Mutex
	began   time.Time
	logged  map[string]bool
	skipped int // errors that were not logged since the last line
}

// admit reports whether an error may be logged now, and how many errors were skipped since the last line.
func (l *refusalLog) admit(key string, now time.Time) (skipped int, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if now.Sub(l.began) >= refusalLogPeriod {
		l.began, l.logged = now, map[string]bool{}
	}
	if l.logged[key] || len(l.logged) == maxRefusalLines {
		l.skipped++
		return 0, false
	}
	l.logged[key] = true
	skipped, l.skipped = l.skipped, 0
	return skipped, true
}

// NoteChannelError logs, at a limited rate, that one of the client's channels is closed with an error.
func (c *Client) NoteChannelError(channel uint16, e *Error) {
	name, reason := c.Info.ClientName(), e.Error()
	about := []any{logcategory.Channel.Attr(), "client", name, "user", c.Info.User.Name, "vhost", c.Info.VHost, "channel", channel, "reason", reason}
	if e.Remedy != "" {
		about = append(about, "remedy", e.Remedy)
	}
	if c.LocalUser != nil { // the node's own jobs and the HTTP API report their errors themselves
		c.Log.Debug("channel closed by the server", about...)
		return
	}
	skipped, ok := c.door.refusals.admit(name+"\x00"+reason, time.Now())
	if !ok {
		c.Log.Debug("channel closed by the server", about...)
		return
	}
	c.Log.Warn("channel closed by the server", append(about, "skipped", skipped)...)
}

// ClientName is the name by which operators recognise a client across its connections: the name that it gives them, or else its host.
func (c ConnectionInfo) ClientName() string {
	host, _ := hostPort(c.Remote)
	return cmp.Or(c.givenName(), c.RemoteName, host)
}

// NameOrAddress is the name by which operators find one open connection: the name that its client gave it, or else its address and port.
func (c ConnectionInfo) NameOrAddress() string { return cmp.Or(c.givenName(), fmt.Sprint(c.Remote)) }

func (c ConnectionInfo) givenName() string {
	given, _ := c.ClientProperties["connection_name"].(string)
	return fmt.Sprintf("%.*s", longestClientName, given)
}
