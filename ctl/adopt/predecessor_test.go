package adopt

import (
	"errors"
	"testing"
	"time"

	"warren/metadata/parameter"
)

func TestMoverWaitsForTheConnectionOfItsSilentPredecessor(t *testing.T) {
	const mover = `[{"name":"a -> b","vhost":"v","user":"guest","client_properties":{"connection_name":"warren adopt"}}]`
	for name, c := range map[string]struct {
		connections string
		since       time.Duration
		want        error
	}{
		"a mover":            {mover, time.Second, errPredecessor},
		"without statistics": {`[{"name":"a -> b","vhost":"v","user":"guest"}]`, time.Second, errPredecessor},
		"a client":           {`[{"name":"a -> b","vhost":"v","user":"guest","client_properties":{"product":"pika"}}]`, time.Second, nil},
		"long ago":           {mover, time.Minute, nil},
	} {
		j := &job{takenOver: time.Now().Add(-c.since)}
		var r record
		r.Phase = parameter.Copying
		err := j.checkPredecessorGone(t.Context(), r, listing(t, map[string]string{"/api/connections": c.connections}))
		if !errors.Is(err, c.want) || j.takenOver.IsZero() != (c.want == nil) {
			t.Errorf("%s: %v; in doubt since %v", name, err, j.takenOver)
		}
	}
}

// The silent mover may have used any address, so the longest heartbeat counts.
func TestMoverWaitsForTheLongestHeartbeatOfAllAddresses(t *testing.T) {
	source := listing(t, map[string]string{
		"/api/connections": `[{"name":"a -> b","vhost":"v","user":"guest","client_properties":{"connection_name":"warren adopt"}}]`,
	})
	source.record.URIs = append(source.record.URIs, "amqp://127.0.0.1:2?heartbeat=60")
	j := &job{takenOver: time.Now().Add(-time.Minute)}
	var r record
	r.Phase = parameter.Copying
	if err := j.checkPredecessorGone(t.Context(), r, source); !errors.Is(err, errPredecessor) {
		t.Errorf("the mover goes on while the old cluster has its predecessor's connection: %v", err)
	}
}
