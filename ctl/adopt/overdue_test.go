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
