//go:build compare

package conformance

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/door/mqtt/mqtttest"
	"warren/dataplane/door/mqtt/packet"
)

func TestGeneratedMQTT(t *testing.T) {
	compareConversations(t, dialect{generate: generateMQTT, client: newDevice, idle: "ping", excuse: excuseMQTT})
}

func excuseMQTT(s step, before []step) string {
	topic, publishes := s.find("topic")
	publishes = publishes || s.verb == "publish"
	aliased := topic == "" && slices.ContainsFunc(s.words, isAlias) && slices.ContainsFunc(before, func(earlier step) bool {
		return earlier.number("level", 4) == 5
	})
	switch {
	case slices.ContainsFunc(s.words, func(w word) bool { return (w.name == "topic" || w.name == "filter") && len(w.value) > 255 }):
		return "a topic, filter, destination or header's name above 255 bytes"
	case strings.HasPrefix(topic, "$"):
		return "a filter that begins with a wildcard does not match a topic that begins with `$`"
	case publishes && (topic == "" && !aliased || s.number("flags", 0)&1 != 0 && strings.Contains(topic, "\x00")):
		return "a message with an empty topic goes to no subscriber of MQTT; it is not retained, nor is one with a zero byte in its topic"
	case aliased: // it has the topic of an earlier step
		for i, earlier := range slices.Backward(before) {
			if slices.ContainsFunc(earlier.words, isAlias) && earlier.text("topic", "") != "" {
				return excuseMQTT(earlier, before[:i])
			}
		}
	case s.verb == "publish" && slices.ContainsFunc(before, hidesOwnByKey):
		return "No Local also holds for a filter with a dot or a `*`"
	case s.verb == "subscribe" && slices.ContainsFunc(s.words, isOddGroup):
		return "a shared subscription above 237 bytes, or with a control character"
	}
	return ""
}

func hidesOwnByKey(s step) bool {
	const noLocal = 0x04
	return s.number("options", 0)&noLocal != 0 &&
		slices.ContainsFunc(s.words, func(w word) bool { return w.name == "filter" && strings.ContainsAny(w.value, ".*") })
}

func isAlias(w word) bool { return w.name == "0x23" }

func isOddGroup(w word) bool {
	return strings.HasPrefix(w.value, "$share/") && (len(w.value) > 237 || !packet.IsText(w.value))
}

func generateMQTT(c chance) []string {
	topics := []string{c.mangled(c.of("~/a", "~/a/b", "~.a.b", "/~/a", "~/a/")), c.mangled("~/a/c"), c.of("~", "$~/a", "", "#", "+", "/")}
	topic := func() string { return topics[[]int{0, 0, 0, 1, 1, 2}[c.IntN(6)]] }
	filters := func() (words string) {
		for range 1 + c.IntN(2) {
			words += c.word(100, "filter", topic(), topic(), c.mangled(c.of("~/#", "~.#", "~/+", "~.+.b", "~/*/c", "~/#/b", "#.b", "+/+", "#",
				"~#", "~/a+", "~/#/#", "$share/g/~/#", "$share/g", "$share//~", "$SYS/#", "$queue/~")))
		}
		return words
	}
	id := func() string { return c.word(40, "id", "0", "0", "65535", "7") }
	client, level := c.of(c.mangled("~"), c.mangled("~"), "", "$share/~"), c.of("3", "4", "4", "5", "5", "5")
	connect := func() string {
		line := "connect" + c.word(100, "level", level) + c.word(100, "client", client) + c.word(50, "clean", "0") +
			c.word(25, "flags", "0x01", "0x08", "0x10", "0x20", "0x28", "0x29") + c.word(30, "keepalive", "0", "65535", "30") +
			c.word(10, "anonymous", "yes") + c.word(10, "padded", "yes") + c.word(30, "0x11", "1", "60", "4294967295") + properties(c, "")
		if c.in(30) {
			line += c.word(100, "topic", topic()) + properties(c, "will")
		}
		return line
	}
	lines := append(generateOpening(c, 0, "mqttv3.1, mqtt", "mqtt,mqttv3.1", "MQTT", "chat , mqtt"), connect())
	for range 3 + c.IntN(8) {
		var line string
		switch n := c.IntN(20); {
		case n < 6:
			line = "subscribe" + filters() + id() + c.word(15, "flags", "3", "10", "11") + c.word(10, "tail", "\x00", "\x00\x09a") +
				c.word(80, "options", "0", "1", "1", "2", "0x05", "0x09", "0x11", "0x20", "0x41", "0x80", "0xC2")
		case n < 15:
			line = "publish" + c.word(100, "topic", topic()) + id() + c.word(80, "flags", "1", "2", "2", "2", "3", "8", "9", "10", "11", "4") +
				c.word(15, "0x23", "1") + c.word(10, "padded", "yes")
		case n < 16:
			line = "unsubscribe" + c.of(filters(), filters(), "") + id() + c.word(15, "flags", "3", "10") + c.word(20, "tail", "\x01")
		case n < 17:
			line = c.of("ping", "puback"+c.word(100, "id", "0", "999")+c.word(50, "reason", "0", "0x10", "0x80", "0xFF")) +
				c.word(50, "flags", "1", "2", "15")
		default:
			line = c.of("drop", "disconnect"+c.word(30, "flags", "2", "8")+c.word(40, "reason", "0", "4", "0x80", "1")+c.word(30, "0x11", "0", "9"))
			lines = append(lines, line+properties(c, ""), connect())
			continue
		}
		lines = append(lines, line+properties(c, ""))
	}
	return lines
}

// properties are words whose names are a prefix and the number of a property. They stand in any packet, also twice.
func properties(c chance, prefix string) (words string) {
	for c.in(35) {
		text := c.mangled(c.of("a/b", "", "text/plain", "two\nlines", "CC", "x-death", "x-mqtt"))
		choices := [][]string{
			{"0x01", "0", "1", "2", "255"}, {"0x02", "60", "315360000"}, {"0x03", text}, {"0x08", text}, {"0x09", text}, {"0x0B", "0", "1", "268435455"},
			{"0x12", text}, {"0x13", "0"}, {"0x16", text}, {"0x17", "0", "2"}, {"0x18", "0"}, {"0x19", "1", "2"}, {"0x1A", text}, {"0x1C", text},
			{"0x1F", text}, {"0x21", "0", "1", "65535"}, {"0x22", "0", "2"}, {"0x24", "2"}, {"0x25", "1"}, {"0x26", text}, {"0x26", text},
			{"0x27", "100000", "4294967295"}, {"0x28", "0"}, {"0x29", "1"}, {"0x2A", "7"},
		}
		choice := choices[c.IntN(len(choices))]
		words += c.word(100, prefix+choice[0], choice[1:]...)
	}
	return words
}

func counted(b []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint16(b, uint16(len(s))), s...)
}

// device writes its packets itself, since no library would.
type device struct {
	inbox
	at      site
	token   string
	opening step
	link    *deviceLink
	watcher *deviceLink // behaves well, and hears all
	readers sync.WaitGroup
}

type deviceLink struct {
	net.Conn
	version packet.Version
	answers chan *packet.Packet
}

func newDevice(at site, token string) talker { return &device{at: at, token: token} }

func (d *device) close() {
	for _, l := range []*deviceLink{d.link, d.watcher} {
		if l != nil {
			_ = l.Close() // it may have ended
		}
	}
	d.readers.Wait()
}

func (d *device) say(index int, s step) (err error) {
	switch {
	case s.verb == "websocket":
		d.opening = s
		return nil
	case s.verb == "connect" && d.link == nil:
		if d.watcher == nil {
			if d.watcher, err = d.connect(0, step{}, parseStep("connect client=watcher~", d.token), "the watcher"); err == nil {
				err = d.watcher.say(parseStep("subscribe filter=%23 options=1", ""), "")
			}
		}
		if err == nil {
			d.link, err = d.connect(index, d.opening, s, "the device")
		}
		return err
	case d.link == nil || s.verb == "connect":
		return errors.New("the step is out of place")
	case s.verb == "drop" || s.verb == "disconnect":
		// A message that is on its way to a clean session at its end is lost in both brokers.
		time.Sleep(settling)
		if s.verb == "disconnect" {
			err = d.link.send(0xE0, s, d.link.outcome(nil, s))
		}
		err, d.link = errors.Join(err, d.link.Close()), nil
		time.Sleep(settling)
		return err
	}
	return d.link.say(s, fmt.Sprint(d.token, index))
}

func (d *device) connect(index int, opening, s step, who string) (*deviceLink, error) {
	nc, err := dialAs(opening, d.at.mqtt, d.at.webMQTT, "mqtt")
	if err != nil {
		return nil, err
	}
	l := &deviceLink{nc, packet.Version(s.number("level", 4)), make(chan *packet.Packet, 64)}
	d.readers.Go(func() { d.read(l, who) })
	flags := byte(s.number("flags", 0) | s.number("clean", 1)<<1)
	body := counted(l.properties(binary.BigEndian.AppendUint16(nil, uint16(s.number("keepalive", 60))), s, ""), s.text("client", ""))
	if topic, has := s.find("topic"); has {
		flags, body = flags|0x04, counted(counted(l.properties(body, s, "will"), topic), fmt.Sprint(d.token, index))
	}
	if _, anonymous := s.find("anonymous"); !anonymous {
		flags, body = flags|0xC0, counted(counted(body, d.at.VHost+":guest"), "guest")
	}
	name := map[bool]string{true: "MQIsdp", false: "MQTT"}[l.version == packet.V31]
	s.words = slices.DeleteFunc(slices.Clone(s.words), func(w word) bool { return w.name == "flags" })
	return l, l.ask(0x10, s, append(append(counted(nil, name), byte(l.version), flags), body...), packet.ConnAck)
}

func (d *device) read(l *deviceLink, who string) {
	defer close(l.answers)
	reply := func(t packet.Type, id uint16) {
		_, _ = l.Write(packet.Append(nil, &packet.Packet{Type: t, ID: id}, l.version)) // the next read fails, too
	}
	for in := bufio.NewReader(l); ; {
		p, err := mqtttest.ReadPacket(in, l.version)
		switch {
		case err != nil:
			return
		case p.Type == packet.PubRel:
			reply(packet.PubComp, p.ID)
		case p.Type == packet.PubRec:
			reply(packet.PubRel, p.ID)
		case p.Type != packet.Publish:
			l.answers <- p
		default:
			if index, own := strings.CutPrefix(string(p.Payload), d.token); own {
				d.add("%s at %s", index, who)
			}
			if p.QoS > 0 {
				reply([]packet.Type{1: packet.PubAck, 2: packet.PubRec}[p.QoS], p.ID)
			}
		}
	}
}

// say ends with a ping, which shows that the connection goes on.
func (l *deviceLink) say(s step, payload string) (err error) {
	id := binary.BigEndian.AppendUint16(nil, uint16(s.number("id", 1)))
	list := func(options ...byte) []byte {
		b := l.properties(id, s, "")
		for _, w := range s.words {
			if w.name == "filter" {
				b = append(counted(b, w.value), options...)
			}
		}
		return append(b, s.text("tail", "")...)
	}
	switch s.verb {
	case "subscribe":
		err = l.ask(0x82, s, list(byte(s.number("options", 0))), packet.SubAck)
	case "unsubscribe":
		err = l.ask(0xA2, s, list(), packet.UnsubAck)
	case "puback":
		err = l.send(0x40, s, l.outcome(id, s))
	case "ping":
		return l.ask(0xC0, s, nil, packet.PingResp)
	case "publish":
		if head := counted(nil, s.text("topic", "")); s.number("flags", 0)&6 == 0 {
			err = l.send(0x30, s, append(l.properties(head, s, ""), payload...))
		} else {
			err = l.ask(0x30, s, append(l.properties(append(head, id...), s, ""), payload...), packet.PubAck, packet.PubComp)
		}
	}
	if err != nil {
		return err
	}
	return l.ask(0xC0, step{}, nil, packet.PingResp)
}

func (l *deviceLink) send(first byte, s step, body []byte) error {
	if flags := s.number("flags", -1); flags >= 0 {
		first = first&0xF0 | byte(flags)
	}
	b := binary.AppendUvarint([]byte{first}, uint64(len(body)))
	if _, padded := s.find("padded"); padded { // a length with more bytes than it needs
		b[len(b)-1] |= 0x80
		b = append(b, 0)
	}
	_, err := l.Write(append(b, body...))
	return err
}

func (l *deviceLink) ask(first byte, s step, body []byte, want ...packet.Type) error {
	if err := l.send(first, s, body); err != nil {
		return err
	}
	select {
	case p, open := <-l.answers:
		if !open {
			return errors.New("the connection is closed")
		}
		refused := p.Reason.Failed() || slices.ContainsFunc(p.Reasons, packet.Reason.Failed) || p.Type == packet.ConnAck && p.Reason != 0
		if refused || !slices.Contains(want, p.Type) {
			return fmt.Errorf("the answer is %+v", *p)
		}
		return nil
	case <-time.After(timeout):
		return errors.New("no answer comes")
	}
}

func (l *deviceLink) outcome(b []byte, s step) []byte {
	if l.version < packet.V5 {
		return b
	}
	return l.properties(append(b, byte(s.number("reason", 0))), s, "")
}

// properties appends those of the words that begin with a prefix. A user property has its text as name and as value.
func (l *deviceLink) properties(b []byte, s step, prefix string) []byte {
	if l.version < packet.V5 {
		return b
	}
	var all packet.Properties
	for _, w := range s.words {
		if digits, is := strings.CutPrefix(w.name, prefix+"0x"); is {
			id, _ := strconv.ParseUint(digits, 16, 8)
			n, _ := strconv.ParseUint(w.value, 10, 32) // a text has none
			all = append(all, packet.Property{ID: packet.PropertyID(id), Number: uint32(n), Text: w.value, Value: w.value})
		}
	}
	return all.Append(b)
}
