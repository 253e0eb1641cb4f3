package adopt

import (
	"encoding/json"
	"testing"
)

func TestOnlyDeliveriesBeforeTheSamplesAreOverdue(t *testing.T) {
	for samples, want := range map[string]uint64{
		`{"sample":90},{"sample":90}`: 5, `{"sample":89},{"sample":88}`: 3, `{"sample":90},{"sample":0}`: 0, ``: 0,
	} {
		var d recentDeliveries
		text := `{"messages_unacknowledged":5,"message_stats":{"deliver_get":90,"deliver_get_details":{"samples":[` + samples + `]}}}`
		if err := json.Unmarshal([]byte(text), &d); err != nil || d.earlier() != want {
			t.Errorf("%s: %d are overdue, want %d; %v", samples, d.earlier(), want, err)
		}
	}
}

func TestOnlyMessagesThatOutlastTheSamplesAreAgeless(t *testing.T) {
	for name, c := range map[string]struct {
		ready, published []sample
		want             uint64
	}{
		"idle":         {[]sample{{20}, {20}, {20}}, nil, 20},
		"growing":      {[]sample{{30}, {25}, {20}}, []sample{{30}, {25}, {20}}, 20},
		"fresh":        {[]sample{{20}, {20}, {0}}, []sample{{20}, {20}, {0}}, 0},
		"expiring":     {[]sample{{20}, {20}, {20}}, []sample{{90}, {70}, {50}}, 0},
		"dead letters": {[]sample{{22}, {21}, {20}}, nil, 0},
		"no samples":   {},
	} {
		var d recentDeliveries
		d.Ready.Samples, d.Stats.Published.Samples = c.ready, c.published
		if got := d.lasting(); got != c.want {
			t.Errorf("%s: %d are ageless, want %d", name, got, c.want)
		}
	}
}
