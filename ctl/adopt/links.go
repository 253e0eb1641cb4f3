package adopt

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"warren/metadata/parameter"
	"warren/metadata/state"
)

// Links run in one cluster at a time. Warren always has their definitions, and runs them while it serves the virtual host. They are cleared
// in the old cluster before messages move, and set there again when the virtual host moves back. In the adoption's record, Here means that
// Warren serves the virtual host, MayBeSplit that a queue's messages may be in both clusters, and Handover that the links have yet to be
// transferred.

// link is a runtime parameter as the HTTP API lists it.
type link struct {
	Component, Name string
	Value           json.RawMessage
}

func (o rabbitSide) links(ctx context.Context) ([]link, error) {
	all, err := o.linksByVHost(ctx)
	return all[o.vhost], err
}

// linksByVHost lists the shovels and federation upstreams of all virtual hosts of the old cluster.
func (o rabbitSide) linksByVHost(ctx context.Context) (map[string][]link, error) {
	var listed []struct {
		link
		VHost string
	}
	all, err := map[string][]link{}, o.get(ctx, "parameters", &listed)
	for _, p := range listed {
		if slices.Contains(parameter.Components(), p.Component) {
			all[p.VHost] = append(all[p.VHost], p.link)
		}
	}
	return all, err
}

func (o rabbitSide) linkPath(component, name string) string {
	return fmt.Sprintf("parameters/%s/%s/%s", component, url.PathEscape(o.vhost), url.PathEscape(name))
}

func (s *Service) links(vhost string) (all []link) {
	s.View(func(st *state.State) {
		for _, p := range st.Parameters(vhost) {
			if slices.Contains(parameter.Components(), p.Component) {
				all = append(all, link{p.Component, p.Name, json.RawMessage(p.Value)})
			}
		}
	})
	return all
}

func (l link) sameName(other link) bool {
	return l.Component == other.Component && l.Name == other.Name
}

// same reports whether two links have the same kind, name and settings.
func (l link) same(other link) bool {
	var a, b any
	return l.sameName(other) && json.Unmarshal(l.Value, &a) == nil && json.Unmarshal(other.Value, &b) == nil && reflect.DeepEqual(a, b)
}

// prepareLinks does the part of a move to Warren that concerns links. It marks the positions of Warren's shovels as unknown, and
// clears the old cluster's links once messages are to leave it.
func (j *job) prepareLinks(ctx context.Context, r record) error {
	if r.Here {
		return nil
	}
	if err := j.resetShovelPositions(ctx, r); err != nil || !r.MayBeSplit() || !r.Handover {
		return err
	}
	return j.clearOldLinks(ctx, r)
}

// clearOldLinks clears those shovels and upstreams in the old cluster that Warren has too.
func (j *job) clearOldLinks(ctx context.Context, r record) error {
	ours := j.links(r.vhost)
	if len(ours) == 0 {
		return nil
	}
	o := j.old(r)
	theirs, err := o.links(ctx)
	theirs = except(theirs, func(l link) bool {
		return l.Component == parameter.ComponentUpstreamSet || !slices.ContainsFunc(ours, l.sameName)
	})
	if err != nil || len(theirs) == 0 {
		return err
	}
	for _, l := range theirs {
		if err := o.request(ctx, http.MethodDelete, o.linkPath(l.Component, l.Name), nil, nil); err != nil {
			return fmt.Errorf("clear %s '%s' in the old cluster: %w", l.Component, l.Name, err)
		}
	}
	left, err := o.links(ctx)
	if err != nil {
		return err
	}
	for _, l := range theirs {
		if slices.ContainsFunc(left, l.sameName) {
			return fmt.Errorf("%s '%s' is still in the old cluster, although its HTTP API has agreed to clear it", l.Component, l.Name)
		}
		j.ledger.note(fmt.Sprintf("%s '%s' was cleared in the old cluster, and %s", l.Component, l.Name, j.whenLinkRuns(l)))
	}
	return nil
}

// whenLinkRuns says when a link runs in Warren. It cannot use a virtual host that the old cluster still serves.
func (j *job) whenLinkRuns(l link) string {
	for _, vhost := range l.otherVHosts(j.vhost) {
		if r, err := j.record(vhost); !j.knowsVHost(vhost) || err == nil && !r.Here {
			return fmt.Sprintf("waits until vhost '%s' has switched, too", vhost)
		}
	}
	return "runs in Warren if it can connect from there: look at its status"
}

// restoreOldLinks sets Warren's shovels and upstreams in the old cluster. faults name those that it refuses.
func (j *job) restoreOldLinks(ctx context.Context, r record) (faults []string, err error) {
	ours := j.links(r.vhost)
	if len(ours) == 0 {
		return nil, nil
	}
	o := j.old(r)
	theirs, err := o.links(ctx)
	if err != nil {
		return nil, err
	}
	var set []link
	for _, l := range except(ours, func(l link) bool { return slices.ContainsFunc(theirs, l.same) }) {
		if awaited := j.vhostsAwaitedBy(l, r.vhost); len(awaited) > 0 {
			j.ledger.note(fmt.Sprintf("%s '%s' waits until vhost '%s' has gone back, too",
				l.Component, l.Name, awaited[0]))
			continue
		}
		l, start := j.withResumeOffset(ctx, r, l)
		if start != nil {
			j.ledger.note(fmt.Sprintf("shovel '%s' has x-stream-offset %v in the old cluster, so that it skips nothing. "+
				"RabbitMQ begins there at each of its starts", l.Name, start))
		}
		if l.Component == parameter.ComponentShovel {
			l.Value = parameter.ShovelForRabbitMQ(l.Value)
		}
		if slices.ContainsFunc(theirs, l.same) { // compared again, now in the form for RabbitMQ
			continue
		}
		if err := o.request(ctx, http.MethodPut, o.linkPath(l.Component, l.Name), fmt.Appendf(nil, `{"value":%s}`, l.Value), nil); err != nil {
			faults = append(faults, fmt.Sprintf("%s '%s' runs in neither cluster; enable its plugin in the old one, or clear it in Warren: %s",
				l.Component, l.Name, withoutURIs(err.Error())))
			continue
		}
		set = append(set, l)
	}
	if theirs, err = o.links(ctx); err != nil {
		return nil, err
	}
	for _, l := range set {
		if !slices.ContainsFunc(theirs, l.sameName) { // a shovel may also have finished at once and deleted itself
			j.ledger.note(fmt.Sprintf("%s '%s' was set in the old cluster, which does not list it", l.Component, l.Name))
			continue
		}
		j.ledger.note(fmt.Sprintf("%s '%s' runs in the old cluster again if it can connect from there: look at its status", l.Component, l.Name))
	}
	return faults, nil
}

// handOverLinks transfers the links to the cluster that serves the virtual host after a move, and reports whether all of them were transferred.
func (j *job) handOverLinks(ctx context.Context, r record) (done bool, err error) {
	if r.Here {
		err = j.clearOldLinks(ctx, r)
		return err == nil, err
	}
	waiting := j.waitingLinks(r) // ask first, because the awaited virtual hosts may move back meanwhile
	faults, err := j.restoreOldLinks(ctx, r)
	j.ledger.locked(func() { j.ledger.faults = faults })
	return err == nil && len(faults)+len(waiting)+len(j.waitingLinks(r)) == 0, err
}
