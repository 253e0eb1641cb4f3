package traffic

import (
	"encoding/json"
	"testing"

	"warren/dataplane/base/info"
)

func TestRates(t *testing.T) {
	var w Window
	var tally Counters
	w.Roll(1000, &tally)
	tally[info.Published] = 100
	w.Roll(3000, &tally) // too early for a rate
	if m := w.Messages(&tally); m.Count(info.Published) != 100 || m.Rates != nil {
		t.Errorf("after 2 s: %+v", m)
	}
	w.Roll(6000, &tally)
	if m := w.Messages(&tally); m.Rates[info.Published] != 20 {
		t.Errorf("after 5 s: %+v", m)
	}
	w.Roll(11000, &tally)
	if m := w.Messages(&tally); m.Rates != nil {
		t.Errorf("after a pause: %+v", m)
	}
}

func TestSumsOutliveChannels(t *testing.T) {
	r := NewRegistry()
	a, b, x := r.Channel("v"), r.Channel("v"), r.Exchange("v", "x")
	a.Count(info.Published, 2)
	b.Count(info.Published, 3)
	x.Count(info.PublishedIn, 5)
	r.Close(a)
	b.Count(info.Published, 1)
	sums := r.Sums()
	if len(sums) != 2 || sums[0].Messages.Count(info.Published) != 6 || sums[1].Exchange != "x" || !sums[1].OfExchange {
		t.Fatalf("sums: %+v", sums)
	}
	if text, err := json.Marshal(sums[1].Messages); err != nil ||
		string(text) != `{"publish_in":5,"publish_in_details":{"rate":0},"publish_out":0,"publish_out_details":{"rate":0}}` {
		t.Errorf("%s, %v", text, err)
	}
	r.Forget("v", "x")
	if sums := r.Sums(); len(sums) != 1 {
		t.Errorf("after the exchange was deleted: %+v", sums)
	}
	r.ForgetVHost("v")
	if sums := r.Sums(); len(sums) != 0 {
		t.Errorf("after the virtual host was deleted: %+v", sums)
	}
}

func TestOpenChannelDoesNotBringADeletedVHostBack(t *testing.T) {
	r := NewRegistry()
	channel, exchange, other := r.Channel("gone"), r.Exchange("gone", ""), r.Channel("kept")
	r.Attribute(channel, info.ProtocolLabels()[0])
	r.ForgetVHost("gone")
	for _, m := range []*Meter{channel, exchange, other} {
		m.Count(info.Published, 1)
		r.Close(m)
	}
	if sums := r.Sums(); len(sums) != 1 || sums[0].VHost != "kept" || r.Protocols()[0].Messages.Count(info.Published) != 1 {
		t.Errorf("the sums are %+v, and the protocols %+v", sums, r.Protocols())
	}
}

func TestTotalOutlivesVirtualHosts(t *testing.T) {
	r := NewRegistry()
	closed, open, x := r.Channel("v"), r.Channel("v"), r.Exchange("v", "x")
	for _, m := range []*Meter{closed, open, x} {
		m.Count(info.Dropped, 2)
	}
	r.Close(closed)
	r.ForgetVHost("v")
	open.Count(info.Dropped, 1)
	if total := r.Total(); total.Count(info.Dropped) != 5 || total.Count(info.ChannelCreated) != 0 {
		t.Errorf("the total is %+v", total)
	}
}
