package stomp

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"warren/dataplane/base/memory"
	"warren/dataplane/door/incoming"
)

const fuzzFrame = 2000

// bodyOverhead is what the pool counts for a body besides its bytes.
const bodyOverhead = 512

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(b []byte) (int, error) { return f(b) }

// parseAll returns the frames of a stream, why it ended, and the most memory that a body has claimed.
func parseAll(in io.Reader, maxFrame int64) (frames []frame, claimed int64, err error) {
	pool := memory.NewPool(math.MaxInt32)
	watched := readerFunc(func(b []byte) (int, error) { claimed = max(claimed, pool.Used()-bodyOverhead); return in.Read(b) })
	p := parser{in: bufio.NewReaderSize(watched, 16), maxFrame: maxFrame, maxBody: maxFrame}
	p.bodies = incoming.New(incoming.Config{Pool: pool, MaxMessageSize: maxFrame}).Open(context.Background(), nil)
	for {
		var f frame
		if err = p.readHead(&f); err == nil {
			err = p.readBody(&f)
		}
		if err != nil {
			return frames, claimed, err
		}
		if len(f.body) == 0 {
			f.body = nil
		}
		frames = append(frames, f)
	}
}

// FuzzParser: the frames do not depend on how the stream is cut, keep to their limit, survive being written, and can be translated.
func FuzzParser(f *testing.F) {
	for _, seed := range []string{
		"CONNECT\r\naccept-version:1.2\r\npasscode:a\\b\r\nheart-beat:1,2\r\n\r\n\x00\r\n",
		"\n\x00SEND\ndestination:/exchange/a%2Fb/c\na\\c:\\n\\\\\na\\c:second\ncontent-length:3\npriority:1\n\na\x00b\x00",
		"SEND\ndestination:/queue/q\nreply-to:/temp-queue/t\n\n" + strings.Repeat("x", 100) + "\x00",
		"SUBSCRIBE\nid:1\ndurable:true\ndestination:/topic/t\nx-expires:1\nx-stream-offset:offset=3\nx-stream-filter:a,b\n\n\x00",
		"SEND\ncontent-length:99999999999\n\n",
	} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		frames, claimed, err := parseAll(bytes.NewReader(input), fuzzFrame)
		cut, _, cutErr := parseAll(iotest.OneByteReader(bytes.NewReader(input)), fuzzFrame)
		if !reflect.DeepEqual(frames, cut) || reflect.TypeOf(err) != reflect.TypeOf(cutErr) || claimed > fuzzFrame {
			t.Fatalf("whole: %q, %v; byte by byte: %q, %v; %d bytes claimed", frames, err, cut, cutErr, claimed)
		}
		for _, f := range frames {
			translate(t, &f)
			f.command, f.headers = "SEND", slices.DeleteFunc(f.headers, func(h header) bool {
				return h.name == "content-length" || strings.Contains(h.name+h.value, "\x00")
			})
			again, _, err := parseAll(bytes.NewReader(append(append(f.appendHead(nil), f.body...), frameEnd...)), 1<<20)
			if len(f.headers) < maxHeaders && (!errors.Is(err, io.EOF) || len(again) != 1 || !bytes.Equal(again[0].body, f.body) ||
				!slices.Equal(again[0].headers[:len(f.headers)], f.headers)) {
				t.Fatalf("%q is read again as %q, %v", f, again, err)
			}
		}
	})
}

func translate(t *testing.T, f *frame) {
	to, _ := parseDestination(f.text("destination", ""), standardTopics)
	_, _ = declarationOf(to.kind, f)
	_, _ = consumerArguments(f)
	_, _, _ = heartBeats(f.text("heart-beat", ""))
	properties, err := propertiesOf(f)
	if err != nil {
		return
	}
	publish, _, err := publishOf(to, properties, f.body)
	if err != nil {
		t.Fatalf("%q has passed the checks, and cannot be stored: %v", f, err)
	}
	var delivered frame
	delivered.addProperties(publish.Message.Properties)
	if want, has := f.header("correlation-id"); has && delivered.text("correlation-id", "") != want {
		t.Fatalf("%q is delivered as %q", f, delivered)
	}
}

func TestAnAnnouncedBodyTakesNoMemory(t *testing.T) {
	_, claimed, err := parseAll(strings.NewReader("SEND\ncontent-length:100000000\n\nabc"), 1<<30)
	if !errors.Is(err, io.ErrUnexpectedEOF) || claimed == 0 || claimed > readSize {
		t.Errorf("%d bytes are claimed for three; %v", claimed, err)
	}
}

func TestFrameOfTheLargestSize(t *testing.T) {
	for _, input := range []string{"SEND\n\n" + strings.Repeat("x", 50) + "\x00", "SEND\ncontent-length:2\n\nxx\x00"} {
		var size tooLarge
		if frames, _, _ := parseAll(strings.NewReader(input), int64(len(input))); len(frames) != 1 {
			t.Errorf("%q is refused", input)
		}
		if _, _, err := parseAll(strings.NewReader(input), int64(len(input))-1); !errors.As(err, &size) {
			t.Errorf("%q, one byte too long: %v", input, err)
		}
	}
}
