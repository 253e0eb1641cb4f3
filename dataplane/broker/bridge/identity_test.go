package bridge

import (
	"testing"
	"testing/synctest"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

// withQueue connects to a broker, and declares "q" there.
func withQueue(t *testing.T, b *bt.Broker) *Connection {
	c, err := Dialer{Local: bt.Local(b)}.Dial(t.Context(), parameter.URI{IsLocal: true}, "/", "test")
	must.Succeed(t, err)
	t.Cleanup(c.Close)
	_, err = c.EnsureQueue("q", false, nil)
	must.Succeed(t, err)
	return c
}

func TestANamesakeHasAnotherQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, namesake := withQueue(t, bt.New(t, "rabbit")), bt.New(t, "rabbit")
		withQueue(t, namesake)
		same, err := Dialer{Local: bt.Local(namesake)}.LeadsTo(t.Context(), []parameter.URI{uri(t, "amqp://rabbit@")}, "/", c, "q")
		if same || err != nil {
			t.Errorf("same is %t, error %v", same, err)
		}
	})
}

func TestFiguresTellQueuesApart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		old := bt.New(t, "old")
		c, other := withQueue(t, old), withQueue(t, bt.New(t, "new"))
		old.Publish("", "q", "1")
		if same, err := c.guessSameQueue(other, "q"); same || err != nil {
			t.Errorf("same is %t, error %v", same, err)
		}
	})
}
