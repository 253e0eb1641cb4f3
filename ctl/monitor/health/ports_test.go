package health

import (
	"testing"

	"warren/ctl/admin"
)

func TestWhichPortsCountForTheNode(t *testing.T) {
	refusing := func(kind string, amqp bool) admin.PortReadiness {
		return admin.PortReadiness{AMQP: amqp, Refusal: admin.Refusal{Kind: kind}}
	}
	amqp, other, full := admin.PortReadiness{AMQP: true}, admin.PortReadiness{}, refusing(admin.RefusalPortFull, false)
	for i, tc := range []struct {
		ports         []admin.PortReadiness
		amqpInCluster bool
		want          string
	}{
		{[]admin.PortReadiness{amqp, full}, true, ""},
		{[]admin.PortReadiness{other, full}, false, ""},
		{[]admin.PortReadiness{full}, false, admin.RefusalPortFull},
		{[]admin.PortReadiness{other}, true, admin.RefusalNoListener},
		{[]admin.PortReadiness{refusing(admin.RefusalClosed, false)}, false, admin.RefusalNoListener},
		{[]admin.PortReadiness{refusing(admin.RefusalCertificate, true), other}, false, admin.RefusalCertificate},
	} {
		var got string
		for _, r := range RefusalsOfPorts(tc.ports, tc.amqpInCluster) {
			got += r.Kind
		}
		if got != tc.want {
			t.Errorf("case %d: %q, want %q", i, got, tc.want)
		}
	}
}
