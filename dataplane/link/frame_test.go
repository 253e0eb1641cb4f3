package link

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"runtime"
	"sync"
	"testing"
	"testing/iotest"
	"weak"

	"warren/dataplane/link/fair"
)

func TestFrameReaderAnyCut(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var in bytes.Buffer
	var bodies [][]byte
	for range 300 {
		body := make([]byte, rng.IntN(1<<rng.IntN(17)))
		for i := range body {
			body[i] = byte(rng.Uint32())
		}
		bodies = append(bodies, body)
		in.Write(putHeader(nil, testKind, len(body)))
		in.Write(body)
	}
	for name, r := range map[string]io.Reader{
		"whole":           bytes.NewReader(in.Bytes()),
		"halves":          iotest.HalfReader(bytes.NewReader(in.Bytes())),
		"data with error": iotest.DataErrReader(bytes.NewReader(in.Bytes())),
		"bytes":           iotest.OneByteReader(bytes.NewReader(in.Bytes())),
	} {
		f := frameReader{r: r, max: 1 << 20}
		var got [][]byte
		for range bodies {
			kind, body, err := f.next()
			if err != nil || kind != testKind {
				t.Fatalf("%s: kind %d, %v", name, kind, err)
			}
			got = append(got, body)
		}
		if _, _, err := f.next(); !errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			t.Fatalf("%s: at the end: %v", name, err)
		}
		for i := range bodies { // after all were read: a body must not have been overwritten by a later one
			if !bytes.Equal(got[i], bodies[i]) {
				t.Fatalf("%s: body %d differs", name, i)
			}
		}
	}
}

// A backlog that grows slowly keeps one frame among many that are done.
func TestKeptFrameDoesNotKeepItsNeighbours(t *testing.T) {
	frame := append(putHeader(nil, testKind, 1024), make([]byte, 1024)...)
	f := frameReader{r: bytes.NewReader(bytes.Repeat(frame, 2)), max: 1 << 20}
	next := func() []byte {
		_, body, err := f.next()
		if err != nil {
			t.Fatal(err)
		}
		return body
	}
	kept := next()
	neighbour := weak.Make(&next()[0])
	runtime.GC()
	if neighbour.Value() != nil {
		t.Error("the memory of a frame that is done is still in use")
	}
	runtime.KeepAlive(kept)
}

// Frames that a scheduler cuts in pieces arrive whole, however the stream is cut.
func TestPiecesBecomeFrames(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	s := fair.New(20_000)
	out := outgoing{pool: &sync.Pool{New: func() any { b := make([]byte, 0, chunkSize); return &b }}}
	want := map[byte][]byte{}
	for i := range byte(100) {
		body := make([]byte, 1+rng.IntN(1<<rng.IntN(21)))
		for i := range body {
			body[i] = byte(rng.Uint32())
		}
		body[0] = i
		want[i] = body
		half := len(body) / 2
		s.Push(Flow{Queue: uint64(i % 20)}, fair.Frame{Kind: uint8(testKind), Parts: [][]byte{body[:half], body[half:]}})
	}
	for p, ok := s.Next(); ok; p, ok = s.Next() {
		out.piece(&p)
	}
	stream := out.take()
	in := bytes.Join(stream.bufs, nil)
	if len(in) != stream.size {
		t.Errorf("%d bytes, counted %d", len(in), stream.size)
	}
	for name, r := range map[string]io.Reader{"whole": bytes.NewReader(in), "halves": iotest.HalfReader(bytes.NewReader(in)), "bytes": iotest.OneByteReader(bytes.NewReader(in))} {
		f := frameReader{r: r, max: 1 << 20}
		for range want {
			kind, body, err := f.next()
			if err != nil || kind != testKind || !bytes.Equal(body, want[body[0]]) {
				t.Fatalf("%s: kind %d, %d bytes, %v", name, kind, len(body), err)
			}
		}
		if _, _, err := f.next(); !errors.Is(err, io.EOF) || len(f.open) > 0 {
			t.Fatalf("%s: at the end: %v, %d frames are incomplete", name, err, len(f.open))
		}
	}
}

func TestMalformedPieces(t *testing.T) {
	for name, in := range map[string][]byte{
		"no stream":       {0, 0, 0, 1, 4},
		"no kind":         {0, 0, 0, 2, 4, 1},
		"no size":         {0, 0, 0, 3, 4, 1, 20},
		"empty":           {0, 0, 0, 4, 4, 1, 20, 0},
		"too large":       {0, 0, 0, 6, 4, 1, 20, 0xff, 0xff, 0x7f},
		"piece of pieces": {0, 0, 0, 4, 4, 1, 5, 9},
		"longer":          {0, 0, 0, 7, 4, 1, 20, 2, 'a', 'b', 'c'},
		"unknown stream":  {0, 0, 0, 3, 5, 1, 'a'},
		"begun twice":     {0, 0, 0, 5, 4, 1, 20, 2, 'a', 0, 0, 0, 5, 4, 1, 20, 2, 'a'},
	} {
		f := frameReader{r: bytes.NewReader(in), max: 1000}
		if _, _, err := f.next(); causeOf(err).Kind != CauseProtocol {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func FuzzFrames(f *testing.F) {
	f.Add([]byte{0, 0, 0, 3, 20, 'a', 'b', 0, 0, 0, 1, 0})
	f.Add(append(putHeader(nil, kindCall, 4), 1, 0, 1, 'm'))
	f.Add([]byte{0xff, 0xff, 0xff, 0xff, 1})
	f.Add([]byte{0, 0, 0, 5, 4, 1, 20, 2, 'a', 0, 0, 0, 3, 5, 1, 'b'})
	f.Fuzz(func(t *testing.T, in []byte) {
		const limit = 4096
		pieces := frameReader{r: bytes.NewReader(in), max: limit}
		for {
			if _, body, err := pieces.next(); err != nil {
				break
			} else if len(body) > limit {
				t.Fatalf("a frame of %d bytes", len(body))
			}
		}
		r := frameReader{r: iotest.HalfReader(bytes.NewReader(in)), max: limit}
		at := 0
		for {
			if at+4 < len(in) && (FrameKind(in[at+4]) == kindFirst || FrameKind(in[at+4]) == kindNext) {
				return
			}
			kind, body, err := r.next()
			if err != nil {
				return
			}
			if len(body) > limit || int(binary.BigEndian.Uint32(in[at:])) != len(body)+1 || !bytes.Equal(in[at+5:at+5+len(body)], body) {
				t.Fatalf("frame at %d: kind %d, %d bytes", at, kind, len(body))
			}
			at += 5 + len(body)
			if c, err := decodeCall(body); err == nil {
				again := append(encodeCall(c), c.body...)
				if d, err := decodeCall(again); err != nil || d.id != c.id || d.method != c.method || !bytes.Equal(d.body, c.body) {
					t.Fatal("a call does not survive encoding")
				}
			}
			_, _, _, _ = decodeAnswer(body)
		}
	})
}
