package configured

import (
	"slices"
	"strings"
	"testing"

	"warren/ctl/admin"
	"warren/dataplane/broker/config"
	"warren/metadata/state"
)

func TestUnchangedFileLeavesUsersAlone(t *testing.T) {
	const whole, topology = "users permissions topic_permissions queues", "queues"
	type start struct{ node, file, want string }
	for name, tc := range map[string]struct {
		setting string
		starts  []start
	}{
		"one file":            {"", []start{{"a", "1", whole}, {"a", "1", topology}, {"b", "1", topology}}},
		"changed and back":    {"", []start{{"a", "1", whole}, {"a", "2", whole}, {"b", "2", topology}, {"a", "1", whole}}},
		"a file for each":     {"", []start{{"a", "1", whole}, {"b", "2", whole}, {"a", "1", topology}, {"b", "2", topology}}},
		"changed on one":      {"", []start{{"a", "1", whole}, {"b", "1", topology}, {"a", "2", whole}, {"b", "1", topology}}},
		"skipped altogether":  {"definitions.skip_if_unchanged = true", []start{{"a", "1", whole}, {"b", "1", ""}, {"a", "2", whole}}},
		"only the queues":     {"", []start{{"a", "1", whole}, {"a", "1+2", topology}, {"b", "1+3", topology}, {"a", "2+2", whole}}},
		"queues of a skipped": {"definitions.skip_if_unchanged = true", []start{{"a", "1", whole}, {"a", "1+2", topology}, {"a", "1+2", ""}}},
		"another's rights":    {"", []start{{"b", "1", whole}, {"a", "2", whole}, {"b", "1+3", topology}, {"a", "1+3", whole}}},
		"another layout":      {"", []start{{"a", `{"a":1,"b":"x"}`, whole}, {"a", `{ "b": "x", "a": 1 }`, topology}}},
		"never skipped":       {"definitions.skip_if_unchanged = false", []start{{"a", "1", whole}, {"a", "1", whole}}},
	} {
		cfg, _, err := config.Parse("f", []byte(tc.setting))
		if err != nil {
			t.Fatal(err)
		}
		trial := state.NewTrial(state.New())
		execute := func(commands ...state.Command) {
			for _, cmd := range commands {
				if _, err := trial.Do(cmd); err != nil {
					t.Fatalf("%s: %v", name, err)
				}
			}
		}
		execute(&state.InitCluster{ID: "id", User: "guest", Features: state.SupportedFeatures()})
		for i, s := range tc.starts {
			var all []admin.Definition
			for section := range strings.FieldsSeq(whole) {
				text, queues, differ := strings.Cut(s.file, "+") // the queues may have a text of their own
				if differ && section == topology {
					text = queues
				}
				all = append(all, admin.Definition{Section: section, JSON: text})
			}
			p := NewFile(all, cfg, s.node).Pending(trial.State())
			var sections []string
			for _, d := range p.Definitions {
				sections = append(sections, d.Section)
			}
			if got := strings.Join(sections, " "); got != s.want {
				t.Errorf("%s: start %d imports %q, want %q", name, i, got, s.want)
			}
			execute(p.Marks...)
		}
	}
}

func TestAffectedUsers(t *testing.T) {
	commands := []state.Command{
		&state.PutUser{User: state.User{Name: "deleted"}}, &state.SetPermission{Permission: state.Permission{User: "deleted"}},
		&state.PutUser{User: state.User{Name: "app"}}, &state.SetTopicPermission{Permission: state.TopicPermission{User: "sensor"}},
	}
	created, overwritten := AffectedUsers([]*state.User{{Name: "admin"}, {Name: "app"}, {Name: "sensor"}}, commands)
	if !slices.Equal(created, []string{"deleted"}) || !slices.Equal(overwritten, []string{"app", "sensor"}) {
		t.Errorf("created %v, overwritten %v", created, overwritten)
	}
	if created, _ := AffectedUsers(nil, commands); created != nil {
		t.Errorf("the first import warns of %v", created)
	}
}
