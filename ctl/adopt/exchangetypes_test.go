package adopt

import (
	"testing"

	bt "warren/dataplane/broker/brokertest/bridgetest"
	"warren/metadata/base/must"
)

func TestExchangesWithoutAPluginStayBehind(t *testing.T) {
	home := listing(t, map[string]string{
		"/api/exchanges/v": `[{"name":"plain","type":"fanout"},{"name":"dice","type":"x-random"}]`,
		"/api/queues/v":    `[{"name":"q"}]`,
		"/api/bindings/v": `[{"source":"plain","destination":"q","destination_type":"queue"},
			{"source":"dice","destination":"q","destination_type":"queue"}]`,
	})
	e, err := takeInventory(t.Context(), home, snapshot{})
	must.Succeed(t, err)
	backTo := func(types string) {
		e.back = true
		e.types, err = listing(t, map[string]string{"/api/overview": `{"exchange_types":` + types + `}`}).exchangeTypes(t.Context())
		must.Succeed(t, err)
	}

	backTo(`[{"name":"fanout"},{"name":"x-random"}]`)
	must.Succeed(t, e.accepted(nil))

	backTo(`[{"name":"fanout"}]`)
	bt.Says(t, e.accepted(nil), ": dice (--accept exchange-types)")
	must.Succeed(t, e.accepted([]string{"exchange-types"}))
	moving := e.topology.withExchangeTypes(e.types)
	if len(moving.Exchanges) != 1 || moving.Exchanges[0].Name != "plain" || len(moving.Bindings) != 1 || moving.Bindings[0].Source != "plain" {
		t.Errorf("%+v moves, want the exchange plain and its binding", moving)
	}
}
