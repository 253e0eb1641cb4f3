package health

import (
	"fmt"
	"testing"

	"warren/ctl/admin"
	"warren/metadata/forecast"
	"warren/metadata/state"
)

func TestSurveyCountsOnNothingUnknown(t *testing.T) {
	older, failed := admin.Outcome{Unsupported: true}, admin.Outcome{State: admin.OutcomeFailed}
	for _, tc := range []struct {
		section admin.ReportSection
		outcome admin.Outcome
		want    string // silent, closed, and the number of assumptions
	}{
		{admin.ReportDisk, admin.Outcome{State: admin.OutcomeCompleted}, "[] [] 0"},
		{admin.ReportDisk, admin.Outcome{}, "[b] [] 0"},
		{admin.ReportVisibility, admin.Outcome{}, "[b] [] 0"},
		{admin.ReportRefusals, failed, "[] [b] 0"},
		{admin.ReportLogins, admin.Outcome{}, "[] [b] 0"},
		{admin.ReportLogins, older, "[] [] 0"},
		{admin.ReportRestart, admin.Outcome{}, "[] [] 1"},
	} {
		s := Survey{Self: "a", Reports: map[string]admin.NodeReport{}}
		for _, name := range []string{"a", "b"} {
			n, sections := &state.Node{Name: name, Status: state.NodeRunning}, map[admin.ReportSection]admin.Outcome{}
			for _, section := range s.Sections(n) {
				sections[section] = admin.Outcome{State: admin.OutcomeCompleted}
			}
			s.Nodes, s.Reports[name] = append(s.Nodes, n), admin.NodeReport{Sections: sections}
		}
		s.Reports["b"].Sections[tc.section] = tc.outcome
		c := s.Complete(forecast.Cluster{})
		_, ofRestart := s.RestartCosts()
		if got := fmt.Sprint(c.Silent, c.Closed, len(s.Unchecked())+len(ofRestart)); got != tc.want {
			t.Errorf("with %s %+v: %s, want %s", tc.section, tc.outcome, got, tc.want)
		}
	}
}
