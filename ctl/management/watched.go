package management

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/auth/clienttls"
	"warren/dataplane/door"
)

// watchInterval is how often the user's rights are checked during a streaming response.
const watchInterval = time.Second

// supervisedStream wraps a streaming response. It lists the stream among the node's connections, where operators can close it, and ends it
// when the user loses the required rights.
type supervisedStream struct {
	request *request
	stream  streamingResult
}

func (e supervisedStream) serve(a *API, w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithCancel(r.Context())
	end := func(reason string) {
		a.log.Info("HTTP request ended by the server", "user", e.request.user.Name, "peer", r.RemoteAddr, "reason", reason)
		cancel()
	}
	done := a.node.Follow(e.describe(r), e.request.principal.User(), end)
	defer done()
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel()
	watching.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-time.After(watchInterval):
			}
			if err := e.request.stillAllowed(); err != nil {
				end(err.Error())
			}
		}
	})
	e.stream.serve(a, w, r.WithContext(ctx))
}

// stillAllowed checks the login, the tag and the permissions of a streaming request again.
func (r *request) stillAllowed() error {
	now, err := r.principal.Refreshed()
	if err != nil {
		return err
	}
	if !has(now.Tags(), r.right.tag()) {
		return fmt.Errorf("user '%s' has lost the tag %s", r.user.Name, r.right.tag())
	}
	for _, q := range r.needs {
		err = errors.Join(err, now.Check(q))
	}
	return err
}

// describe returns the stream's entry in the node's list of connections.
func (e supervisedStream) describe(r *http.Request) info.Connection {
	c := info.Connection{
		Protocol: info.ProtocolHTTP, User: e.request.user.Name, VHost: e.request.path["vhost"], State: "running",
		Mechanism: "HTTP", ConnectedAt: time.Now().UnixMilli(),
		Properties: door.Table{"connection_name": r.Method + " " + r.URL.EscapedPath()}.Describe(),
	}
	if _, isLive := e.stream.(live); isLive {
		c.Details = door.Table{liveDetail: true}.Describe()
	}
	c.PeerHost, c.PeerPort = hostAndPort(r.RemoteAddr)
	if local, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr); ok {
		c.Host, c.Port = hostAndPort(local.String())
	}
	if r.TLS != nil {
		c.TLS = clienttls.Describe(r.TLS)
	}
	return c
}

// liveDetail marks the connection of a request to /api/live, with which a page of the console keeps itself up to date.
const liveDetail = "live"

// omitsLiveStream reports whether c is a stream of /api/live that the request has asked to omit. The node sets both the protocol and the detail,
// so no client can hide itself this way.
func (r *request) omitsLiveStream(c info.Connection) bool {
	return c.Protocol == info.ProtocolHTTP && c.Details.Get(liveDetail).Bool && r.queryIsTrue("warren_hide_live")
}

func hostAndPort(address string) (string, uint16) {
	parsed, err := netip.ParseAddrPort(address)
	if err != nil {
		return address, 0
	}
	return parsed.Addr().Unmap().String(), parsed.Port()
}
