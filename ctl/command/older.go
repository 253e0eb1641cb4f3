package command

import (
	"context"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/doctor"
	"warren/ctl/health"
	"warren/ctl/localcluster"
	"warren/metadata/state"
)

// What the tools do about nodes of older releases.

// optional forgives an older node that lacks a request without which the command can go on.
func optional(err error) error {
	if admin.Unsupported(err) {
		return nil
	}
	return err
}

const noForecast = "the node runs an older version, which cannot say what this step costs"

// foresee asks for a forecast. A node of an earlier version has none; the operator is told, and the outcome is empty.
func (c *call) foresee(ctx context.Context, node admin.Node, plan admin.Plan) (admin.StopOutcome, error) {
	outcome, err := admin.Forecast.Ask(ctx, node, plan)
	if admin.Unsupported(err) {
		c.warn(noForecast)
		return outcome, nil
	}
	c.warnOfUnchecked(outcome.Unchecked)
	return outcome, err
}

// guardOlderNode stands in for the refusal that a node without forecasts lacks when it is to forget another one.
func (c *call) guardOlderNode(ctx context.Context, node admin.Node, gone string, ofForecast error) error {
	if !admin.Unsupported(ofForecast) {
		return nil
	}
	c.warn(noForecast)
	if c.set["force"] {
		return nil
	}
	waiting, err := health.AwaitedBy(ctx, node, gone)
	if err == nil && len(waiting) > 0 {
		err = errorf(exitUnavailable, "%s may have the last complete copies of %d queues that are down, such "+
			"as '%s' in vhost '%s'. "+
			"Start it, or accept the loss with --force", gone, len(waiting), waiting[0].Name, waiting[0].VHost)
	}
	return err
}

// lacking lets a step be left out that the version on the node does not have, or that a flag does not allow yet: a stop
// in good order hands masters over without it, too. Any other refusal ends the upgrade.
func lacking(r *localcluster.Runner, n localcluster.Node, step string, err error) error {
	code := admin.CodeOf(err)
	// Released versions tell a missing flag from other refusals only by naming it.
	if code == admin.CodeUnsupported ||
		code == admin.CodeRefused && strings.Contains(err.Error(), state.FeatureLifecycle) {
		r.Progress("%s: no %s in this version (%v); skipping this step", n.Name, step, err)
		return nil
	}
	return err
}

// unlessNeeded is optional for the switch of a function that an older node lacks: only enabling it by name fails.
func (c *call) unlessNeeded(err error, enabling bool) error {
	if enabling && !c.set["all"] {
		return err
	}
	return optional(err)
}

// requireProtocol refuses the empty list of a version without forecasts, which passes on the connections of upgraded
// nodes as those of AMQP 0-9-1.
func (c *call) requireProtocol(ctx context.Context, node admin.Node, protocol string) error {
	if _, err := admin.Forecast.Ask(ctx, node, admin.Plan{}); admin.Unsupported(err) {
		return errorf(exitUnavailable, "node %s runs a version without %s: ask a node that is upgraded", c.node,
			protocol)
	}
	return nil
}

// diagnosisOrOlder turns an older node's refusal to examine its cluster into a finding.
func (c *call) diagnosisOrOlder(diagnosis admin.Diagnosis, node Client, err error) (admin.Diagnosis, Client, error) {
	if admin.Unsupported(err) {
		return doctor.Unavailable(c.node, "It runs an earlier version, which cannot examine its cluster.",
			"Ask a node that is upgraded with --node, or look at this one with rabbitmqctl.",
			doctor.Command("rabbitmqctl", c.node, "cluster_status")), nil, nil
	}
	return diagnosis, node, err
}

// unadopted asks what the old cluster has beside the adoptions.
func (c *call) unadopted(ctx context.Context, node admin.Node) (admin.Remainder, error) {
	r, err := admin.Unadopted.Ask(ctx, node, admin.AdoptionChange{IgnoreClients: c.set["ignore-clients"]})
	if admin.Unsupported(err) {
		c.say("note: the node runs an earlier release, and does not look for virtual hosts that are not being adopted")
	}
	return r, optional(err)
}
