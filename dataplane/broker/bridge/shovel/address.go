package shovel

import (
	"warren/dataplane/broker/bridge"
	"warren/dataplane/broker/bridge/transfer"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/message/property"
	"warren/metadata/parameter"
)

// address builds the outgoing message for a delivery, with the exchange, routing key and properties that the shovel's settings prescribe.
func (s *shovel) address(d *amqpclient.Delivery) bridge.OutgoingMessage {
	l, to := bridge.OutgoingMessage{Content: d.Content}, s.Destination
	if to.Address != "" { // a destination of AMQP 1.0; see editSections
		return l
	}
	if to.Exchange != nil {
		l.Exchange = *to.Exchange
	}
	if to.Key != nil {
		l.RoutingKey = *to.Key
	}
	if to.Queue != nil {
		l.Exchange, l.RoutingKey = "", *to.Queue
	}
	if s.properties.Present == 0 && !s.AddForwardHeaders && !s.AddTimestamp { // Present is 0 if the shovel overrides no property
		return l
	}
	p := property.Edit(d.Properties)
	p.Replace(s.properties)
	if s.AddForwardHeaders {
		p.PrependHeader("x-shovelled", s.shovelledHeaderEntry())
	}
	if s.AddTimestamp {
		p.SetHeader("x-shovelled-timestamp", s.now().Seconds())
	}
	l.Properties, l.Err = p.Bytes()
	return l
}

// unroutablePolicy says what becomes of a message that reaches no queue at the destination. With AwaitQueue, a returned message is
// published again before any other. With KeepUnroutable, the message waits while others move on. With DropUnroutable, it is acknowledged at
// the source.
func (s *shovel) unroutablePolicy() bridge.Unroutable {
	switch {
	case transfer.ModeOf(s.AckMode) != transfer.OnConfirm || s.Destination.IsQueue():
		return bridge.AwaitQueue
	case s.DropUnroutable:
		return bridge.DropUnroutable
	}
	return bridge.KeepUnroutable
}

// shovelledHeaderEntry returns this shovel's entry for the header x-shovelled.
func (s *shovel) shovelledHeaderEntry() door.Table {
	from, to := s.uris()
	t := door.Table{
		"shovelled-by": s.Cluster, "shovel-type": s.Type, "shovel-name": s.key.Name, "src-uri": from, "dest-uri": to,
	}
	if s.Type == Static {
		return t
	}
	t["shovel-vhost"] = s.key.VHost
	for side, end := range map[string]parameter.End{"src": s.Source, "dest": s.Destination} {
		for name, v := range map[string]*string{"-queue": end.Queue, "-exchange": end.Exchange, "-exchange-key": end.Key} {
			if v != nil {
				t[side+name] = *v
			}
		}
	}
	return t
}
