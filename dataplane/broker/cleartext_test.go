package broker

import (
	"errors"
	"testing"

	"warren/dataplane/link"
)

func TestLinksBetweenHostsAreNotInClearText(t *testing.T) {
	inCluster(t, 1, "", func(t *testing.T, n []*member) {
		conn, err := link.Dialer(n[0].Dial).Authenticated(t.Context(), "a:25672", link.ProtoPeer, n[0].config.Cookie, nil)
		if err == nil {
			defer conn.Close()
		}
		if !errors.Is(err, link.ErrProtoUnknown) {
			t.Errorf("a link in clear text: got %v", err)
		}
	})
}
