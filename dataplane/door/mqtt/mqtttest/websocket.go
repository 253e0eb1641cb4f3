package mqtttest

import (
	"context"
	"errors"
	"net"
	"net/http"

	"github.com/coder/websocket"
)

// Upgrade opens a WebSocket for MQTT to url over an existing connection.
func Upgrade(ctx context.Context, nc net.Conn, url string) (net.Conn, error) {
	dial := func(context.Context, string, string) (net.Conn, error) { return nc, nil }
	socket, _, err := websocket.Dial(ctx, url, &websocket.DialOptions{
		HTTPClient: &http.Client{Transport: &http.Transport{DialContext: dial}}, Subprotocols: []string{"mqtt"},
	})
	if err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	return upgraded{websocket.NetConn(context.Background(), socket, websocket.MessageBinary), nc}, nil
}

// upgraded is a WebSocket that closes without the closing handshake, like a browser tab that is killed.
type upgraded struct {
	net.Conn
	below net.Conn
}

// Close implements net.Conn.
func (u upgraded) Close() error { return u.below.Close() }
