package catalog

import (
	"testing"

	"warren/ctl/definitions/check"
	"warren/metadata/parameter"
	"warren/metadata/state"
)

// shovelIn is a shovel of a virtual host, with addresses that name neither a host nor a virtual host.
func shovelIn(t *testing.T, vhost, settings string) Object {
	t.Helper()
	var e exporter
	e.add(Object{Kind: Parameter, VHost: vhost, Name: "s", Detail: parameter.ComponentShovel}, &state.SetParameter{
		Vhost: vhost, Component: parameter.ComponentShovel, Name: "s",
		Value: `{"src-uri":"amqp://","dest-uri":"amqp://","dest-queue":"to",` + settings + `}`,
	})
	if e.err != nil {
		t.Fatal(e.err)
	}
	return e.objects[0]
}

func TestShovelWithoutAPathReadsTheDefaultVHost(t *testing.T) {
	fromQueue := shovelIn(t, "v", `"src-queue":"q"`)
	if transfer, _ := TransferOf(fromQueue); !transfer.Reads("/", "q") || transfer.Reads("v", "q") {
		t.Errorf("the shovel reads in %q", transfer.sourceVHosts)
	}
	set, _ := command[*state.SetParameter](fromQueue)
	if vhost, _, _ := check.ShovelSource(set); vhost != "/" {
		t.Errorf("its source queue is in %q", vhost)
	}
	set, _ = command[*state.SetParameter](shovelIn(t, "v", `"src-exchange":"x"`))
	if vhost := exchangeVHost(set); vhost != "/" {
		t.Errorf("its source exchange is in %q", vhost)
	}
}
