package health

import (
	"testing"

	"warren/ctl/admin"
)

func TestWhichPortsCountForTheNode(t *testing.T) {
	refusing := func(kind string, amqp bool) admin.Prospect {
		return admin.Prospect{AMQP: amqp, Refusal: admin.Refusal{Kind: kind}}
	}
	amqp, other, full := admin.Prospect{AMQP: true}, admin.Prospect{}, refusing(admin.RefusalPortFull, false)
	for i, tc := range []struct {
		ports         []admin.Prospect
		amqpInCluster bool
		want          string
	}{
		{[]admin.Prospect{amqp, full}, true, ""},
		{[]admin.Prospect{other, full}, false, ""},
		{[]admin.Prospect{full}, false, admin.RefusalPortFull},
		{[]admin.Prospect{other}, true, admin.RefusalNoListener},
		{[]admin.Prospect{refusing(admin.RefusalClosed, false)}, false, admin.RefusalNoListener},
		{[]admin.Prospect{refusing(admin.RefusalCertificate, true), other}, false, admin.RefusalCertificate},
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
