package simulation

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"sync"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	mqtt "warren/dataplane/door/mqtt/packet"
)

const mqttPort = 1883

// fleet are the devices of a history. They keep their side of each session, as the standard demands of a client.
type fleet struct {
	*clients
	fates
}

// connection is one of a device. Its context ends with it.
type connection struct {
	*mqtttest.Client
	ctx     context.Context
	present bool
	got     map[string]bool // the bodies of its messages with QoS 0
}

func deviceLogin(id string, clean bool) mqtt.Login {
	return mqtt.Login{Version: mqtt.V5, ClientID: id, Clean: clean, KeepAlive: 10}
}

// visit makes one connection to some node, and calls use if it is accepted.
func (f *fleet) visit(ctx context.Context, rng *rand.Rand, login mqtt.Login, use func(connection)) {
	defer func() { _ = sleep(ctx, time.Duration(100+rng.IntN(400))*time.Millisecond) }()
	dialling, cancel := context.WithTimeout(ctx, 5*time.Second)
	nc, err := f.c.client.Dial(dialling, "tcp", fmt.Sprint(oneOf(rng, f.c.Nodes...).Machine.Name, ":", mqttPort))
	cancel()
	if err != nil {
		return
	}
	life, end := context.WithCancel(ctx)
	c := mqtttest.New(watchedConn{nc, end}, mqtt.V5)
	var pinging sync.WaitGroup
	defer pinging.Wait()
	defer c.Close()
	defer end()
	hello := &mqtt.Packet{Type: mqtt.Connect, Login: &login}
	if !login.Clean {
		hello.Properties = mqtt.Properties{{ID: mqtt.SessionExpiry, Number: 86400}}
	}
	granted, err := c.Ask(life, hello, mqtt.ConnAck)
	if err != nil {
		return
	}
	pinging.Go(func() {
		for sleep(life, 5*time.Second) == nil && c.Send(&mqtt.Packet{Type: mqtt.PingReq}) == nil {
		}
	})
	use(connection{c, life, granted.SessionPresent, map[string]bool{}})
}

// answer is the next packet that is no PUBLISH and no PINGRESP; nil when the connection has ended.
func (c connection) answer() *mqtt.Packet {
	for {
		select {
		case p := <-c.Answers:
			if p == nil || p.Type != mqtt.PingResp {
				return p
			}
		case <-c.ctx.Done():
			return nil
		}
	}
}

func (c connection) subscribe(filter string, qos byte) bool {
	if c.Send(&mqtt.Packet{Type: mqtt.Subscribe, Filters: []mqtt.Filter{{Text: filter, QoS: qos}}}) != nil {
		return false
	}
	p := c.answer()
	return p != nil && p.Type == mqtt.SubAck && !p.Reasons[0].Failed()
}

// start returns when the persistent sessions have subscribed.
func (f *fleet) start(seeds *rand.Rand) {
	for qos := range byte(3) {
		for subscribed := qos == 0; !subscribed; {
			f.visit(f.done, seeds, deviceLogin(subscriberName(qos), false), func(c connection) { subscribed = c.subscribe("data/#", qos) })
		}
		receiving, sending := fork(seeds), fork(seeds)
		f.all.Go(func() { f.receive(qos, receiving) })
		f.senders.Go(func() { f.send(qos, qos == 0, sending) })
	}
	for _, device := range []func(*rand.Rand){func(rng *rand.Rand) { f.send(2, true, rng) }, f.leaveWills, f.retain, f.readRetained} {
		rng := fork(seeds)
		f.senders.Go(func() { device(rng) })
	}
	for _, client := range []func(*rand.Rand){f.subscribeDuringBursts, f.takeAutomatically} {
		rng := fork(seeds)
		f.all.Go(func() { client(rng) })
	}
}

func subscriberName(qos byte) string { return fmt.Sprint("subscriber", qos) }

// receive is a subscriber. That with QoS 0 has a clean session.
func (f *fleet) receive(qos byte, rng *rand.Rand) {
	holds := map[uint16]bool{} // identifiers between PUBREC and PUBREL
	var late []*mqtt.Packet    // PUBACKs that the last connection has not sent
	for f.done.Err() == nil {
		f.visit(f.done, rng, deviceLogin(subscriberName(qos), qos == 0), func(c connection) {
			if qos == 0 && !c.subscribe("data/#", 0) {
				return
			}
			if qos > 0 && !c.present {
				f.h.complain("%s has lost its session", subscriberName(qos))
			}
			if qos == 1 && (len(late) > 0 || rng.IntN(2) == 0) {
				late = f.answerLate(c, late, rng)
				return
			}
			// It leaves by itself now and then, in the middle of an exchange.
			for reply := f.take(c, qos, holds); reply != nil && rng.IntN(150) > 0; reply = f.take(c, qos, holds) {
				if sleep(c.ctx, upTo(rng, 2*time.Millisecond)) != nil || reply.ID != 0 && c.Send(reply) != nil {
					return
				}
			}
		})
	}
}

// answerLate acts as libraries do whose application acknowledges from another thread. One connection acknowledges a few messages, and
// returns the PUBACKs of a few more. The next connection sends those, and ends before its own messages are looked at.
func (f *fleet) answerLate(c connection, late []*mqtt.Packet, rng *rand.Rand) (unsent []*mqtt.Packet) {
	if len(late) > 0 {
		_ = sleep(c.ctx, 100*time.Millisecond) // the messages come again meanwhile
		for _, reply := range late {
			_ = c.Send(reply) // the connection ends either way
		}
		return nil
	}
	for number, inTime := 0, 1+rng.IntN(3); number < inTime+3; number++ {
		switch reply := f.take(c, 1, nil); {
		case reply == nil:
			return unsent
		case reply.ID == 0:
		case number < inTime:
			_ = c.Send(reply) // a failure ends the connection, which take notices
		default:
			unsent = append(unsent, reply)
		}
	}
	return unsent
}

// take carries out a subscriber's next packet and returns its reply, which has no identifier if none is due.
func (f *fleet) take(c connection, qos byte, holds map[uint16]bool) (reply *mqtt.Packet) {
	var p *mqtt.Packet
	select {
	case p = <-c.Messages:
	case p = <-c.Answers:
	case <-c.ctx.Done():
	}
	switch {
	case p == nil:
		return nil
	case p.Type == mqtt.PubRel:
		delete(holds, p.ID)
		return &mqtt.Packet{Type: mqtt.PubComp, ID: p.ID}
	case p.Type != mqtt.Publish:
		return &mqtt.Packet{}
	case qos == 0:
		f.arrivedClean(string(p.Payload), c.got)
		return &mqtt.Packet{}
	case p.QoS < 2:
		f.arrived(qos, string(p.Payload))
		return &mqtt.Packet{Type: mqtt.PubAck, ID: p.ID}
	case !holds[p.ID]:
		holds[p.ID] = true
		f.arrived(qos, string(p.Payload))
	}
	return &mqtt.Packet{Type: mqtt.PubRec, ID: p.ID}
}

// send is a publisher. It goes on until its session has no unfinished exchange.
func (f *fleet) send(qos byte, clean bool, rng *rand.Rand) {
	name, number := fmt.Sprintf("publisher%d-%v", qos, clean), 0
	open := map[uint16]*mqtt.Packet{} // what is to be sent again
	for f.ctx.Err() == nil || len(open) > 0 && !clean && f.done.Err() == nil {
		f.visit(f.done, rng, deviceLogin(name, clean), func(c connection) {
			if clean {
				clear(open)
			}
			for f.complete(c, open, rng) && f.pace.rest(f.ctx, rng) == nil {
				for id := range uint16(1 + rng.IntN(5)) { // identifiers are used again as soon as they may be
					number++
					p := &mqtt.Packet{Type: mqtt.Publish, Topic: "data/" + name, QoS: qos, Payload: fmt.Appendf(nil, "%s/%d", name, number)}
					f.sent(string(p.Payload), qos)
					if qos > 0 {
						p.ID = id + 1
						open[p.ID] = p
					} else if c.Send(p) != nil {
						return
					}
				}
			}
		})
	}
}

// complete sends a publisher's unfinished packets, and reports whether the connection has lasted until all were answered.
func (f *fleet) complete(c connection, open map[uint16]*mqtt.Packet, rng *rand.Rand) bool {
	for _, id := range slices.Sorted(maps.Keys(open)) {
		if c.Send(open[id]) != nil {
			return false
		}
		open[id].Dup = open[id].Type == mqtt.Publish
	}
	for len(open) > 0 {
		a := c.answer()
		if a == nil || open[a.ID] == nil || rng.IntN(150) == 0 {
			return false
		}
		if a.Type != mqtt.PubComp && !a.Reason.Failed() {
			f.acknowledged(string(open[a.ID].Payload))
		}
		delete(open, a.ID)
		if a.Type == mqtt.PubRec && !a.Reason.Failed() {
			open[a.ID] = &mqtt.Packet{Type: mqtt.PubRel, ID: a.ID}
			if c.Send(open[a.ID]) != nil {
				return false
			}
		}
	}
	return c.ctx.Err() == nil
}

// leaveWills connects one device after the other, none of which says goodbye or comes back.
func (f *fleet) leaveWills(rng *rand.Rand) {
	for number := 0; f.ctx.Err() == nil; number++ {
		name := fmt.Sprint("will/", number)
		login := deviceLogin(name, true)
		login.Will = &mqtt.Packet{Topic: "data/will", QoS: 2, Payload: []byte(name)}
		f.sent(name, 2)
		f.visit(f.ctx, rng, login, func(c connection) {
			f.acknowledged(name)
			_ = sleep(c.ctx, upTo(rng, 10*time.Second)) // it leaves either way
		})
	}
}

// retain replaces one retained message with higher and higher numbers.
func (f *fleet) retain(rng *rand.Rand) {
	for number := 0; f.ctx.Err() == nil; {
		f.visit(f.ctx, rng, deviceLogin("sensor", true), func(c connection) {
			for f.pace.rest(c.ctx, rng) == nil {
				number++
				p := &mqtt.Packet{Type: mqtt.Publish, Topic: "state/sensor", QoS: 1, Retain: true, Payload: []byte(strconv.Itoa(number))}
				f.retaining(number)
				if c.Send(p) != nil {
					return
				}
				if a := c.answer(); a == nil || a.Type != mqtt.PubAck || a.Reason.Failed() {
					return
				}
				f.retained(number)
			}
		})
	}
}

// readRetained subscribes again and again. The first message must be the retained one, and not older than one that was acknowledged.
func (f *fleet) readRetained(rng *rand.Rand) {
	for f.pace.rest(f.ctx, rng) == nil {
		newest := f.newestRetained()
		f.visit(f.ctx, rng, deviceLogin("display", true), func(c connection) {
			if newest == 0 || !c.subscribe("state/+", 0) {
				return
			}
			select {
			case m := <-c.Messages:
				if m == nil {
					return
				}
				if number, _ := strconv.Atoi(string(m.Payload)); !m.Retain || f.isStale(number, newest) {
					f.h.complain("a subscriber first gets %q (retained: %v) after %d was acknowledged", m.Payload, m.Retain, newest)
				}
			case <-c.ctx.Done():
			}
		})
	}
}
