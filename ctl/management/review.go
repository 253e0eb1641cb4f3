package management

import (
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/state"
)

// This file gives every request that may change something an admin.Review, and puts the effects of the change into the response.

const (
	// acceptHeader lists the losses that the client accepts. If a request has it, even with an empty value, any other loss is refused.
	acceptHeader = "Warren-Accept"
	// warningHeader has the effects of a change that was made, one on each line, percent-encoded.
	warningHeader = "Warren-Warning"
	// longestWarning bounds the encoded value of warningHeader, because proxies refuse a response whose headers exceed 4 KiB.
	longestWarning = 3000
)

// runReviewed runs the request's handler.
func (r *request) runReviewed(w http.ResponseWriter, m *method) (any, error) {
	if m.verb == http.MethodGet {
		return m.run(r)
	}
	accepted, err := info.ParseAccepted(strings.Join(r.Header.Values(acceptHeader), ","))
	if err != nil {
		return nil, badRequest("the header %s cannot be read: %v", acceptHeader, err)
	}
	review := &admin.Review{Guarded: r.isGuarded(), Accept: accepted}
	r.Request = r.WithContext(admin.WithReview(r.Context(), review))
	result, err := m.run(r)
	switch {
	case admin.CodeOf(err) == admin.CodeUnaccepted:
		refused := badRequest("%s", admin.TextOf(err)) // Warren's own routes refuse losses without the header, too
		if r.isGuarded() {
			refused.status, refused.kind = http.StatusConflict, string(admin.CodeUnaccepted)
		} else {
			refused.reason += fmt.Sprintf("\nTo accept the losses, send the header %s: %s", acceptHeader, info.AcceptanceOf(review.Effects))
		}
		refused.more = map[string]any{"effects": review.Effects}
		return nil, refused
	case err == nil && len(review.Effects) > 0:
		w.Header().Set(warningHeader, encodeWarnings(review.Effects))
	}
	return result, err
}

func (r *request) isGuarded() bool { return len(r.Header.Values(acceptHeader)) > 0 }

// encodeWarnings returns the value of warningHeader, with as many effects as fit.
func encodeWarnings(effects []info.Effect) string {
	var lines []string
	size := 0
	for i, e := range effects {
		line := url.PathEscape(strings.ReplaceAll(why.Warning(e, ""), "\n", " "))
		size += len(line) + len("%0A")
		if size > longestWarning {
			lines = append(lines, url.PathEscape(info.OmittedEffects(effects[i:])))
			break
		}
		lines = append(lines, line)
	}
	return strings.Join(lines, "%0A")
}

// remove is change for an operation that deletes an object, as cmd would. denial is the refusal for a permission that the user lacks, or
// nil. Such a user learns nothing about the effects.
func (r *request) remove(name string, cmd state.Command, denial error, f func(*amqpclient.Channel) error) error {
	if denial == nil {
		return r.api.node.CarryOut(r.Context(), cmd, func() error { return r.change(name, f) })
	}
	if review, _ := admin.ReviewOf(r.Context()); review.DryRun {
		return denial
	}
	return r.change(name, f) // which refuses the user in the words of AMQP, and logs the attempt
}
