package command

import (
	"context"

	"warren/ctl/admin"
)

func (f *fakeNode) stopApp(context.Context, admin.None) error {
	f.status.State, f.status.Running = stoppedState, false
	return nil
}

func (f *fakeNode) startApp(context.Context, admin.None) error {
	f.status.State, f.status.Running = "running", true
	return nil
}

func (f *fakeNode) reset(context.Context, admin.ResetQuery) error { return nil }

func (f *fakeNode) joinCluster(_ context.Context, t admin.ObjectName) error {
	switch t.Name {
	case "rmq3@localhost": // whose session it is
		return admin.Errorf(admin.CodeRefused, "Error: cannot cluster node with itself: %s", t.Name)
	case "rmq1@localhost":
		return admin.Errorf(admin.CodeAlreadyExists, "The node is already a member of this cluster")
	}
	return nil
}

func (f *fakeNode) onlyCopies(context.Context, admin.ObjectName) ([]admin.QueueName, error) {
	return f.critical, nil
}

func (f *fakeNode) forgetNode(_ context.Context, t admin.Removal) error {
	if t.Name == f.lost {
		return nil
	}
	for _, n := range f.cluster.Nodes {
		if n.Name == t.Name {
			return admin.Errorf(admin.CodeInUse, "it is up")
		}
	}
	return admin.Errorf(admin.CodeNotFound, "%s", t.Name)
}

func (f *fakeNode) drain(context.Context, admin.None) error { return nil }

func (f *fakeNode) revive(context.Context, admin.None) error { return nil }

func (f *fakeNode) criticalQueues(context.Context, admin.None) (admin.CriticalReport, error) {
	critical := f.stopCosts
	critical.Queues = f.critical
	return critical, nil
}

func (f *fakeNode) quorumCritical(context.Context, admin.None) (admin.CriticalReport, error) {
	critical := f.stopCosts
	return critical, nil
}

func (f *fakeNode) enableFeature(_ context.Context, t admin.ObjectName) error {
	if t.Name == "nosuch" {
		return admin.Errorf(admin.CodeNotFound, "%s", t.Name)
	}
	return nil
}
