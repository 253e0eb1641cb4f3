package adopt

import (
	"strings"
	"testing"

	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/base/must"
)

// RabbitMQ refuses the user_id of others, unless the publisher is an impersonator.
func TestMessagesOfOtherUsersGoBack(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		c.declare("q", nil)
		back := c.carrier(false)
		own, _ := back.to.URI.Credentials()
		for _, tc := range []struct {
			user         string
			impersonates bool
			keptID       string
			header       any
		}{{"alice", false, "", "alice"}, {"alice", true, "alice", nil}, {own, false, own, nil}} {
			var d amqpclient.Delivery
			properties, err := property.Append(nil, property.List{Present: property.UserID, UserID: tc.user})
			must.Succeed(t, err)
			d.Exchange, d.RoutingKey, d.Properties, back.impersonates = "x", "k", properties, tc.impersonates
			p, err := property.Decode(back.addresser("q").address(&d).Properties)
			must.Succeed(t, err)
			if p.UserID != tc.keptID || p.Headers["x-original-user-id"] != tc.header || p.Headers["x-original-exchange"] != "x" {
				t.Errorf("%+v: user_id %q, headers %v", tc, p.UserID, p.Headers)
			}
		}
	})
}

func TestExpiringMessagesOfDevicesGoBackWithATimestamp(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		const session = "mqtt-subscription-dqos1"
		expiring := property.List{Present: property.Expiration, Expiration: "1000"}
		dated := property.List{Present: property.Expiration | property.Timestamp, Expiration: "1000", Timestamp: 7}
		for _, tc := range []struct {
			queue string
			property.List
			getsOne bool
		}{{session, expiring, true}, {session, dated, false}, {session, property.List{}, false}, {"q", expiring, false}} {
			to := c.carrier(false).addresser(tc.queue)
			to.queue.Name = tc.queue
			var d amqpclient.Delivery
			properties, err := property.Append(nil, tc.List)
			must.Succeed(t, err)
			d.Exchange, d.RoutingKey, d.Properties = "amq.topic", "k", properties
			p, err := property.Decode(to.address(&d).Properties)
			must.Succeed(t, err)
			if p.Timestamp != tc.Timestamp != tc.getsOne || p.Expiration != tc.Expiration {
				t.Errorf("%+v goes back as %+v", tc, p)
			}
		}
	})
}

func TestOnlyTextGoesBackAsAFilterValue(t *testing.T) {
	withClusters(t, func(t *testing.T, c *clusters) {
		to := c.carrier(false).addresser("s")
		to.queue = queue{Name: "s", Type: "stream"}
		for value, kept := range map[any]bool{"é": true, int64(7): false, "\xff": false, "a\x00": false, strings.Repeat("a", 4097): false} {
			var d amqpclient.Delivery
			properties, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{"x-stream-filter-value": value}})
			must.Succeed(t, err)
			d.RoutingKey, d.Properties = "s", properties
			p, err := property.Decode(to.address(&d).Properties)
			must.Succeed(t, err)
			if p.Headers["x-stream-filter-value"] == value != kept || p.Headers["x-original-stream-filter-value"] == value == kept {
				t.Errorf("%.9v goes back as %.40v", value, p.Headers)
			}
		}
	})
}
