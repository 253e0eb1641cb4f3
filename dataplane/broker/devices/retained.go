package devices

import (
	"context"
	"errors"
	"strings"

	"warren/dataplane/broker/queuehost"
	"warren/dataplane/memory"
	"warren/dataplane/outgoing"
	"warren/metadata/state"
)

var errNoRoom = errors.New("retained messages have no room in memory at present")

// Retained implements door.Device. A page within the memory.Allowance comes at once. Of a larger one the table first
// tells the size, so that it takes room before it is read.
func (d *Device) Retained(
	ctx context.Context, pattern, from string, mayWait bool,
) (page []*outgoing.Parked, next string, err error) {
	s, exact := d.service, !strings.ContainsAny(pattern, "*#")
	r := retainedRequest(pattern)
	r.From = from
	s.cfg.Node.View(func(st *state.State) {
		if st.FeatureEnabled(state.FeatureRelease4) {
			r.Most = memory.Allowance
		}
	})
	release := func() {}
	defer func() { release() }()
	var a queuehost.LookupAnswer
	for {
		if a, err = s.lookup(ctx, d.id.VHost, state.RetainedTable, r); err != nil {
			return nil, "", err
		}
		if a.Needs == 0 {
			break
		}
		release()
		release = func() {}
		if !mayWait && s.cfg.Pager.Full() {
			return nil, "", errNoRoom
		}
		r.Most = a.Needs + a.Needs/4 // the messages may change meanwhile
		reserved, err := s.cfg.Pager.Reserve(ctx, r.Most, "retained messages of vhost '"+d.id.VHost+"'")
		if err != nil {
			return nil, "", err
		}
		release = reserved
	}
	for i := range a.Rows {
		page = append(page, s.cfg.Pager.ParkOnce(a.Rows[i].Message()))
	}
	if exact { // its one key is the first with the prefix
		return page, "", nil
	}
	return page, a.Next, nil
}
