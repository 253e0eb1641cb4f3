//go:build compare

package conformance

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

func TestGeneratedSTOMP(t *testing.T) {
	compareConversations(t, dialect{generate: generateSTOMP, client: newStomper, idle: "BEGIN transaction=idle", excuse: excuseSTOMP})
}

func excuseSTOMP(s step, _ []step) string {
	for _, w := range s.words {
		switch {
		case len(w.name) > 255, len(w.value) > 255 && slices.Contains([]string{"destination", "x-queue-name", "reply-to"}, w.name):
			return "a topic, filter, destination or header's name above 255 bytes"
		case len(w.value) > 512 && slices.Contains([]string{"id", "receipt", "transaction"}, w.name):
			return "beyond the other [limits]"
		case s.verb == "SEND" && w.name == "subscription":
			return "a publisher's header `subscription`"
		case w == word{"x-stream-offset", "5"}:
			return "an `x-stream-offset` that is a bare number, for a queue that is no stream"
		}
	}
	return ""
}

// Words of a step that begin with a dot are no headers. They say how the frame is written.
func generateSTOMP(c chance) []string {
	name := c.mangled("~")
	places := []string{
		c.of("/topic/", "/topic/", "/queue/", "/queue/", "", "/exchange/amq.direct/", "/exchange/amq.topic/") + name,
		c.of("/amq/queue/"+name, "/reply-queue/"+name, "/queue/"+name, "/topic/#", "/topic/*", "/exchange/amq.fanout", "/exchange/amq.fanout/"),
	}
	place := func() string { return c.word(100, "destination", places[0], places[0], places[0], places[1]) }
	flag := func(percent int, name string) string {
		return c.word(percent, name, "true", "true", "false", "True", "False", "TRUE", "1", "0", "", "yes", " true", "true ")
	}
	number := func(percent int, name string) string {
		return c.word(percent, name, "5", "9", " 5", "5 ", "+5", "05", "0", "-1", "256", "70000", "1700000000000", "99999999999999999999")
	}
	declaration := flag(8, "durable") + flag(15, "auto-delete") + flag(10, "exclusive") + number(4, "x-max-length") +
		number(3, "x-max-priority") + c.word(5, "x-message-ttl", " 60000", "+60000") + c.word(3, "x-expires", "60000 ") +
		c.word(4, "x-dead-letter-exchange", "", " amq.direct", "none") + c.word(4, "x-queue-type", "classic", " classic ", "") +
		c.word(2, "x-overflow", "never") + c.word(2, "x-max-age", "1D", "") + c.word(2, "x-dead-letter-routing-key", "k")
	version := c.word(75, "accept-version", "1.2", "1.2", "1.1", "1.0", "1.0,1.1,1.2", "1.2,1.0", "1.1, 1.2", "1.1,", "2,1.1")
	spaces := map[bool]int{true: 30, false: 1}[version == ""]
	form := func() string {
		return c.word(15, ".eol", "\r\n") + c.word(15, ".after", "\n", "\r\n", "\x00", "\n\n\n") + c.word(spaces, ".space", " ") +
			c.word(10, c.mangled("extra"), c.mangled("text"), "") + c.word(3, "", "nameless") + c.word(5, ".colons", "raw")
	}
	lines := append(generateOpening(c, 60, "v10.stomp", "v11.stomp, v10.stomp", "stomp", "V12.STOMP", "chat,v12.stomp"),
		c.of("CONNECT", "CONNECT", "STOMP")+version+
			c.word(40, "heart-beat", "0,0", "10000,10000", "-1,-1", "+0,00", "0,1", "99999999999,0")+c.word(80, "login", "guest")+
			c.word(80, "passcode", "guest")+c.word(5, "content-length", "0", "x", "9")+c.word(5, "client-id", "a")+form())
	id, transaction := c.mangled(c.of("0", "sub-0", "")), c.mangled(c.of("tx", ""))
	begun, subscribed := false, false
	for range 3 + c.IntN(8) {
		var line, within string
		if begun {
			within = c.word(70, "transaction", transaction)
		}
		switch n := c.IntN(20); {
		case !subscribed && n < 14:
			line, subscribed = "SUBSCRIBE"+place()+c.word(90, "id", id)+declaration+flag(5, "persistent")+number(20, "prefetch-count")+
				c.word(60, "ack", "auto", "client", "client", "client-individual")+c.word(12, "x-queue-name", "", c.mangled("own~"))+
				c.word(5, "x-stream-offset", "", "soon", "5", "first")+c.word(2, "x-stream-filter", "", "a,")+
				flag(3, "x-stream-match-unfiltered")+c.word(5, "selector", "a = 1")+c.word(5, "content-length", "0", ""), true
		case n < 13:
			line = "SEND" + place() + within + declaration + flag(30, "persistent") + number(15, "priority") + number(15, "timestamp") +
				c.word(40, ".length", "%d", " %d", "%d ", "+%d", "0%d") + c.word(10, "expiration", "60000", "+60000", "060000") + generateProperties(c)
		case n < 16:
			line = c.of("ACK", "ACK", "NACK"+flag(60, "requeue")) + within + c.word(20, "subscription", id, "other")
		case n < 17 && subscribed:
			line, subscribed = "UNSUBSCRIBE"+c.word(90, "id", id)+c.of("", place())+flag(20, "durable")+flag(5, "persistent"), false
		case begun && n < 19:
			line, begun = c.of("COMMIT", "COMMIT", "ABORT")+c.word(100, "transaction", transaction), false
		default:
			line, begun = "BEGIN"+c.word(100, "transaction", transaction), true
		}
		lines = append(lines, line+c.word(10, "receipt", "", c.mangled("r"), strings.Repeat("r", 600))+form())
	}
	return lines
}

func generateProperties(c chance) (words string) {
	for c.in(45) {
		name := c.of("content-type", "content-encoding", "correlation-id", "amqp-message-id", "type", "app-id", "reply-to", "x-death",
			"x-delay", "redelivered", "subscription", "ack", "id", "expires", "Destination", "x-delivery-count", "x-mqtt", "x-warren-row")
		words += c.word(100, name, c.mangled("text"), "", "5")
	}
	return words + c.word(8, "reply-to", "/queue/a", c.mangled("/temp-queue/t"), "/topic/a") + c.word(3, "user-id", "guest")
}

// stomper writes its frames itself, since no library would.
type stomper struct {
	inbox
	at      site
	token   string
	opening step
	link    net.Conn
	version string
	answers chan step // frames, with their bodies as the word ".body"
	held    chan step // messages that may be settled
	reader  sync.WaitGroup
}

func newStomper(at site, token string) talker {
	return &stomper{at: at, token: token, answers: make(chan step, 256), held: make(chan step, 256)}
}

func (s *stomper) close() {
	if s.link != nil {
		_ = s.link.Close() // it may have ended
	}
	s.reader.Wait()
}

func (s *stomper) say(index int, f step) (err error) {
	f.words = slices.Clone(f.words)
	connects := f.verb == "CONNECT" || f.verb == "STOMP"
	switch {
	case f.verb == "websocket":
		s.opening = f
		return nil
	case connects != (s.link == nil):
		return errors.New("the step is out of place")
	case connects:
		return s.connect(f)
	case f.verb == "ACK" || f.verb == "NACK":
		time.Sleep(settling)
		if len(s.held) == 0 {
			return nil
		}
		m := <-s.held
		f.words = append(f.words, word{map[bool]string{true: "id", false: "message-id"}[s.version == "1.2"], m.text("message-id", "")})
	case f.verb == "UNSUBSCRIBE":
		time.Sleep(settling)
	case f.verb == "SEND":
		f.words = append(f.words, word{".body", fmt.Sprint(s.token, index)})
	}
	// The receipt of a SEND passes through all that RabbitMQ does for a connection, and so comes after any error.
	if err := errors.Join(s.write(f), s.write(parseStep("SEND destination=/exchange/amq.headers receipt=barrier", ""))); err != nil {
		return err
	}
	return s.await(func(answer step) bool { return answer.text("receipt-id", "") == "barrier" })
}

func (s *stomper) connect(f step) (err error) {
	if s.link, err = dialAs(s.opening, s.at.stomp, s.at.webSTOMP, "v12.stomp"); err != nil {
		return err
	}
	s.reader.Go(s.read)
	if err := s.write(step{f.verb, append(f.words, word{"host", s.at.VHost})}); err != nil {
		return err
	}
	return s.await(func(answer step) bool {
		s.version = answer.text("version", "")
		return true
	})
}

func (s *stomper) await(ends func(step) bool) error {
	for {
		select {
		case answer, open := <-s.answers:
			if !open || answer.verb == "ERROR" {
				return fmt.Errorf("the answer is %.300q", answer)
			}
			if ends(answer) {
				return nil
			}
		case <-time.After(timeout):
			return errors.New("no answer comes")
		}
	}
}

func (s *stomper) write(f step) error {
	escape := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, ":", `\c`).Replace
	eol, body := f.text(".eol", "\n"), f.text(".body", "")
	text := f.verb + eol
	for _, w := range f.words {
		value := escape(w.value)
		if _, raw := f.find(".colons"); raw {
			value = strings.ReplaceAll(value, `\c`, ":")
		}
		if w.name == ".length" {
			text += "content-length:" + fmt.Sprintf(w.value, len(body)) + eol
		} else if !strings.HasPrefix(w.name, ".") {
			text += escape(w.name) + ":" + f.text(".space", "") + value + eol
		}
	}
	_, err := io.WriteString(s.link, text+eol+body+"\x00"+f.text(".after", ""))
	return err
}

func (s *stomper) read() {
	defer close(s.answers)
	for in := bufio.NewReader(s.link); ; {
		f, err := readFrame(in)
		if err != nil {
			return
		}
		index, own := strings.CutPrefix(f.text(".body", ""), s.token)
		if f.verb != "MESSAGE" {
			s.answers <- f
		} else if own {
			s.hear(index, f)
		}
	}
}

// hear notes a message once for each header that must be the same from both brokers.
func (s *stomper) hear(index string, f step) {
	s.add("%s", index+" comes")
	for _, w := range f.words {
		wraps := (w.name == "priority" || w.name == "timestamp") && w.value != "5" // beyond their range, in RabbitMQ
		switch {
		case slices.Contains([]string{"", "message-id", "ack", "redelivered", "expiration"}, w.name), w.value != f.text(w.name, ""):
		case strings.Contains(w.name, "@@session"): // RabbitMQ does not escape a line break in message-id
		case wraps, strings.HasPrefix(w.value, "/reply-queue/amq.gen"):
		case !strings.Contains(w.name+w.value, "\x00") && !strings.Contains(w.name+w.value, "\ufffd"):
			s.add("%s has %s:%s", index, w.name, w.value)
		}
	}
	s.held <- f
}

func readFrame(in *bufio.Reader) (f step, err error) {
	unescape := strings.NewReplacer(`\\`, `\`, `\n`, "\n", `\r`, "\r", `\c`, ":").Replace
	for {
		line, err := in.ReadString('\n')
		name, value, _ := strings.Cut(strings.TrimSuffix(line, "\n"), ":")
		switch {
		case err != nil:
			return f, err
		case f.verb == "":
			f.verb = name
		case line != "\n":
			f.words = append(f.words, word{unescape(name), unescape(value)})
		default:
			body, err := in.ReadString(0)
			f.words = append(f.words, word{".body", strings.TrimSuffix(body, "\x00")})
			return f, err
		}
	}
}
