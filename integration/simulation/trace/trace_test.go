package trace

import (
	"slices"
	"strings"
	"testing"
	"time"
)

const lost = "no consumer has settled p0.1/7 in single, which was confirmed"

var sample = Trace{
	{0, Master, "single", "rabbit@n1"},
	{time.Second, Client, "p0.1/6", "published"},
	{time.Second, Client, "p0.1/7", "published"},
	{2 * time.Second, Fault, "rabbit@n1", "kill"},
	{2500 * time.Millisecond, Log, "rabbit@n2", "msg=\"<b>\"\tand\\n\nmore"},
	{3 * time.Second, Master, "single", "rabbit@n2"},
	{3 * time.Second, Client, "p0.1/7", "confirmed"},
	{7 * time.Second, Mend, "rabbit@n1", "kill"},
	{10 * time.Second, Failure, CheckOf(lost), lost},
}

func TestAFileGivesItsLinesBack(t *testing.T) {
	text := ""
	for _, l := range sample {
		text += l.String() + "\n"
	}
	if got, err := Parse(text); err != nil || !slices.Equal(got, sample) {
		t.Errorf("got %v, error %v", got, err)
	}
	if _, err := Parse("1s\tlog\n"); err == nil {
		t.Error("half a line is read")
	}
}

func TestRunsThatDiffer(t *testing.T) {
	later := slices.Clone(sample)
	later[5].At++
	if later.Hash() == sample.Hash() || !strings.Contains(Difference(sample, later), "line 6:") {
		t.Errorf("a nanosecond is not noticed: %s", Difference(sample, later))
	}
	if got := Difference(sample, sample[:8]); !strings.Contains(got, "> (the run has ended)") {
		t.Errorf("a shorter run gives %q", got)
	}
	if got := Difference(sample, slices.Clone(sample)); got != "" {
		t.Errorf("equal runs give %q", got)
	}
}

func TestComplaintsOfOneCheckHaveOneName(t *testing.T) {
	pairs := [][2]string{
		{lost, "no consumer has settled p12.3/990 in sole voted, which was confirmed"},
		{
			"p0.1/7 in a at 1m2.5s: delivered for the first time after number 9",
			"p1.1/2 in b c at 950ms: delivered for the first time after number 14\n  details",
		},
		{
			"not within 1m0s: every publisher gets confirms in spite of kill: rabbit@n1: [p0] wait",
			"not within 1m0s: every publisher gets confirms in spite of stop: rabbit@n2: [p1] wait",
		},
		{"not within 2m0s: the move ends: it does not hold", "not within 2m0s: the move ends: no answer"},
		{`time=1 msg="protocol invariant violated" node=n1`, `time=2 msg="protocol invariant violated" queue=q`},
		{"3.5s: a client waits for an answer", "1m0s: a client waits for an answer"},
	}
	names := map[string]bool{}
	for _, p := range pairs {
		names[CheckOf(p[0])] = true
		if CheckOf(p[0]) != CheckOf(p[1]) {
			t.Errorf("%q and %q differ", CheckOf(p[0]), CheckOf(p[1]))
		}
	}
	if len(names) != len(pairs) {
		t.Errorf("%d checks have the names %v", len(pairs), names)
	}
}

func TestStoryFollowsTheMessage(t *testing.T) {
	const want = `   0.000 s  queue "single" has its master on rabbit@n1
   1.000 s  message p0.1/7: published
   2.000 s  FAULT kill: rabbit@n1
   3.000 s  queue "single" has its master on rabbit@n2
   3.000 s  message p0.1/7: confirmed
   7.000 s  the fault ends (kill: rabbit@n1)
  10.000 s  FAILURE ` + lost + "\n"
	complaint, _ := sample.Complaint("")
	if got := sample.Story(complaint); got != want {
		t.Errorf("the story is\n%s", got)
	}
}

func TestPageShowsFaultsMastersAndTheMessage(t *testing.T) {
	var page strings.Builder
	if err := sample.Page(&page, "a history"); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`class="fault" style="left: 20%; width: 50%"`, `class="node1" style="left: 0%; width: 30%"`,
		`class="node2" style="left: 30%; width: 70%"`, "The way of message p0.1/7", "&lt;b&gt;",
	} {
		if !strings.Contains(page.String(), want) {
			t.Errorf("the page lacks %s", want)
		}
	}
}
