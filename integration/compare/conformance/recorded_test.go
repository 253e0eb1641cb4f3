package conformance

import (
	"os"
	"slices"
	"testing"

	"warren/integration/cluster"
)

func TestMain(m *testing.M) { os.Exit(cluster.Main(m)) }

const recordedFile = "testdata/recorded.txt"

func recorded(t *testing.T) []Script {
	t.Helper()
	text, err := os.ReadFile(recordedFile)
	if err != nil {
		t.Fatal(err)
	}
	return ParseScripts(string(text))
}

// startWarren starts a cluster. With several nodes the client uses the second, and the masters are on the first.
func startWarren(t *testing.T, nodes int) Broker {
	t.Helper()
	c := cluster.Start(t, nodes)
	b := Broker{AMQP: c.Address(min(2, nodes)), HTTP: c.HTTPAddress(1), VHost: "v", ReportsLetters: true}
	if nodes > 1 {
		b.Masters = c.Address(1)
	}
	if err := b.Prepare(); err != nil {
		t.Fatal(err)
	}
	return b
}

func playRecorded(t *testing.T, warren Broker) {
	t.Helper()
	for _, s := range recorded(t) {
		got, err := warren.Run(s.Steps)
		if err != nil {
			t.Fatalf("%s: %v", s.Title, err)
		}
		if i := FirstDifference(s.Answers, got); i >= 0 {
			t.Errorf("%s: step %d, %s\n  Warren: %s\nRabbitMQ: %s", s.Title, i+1, s.Steps[i], got[i], s.Answers[i])
		}
	}
}

// Warren gives the answers that RabbitMQ 3.13.7 gave.
func TestRecordedScripts(t *testing.T) {
	t.Parallel()
	playRecorded(t, startWarren(t, 1))
}

func TestShrinkKeepsWhatMatters(t *testing.T) {
	steps := append(Generate(1), "queue culprit a=I:1 b=I:2", "get culprit")
	got := Shrink(steps, func(steps []string) bool {
		return slices.Contains(steps, "get culprit") && (slices.Contains(steps, "queue culprit a=I:1 b=I:2") || slices.Contains(steps, "queue culprit b=I:2"))
	})
	if want := []string{"queue culprit b=I:2", "get culprit"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
