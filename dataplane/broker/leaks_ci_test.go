//go:build ci

package broker

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"fmt"
	"io"
	"log/slog"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"warren/dataplane/message/amqp10wire"
	"warren/metadata/base/must"
)

// dialogue is what a client of one protocol sends, as bytes: the state of a client library would count as the node's memory.
type dialogue struct {
	name                    string
	plain, secure, web, wss int // ports; 0: none
	subprotocol             string
	// hello logs in with a heartbeat of ten seconds, and subscribes. The answer ends with welcome.
	hello             func(client int) string
	welcome           string
	question, goodbye string // question is any request that has an answer
}

func amqpMethod(channel, class, method byte, arguments string) string {
	return string([]byte{1, 0, channel, 0, 0, 0, byte(4 + len(arguments)), 0, class, 0, method}) + arguments + "\xce"
}

func linkFrames(all ...amqp10wire.Performative) string {
	var b []byte
	for _, p := range all {
		b = amqp10wire.AppendFrame(b, 0, p, 0)
	}
	return string(b)
}

var dialogues = []dialogue{{
	name: "AMQP 0-9-1", plain: 5672, secure: 5671,
	hello: func(int) string {
		return "AMQP\x00\x00\x09\x01" + amqpMethod(0, 10, 11, "\x00\x00\x00\x00\x05PLAIN\x00\x00\x00\x0c\x00guest\x00guest\x05en_US") +
			amqpMethod(0, 10, 31, "\x00\x10\x00\x00\x10\x00\x00\x0a") + amqpMethod(0, 10, 40, "\x01/\x00\x00") + amqpMethod(1, 20, 10, "\x00") +
			amqpMethod(1, 60, 20, "\x00\x00\x01q\x07welcome\x00\x00\x00\x00\x00")
	},
	welcome: "welcome", question: amqpMethod(2, 20, 10, "\x00"), goodbye: amqpMethod(0, 10, 50, "\x00\xc8\x00\x00\x00\x00\x00"),
}, {
	name: "AMQP 1.0", plain: 5672, secure: 5671,
	hello: func(int) string {
		attach := receiverOfQ()
		attach.Name = "welcome"
		return amqp10wire.HeaderAMQP + linkFrames(&amqp10wire.Open{MaxFrameSize: amqp10wire.MinFrameSize}, &amqp10wire.Begin{IncomingWindow: 10}, attach, linkCredit(10, 1))
	},
	welcome: "welcome", question: linkFrames(&amqp10wire.Flow{IncomingWindow: 10, Echo: true}), goodbye: linkFrames(&amqp10wire.Close{}),
}, {
	name: "STOMP", plain: 61613, secure: 61614, web: 15674, wss: 15673, subprotocol: "v12.stomp",
	hello: func(int) string {
		return "CONNECT\naccept-version:1.2\nlogin:guest\npasscode:guest\nheart-beat:10000,10000\n\n\x00" +
			"SUBSCRIBE\nid:s\ndestination:/amq/queue/q\nreceipt:welcome\n\n\x00"
	},
	welcome: "welcome", question: "BEGIN\ntransaction:t\nreceipt:r\n\n\x00", goodbye: "DISCONNECT\nreceipt:r\n\n\x00",
}, {
	name: "MQTT", plain: 1883, secure: 8883, web: 15675, wss: 15676, subprotocol: "mqtt",
	hello: func(client int) string {
		return fmt.Sprintf("\x10\x22\x00\x04MQTT\x04\xc2\x00\x0a\x00\x08%08d\x00\x05guest\x00\x05guest", client) + "\x82\x06ok\x00\x01t\x00"
	},
	welcome: "\x90\x03ok", question: "\xc0\x00", goodbye: "\xe0\x00",
}}

// visitor is one connection. It has no buffer, so the node's writer stalls as soon as the visitor stops reading.
type visitor struct {
	*dialogue
	net.Conn
	framed  bool // for a WebSocket
	number  int
	writers sync.WaitGroup
}

// say does not wait for the node to read, since the node may be writing.
func (v *visitor) say(text string) {
	if v.framed {
		head := []byte{0x82, 0x80 | byte(len(text))}
		if len(text) > 125 {
			head = binary.BigEndian.AppendUint16([]byte{0x82, 0x80 | 126}, uint16(len(text)))
		}
		text = string(head) + "\x00\x00\x00\x00" + text // the mask changes nothing
	}
	v.writers.Go(func() { _, _ = io.WriteString(v, text) })
}

func (v *visitor) readUntil(mark string) error {
	var all []byte
	for part := make([]byte, 2048); !bytes.Contains(all, []byte(mark)); {
		n, err := v.Read(part)
		if all = append(all, part[:n]...); err != nil {
			return fmt.Errorf("after %q: %w", all, err)
		}
	}
	return nil
}

func (v *visitor) upgrade() error {
	v.say("GET /ws HTTP/1.1\r\nHost: a\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nSec-WebSocket-Version: 13\r\n" +
		"Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Protocol: " + v.subprotocol + "\r\n\r\n")
	v.framed = true
	return v.readUntil("\r\n\r\n")
}

// awaitEnd reads until the node closes the connection.
func (v *visitor) awaitEnd() error {
	if _, err := io.Copy(io.Discard, v); os.IsTimeout(err) {
		return fmt.Errorf("the node keeps the connection: %w", err)
	}
	return nil
}

// endings are the ways in which a connection ends. The socket is closed after each.
var endings = []struct {
	name   string
	logsIn bool
	end    func(*visitor) error
}{
	{"in good order", true, func(v *visitor) error { v.say(v.goodbye); return v.awaitEnd() }},
	{"by a reset", true, func(*visitor) error { return nil }},
	{"by a timeout", true, (*visitor).awaitEnd},
	{"while stalled", true, func(v *visitor) error {
		v.say(v.question)
		time.Sleep([]time.Duration{time.Second, 2 * time.Minute}[v.number%2]) // so that the client or the node gives up first
		return nil
	}},
	{"before the login", false, func(v *visitor) error {
		if v.number%2 == 0 {
			return nil
		}
		return v.awaitEnd()
	}},
}

// visit makes one connection, and ends it.
func (m *member) visit(d *dialogue, port, ending, number int) error {
	m.net.mu.Lock()
	l := m.net.listeners[fmt.Sprint(m.name, ":", port)]
	m.net.mu.Unlock()
	here, there := net.Pipe()
	l.arrived <- there
	v := &visitor{dialogue: d, Conn: here, number: number}
	defer v.writers.Wait()
	defer here.Close()
	if err := here.SetDeadline(time.Now().Add(3 * time.Minute)); err != nil {
		return err
	}
	if port == d.secure || port == d.wss {
		secured := tls.Client(here, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
		if err := secured.Handshake(); err != nil {
			return err
		}
		v.Conn = secured
	}
	if port == d.web || port == d.wss {
		if err := v.upgrade(); err != nil {
			return err
		}
	}
	if endings[ending].logsIn {
		v.say(d.hello(number))
		if err := v.readUntil(d.welcome); err != nil {
			return err
		}
	}
	return endings[ending].end(v)
}

// tlsPorts is the configuration of all ports with TLS, with a certificate that signs itself.
func tlsPorts(t *testing.T) string {
	public, private, err := ed25519.GenerateKey(nil)
	must.Succeed(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Date(2999, 1, 1, 0, 0, 0, 0, time.UTC)}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	must.Succeed(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	must.Succeed(t, err)
	path := filepath.Join(t.TempDir(), "both.pem")
	must.Succeed(t, os.WriteFile(path, append(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate}),
		pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...), 0o600))
	var conf strings.Builder
	conf.WriteString("listeners.ssl.1 = 5671\nstomp.listeners.ssl.1 = 61614\nmqtt.listeners.ssl.1 = 8883\n" +
		"web_stomp.ssl.port = 15673\nweb_mqtt.ssl.port = 15676\n")
	for _, group := range []string{"ssl_options", "web_stomp.ssl", "web_mqtt.ssl"} {
		fmt.Fprintf(&conf, "%[1]s.certfile = %[2]s\n%[1]s.keyfile = %[2]s\n", group, path)
	}
	return conf.String()
}

// inUse is the live heap and the number of goroutines, once the node has forgotten its closed connections.
func inUse() (heap int64, goroutines int) {
	time.Sleep(4 * time.Minute) // the deadlines of the sockets refer to them until then
	runtime.GC()
	runtime.GC() // the second collection empties the pools
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc), runtime.NumGoroutine()
}

func TestConnectionsLeaveNothingBehind(t *testing.T) {
	// The smallest connection takes several kilobytes. The tolerance is for the runtime's spare goroutines, and for maps that have grown.
	const tolerance = 1 << 20
	atOnce, connections := 500, 2000
	if build, ok := debug.ReadBuildInfo(); ok && slices.Contains(build.Settings, debug.BuildSetting{Key: "-race", Value: "true"}) {
		// The detector is slow, and a few connections are enough to show races and goroutines that stay.
		atOnce, connections = 10, 10
	}
	conf := allPorts + anonymousGuests + "heartbeat = 10\n" + tlsPorts(t)
	for _, d := range dialogues {
		for _, port := range []int{d.plain, d.secure, d.web, d.wss} {
			if port == 0 {
				continue
			}
			t.Run(fmt.Sprint(d.name, " at ", port), func(t *testing.T) {
				withComputers(t, 1, conf, func(t *testing.T, n []*member) {
					n[0].config.Log = slog.New(slog.DiscardHandler)
					startAll(n...)
					n[0].client().declare("q", nil)
					number := 0
					crowd := func(ending int) {
						var visitors sync.WaitGroup
						for range atOnce {
							number++
							mine := number
							visitors.Go(func() {
								if err := n[0].visit(&d, port, ending, mine); err != nil && !t.Failed() {
									t.Errorf("%s: %v", endings[ending].name, err)
								}
							})
						}
						visitors.Wait()
					}
					crowd(2) // all are connected at once, which lets maps and lists grow
					heap, goroutines := inUse()
					for ending := range endings {
						for range connections / atOnce {
							crowd(ending)
						}
						heapNow, goroutinesNow := inUse()
						if heapNow > heap+tolerance || goroutinesNow > goroutines {
							t.Fatalf("%d connections that ended %s have left %d bytes and %d goroutines",
								connections, endings[ending].name, heapNow-heap, goroutinesNow-goroutines)
						}
						heap = heapNow
					}
				})
			})
		}
	}
}
