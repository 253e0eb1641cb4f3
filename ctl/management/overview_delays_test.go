package management

import (
	"testing"

	"warren/dataplane/base/info"
)

func TestRetryQueueNeedsNoConsumer(t *testing.T) {
	letters, ttl := info.Argument{Name: "x-dead-letter-exchange"}, info.Argument{Name: "x-message-ttl"}
	expiring := info.Figures{Discarded: info.Discards{Expired: 1}}
	for i, tc := range []struct {
		queue info.Queue
		want  bool
	}{
		{info.Queue{}, false}, {info.Queue{Arguments: info.Arguments{letters}}, false}, {info.Queue{Arguments: info.Arguments{ttl}}, false},
		{info.Queue{Arguments: info.Arguments{letters, ttl}}, true},
		{info.Queue{Arguments: info.Arguments{ttl}, EffectivePolicy: `{"dead-letter-exchange":""}`}, true},
		{info.Queue{Arguments: info.Arguments{letters}, Figures: expiring}, true},
		{info.Queue{Arguments: info.Arguments{letters}, Figures: info.Figures{ConsumerProgress: &info.ConsumerProgress{Expiring: true}}}, true},
		{info.Queue{Arguments: info.Arguments{letters, ttl}, Figures: info.Figures{ConsumerProgress: &info.ConsumerProgress{Expiring: true, Consumed: true}}}, false},
		{info.Queue{Figures: info.Figures{ConsumerProgress: &info.ConsumerProgress{Death: "rejected"}}}, true},
		{info.Queue{Name: "amq.delayed.later", Figures: info.Figures{ConsumerProgress: &info.ConsumerProgress{}}}, true},
	} {
		if needsNoConsumer(tc.queue) != tc.want {
			t.Errorf("case %d: want %v", i, tc.want)
		}
	}
}
