package check

import (
	"fmt"

	"warren/ctl/admin"
	"warren/metadata/state"
)

// fitOlder takes out of a command what a cluster without the flag of release 0.3 cannot store.
func (c *checker) fitOlder(subject string, cmd state.Command) {
	if c.s.FeatureEnabled(state.FeatureRelease3) {
		return
	}
	switch cmd := cmd.(type) {
	case *state.SetParameter:
		c.dropUnknownPosition(subject, cmd)
		if cmd.Position == nil {
			c.dropSite(subject, cmd)
		}
	case *state.DeclareQueue:
		cmd.GroupSize = 0
	}
}

// dropUnknownPosition lets a cluster that cannot store positions have a shovel, unless that surely reads a stream.
func (c *checker) dropUnknownPosition(subject string, cmd *state.SetParameter) {
	vhost, name, local := ShovelSource(cmd)
	if cmd.Position == nil || *cmd.Position != state.UnknownPosition(name) {
		return
	}
	if q, ok := c.s.Queue(vhost, name); ok && local && q.Type == state.Stream {
		return
	}
	cmd.Position = nil
	if !local {
		c.note(admin.ImportChanged, subject, "if it reads a stream, it skips what it had not copied at the time of the backup",
			"first run rabbitmqctl enable_feature_flag "+state.FeatureRelease3)
	}
}

// dropSite lets a cluster that cannot store the site of a parameter use its own name.
func (c *checker) dropSite(subject string, cmd *state.SetParameter) {
	if cmd.Site != "" && cmd.Site != c.s.ClusterName() {
		c.note(admin.ImportChanged, subject, fmt.Sprintf("it will not find its queues at other brokers, which are named after "+
			"the cluster %q", cmd.Site), "first run rabbitmqctl enable_feature_flag "+state.FeatureRelease3)
	}
	cmd.Site = ""
}
