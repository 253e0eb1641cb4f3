package catalog

import (
	"strings"
	"testing"

	"warren/ctl/admin"
)

func TestShovelIntoItsSourceIsLeftOutWithItsCause(t *testing.T) {
	_, lost, err := FromDefinitions([]admin.Definition{
		{Section: admin.SectionVHosts, JSON: `{"name":"v"}`},
		{Section: admin.SectionParameters, JSON: `{"vhost":"v","component":"shovel","name":"s",
			"value":{"src-uri":"amqp://","src-queue":"q","dest-uri":"amqp://","dest-queue":"q"}}`},
	}, "cluster")
	if err != nil || len(lost) != 1 || !strings.Contains(lost[0], "is left out: it leads from its source back into it") {
		t.Errorf("lost: %q; %v", lost, err)
	}
}
