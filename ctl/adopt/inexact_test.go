package adopt

import (
	"slices"
	"testing"

	"warren/dataplane/base/info"
	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/dataplane/door"
	"warren/metadata/base/must"
)

func TestListedBindingsThatMayHaveLostTheirType(t *testing.T) {
	for arguments, risky := range map[string]bool{
		`"a":"b","n":7,"t":true`: false, `"x-note":[1]`: false, `"a":"undefined"`: true, `"a":"Not UTF-8, base64 is: //4="`: true,
		`"a":1.15`: true, `"a":[1]`: true, `"a":{"b":1}`: true, `"x-match":"any-with-x","x-a":"undefined"`: true,
	} {
		to := `","destination":"q","destination_type":"queue","arguments":{` + arguments + `}}`
		e, err := takeInventory(t.Context(), listing(t, map[string]string{
			"/api/exchanges/v": `[{"name":"h","type":"headers"},{"name":"f","type":"fanout"}]`,
			"/api/queues/v":    `[{"name":"q"}]`,
			"/api/bindings/v":  `[{"source":"h` + to + `,{"source":"f` + to + `]`,
		}), snapshot{})
		must.Succeed(t, err)
		if risky {
			bt.Says(t, e.accepted(nil), ": from 'h' to 'q' (--accept binding-values)")
		} else {
			must.Succeed(t, e.accepted(nil))
		}
	}
}

func boundBy(source, destination string, table door.Table) binding {
	return binding{Binding: info.Binding{Source: source, Destination: destination, DestinationKind: kindQueue, Arguments: table.Describe()}, table: table}
}

func TestWarrensBindingsThatJSONWouldChange(t *testing.T) {
	delayed := info.Exchange{Name: "h", Type: "x-delayed-message", Arguments: door.Table{"x-delayed-type": "headers"}.Describe()}
	for want, values := range [][]any{
		{"undefined", []byte("ab"), int8(1)},
		{nil, door.Timestamp(1), door.Decimal{Scale: 1, Value: 15}, []byte{0xff}, "\xff", float32(1), 1.5, []any{}, door.Table{}},
	} {
		for _, v := range values {
			ours := topology{Exchanges: []info.Exchange{delayed}, Bindings: []binding{boundBy("h", "q", door.Table{"a": v})}}
			if got := ours.inexact(); len(got) != want {
				t.Errorf("%#v: %q are inexact", v, got)
			}
		}
	}
}

func TestWhatRabbitMQWouldRefuseStaysBehind(t *testing.T) {
	void := door.Table{"a": nil}
	ours := topology{
		Exchanges: []info.Exchange{{Name: "h", Type: "headers"}, {Name: "f", Type: "fanout"}},
		Bindings:  []binding{boundBy("h", "q", void), boundBy("f", "q", void), boundBy("f", "amq.gen-new", nil), boundBy("f", "amq.gen-old", nil)},
	}
	got := filterMap(ours.declarable(topology{isOldCluster: true, Queues: []queue{{Name: "amq.gen-old"}}}).Bindings, func(b binding) (string, bool) {
		return identity(b.Binding), true
	})
	if want := []string{identity(boundBy("f", "q", nil).Binding), identity(ours.Bindings[3].Binding)}; !slices.Equal(got, want) {
		t.Errorf("the bindings %q go back, want %q", got, want)
	}
}

func TestNumbersInBindingsAreNoted(t *testing.T) {
	ours := topology{Bindings: []binding{boundBy("h", "numbered", door.Table{"a": int8(1)}), boundBy("h", "named", door.Table{"a": "b", "c": true})}}
	if got := (inventory{topology: ours}).findings(); len(got) != 1 || got[0].risk != "" || !slices.Equal(got[0].about, []string{"from 'h' to 'numbered'"}) {
		t.Errorf("findings: %v", got)
	}
}
