package info

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Accepted lists the losses to which an operator has consented. Consent covers a kind and an object, and not a number of messages, because
// that number changes between a refusal and the repeated request.
type Accepted []AcceptedLoss

// AcceptedLoss accepts the losses of one kind for the objects of one name, or for all objects if Name is empty.
type AcceptedLoss struct {
	Kind EffectKind `json:"kind"`
	Name string     `json:"name"`
}

// maxAcceptedNames is the most names that AcceptanceOf lists for one kind, so that the result fits into a command line and an HTTP header.
const maxAcceptedNames = 10

// ParseAccepted reads a list of the form KIND[:NAME],…, which may be empty. A name may be percent-encoded, and must be if it contains a
// comma or a percent sign, or begins or ends with a space.
func ParseAccepted(text string) (Accepted, error) {
	var all Accepted
	for item := range strings.SplitSeq(text, ",") {
		kind, encoded, named := strings.Cut(strings.TrimSpace(item), ":")
		name, err := url.PathUnescape(encoded)
		switch {
		case kind == "" && !named:
			continue
		case !EffectKind(kind).IsLoss():
			return nil, fmt.Errorf("%q is not a kind of loss; the kinds are drops, deletes, copies, routes and lockout, "+
				"and a comma in a name is written as %%2C", kind)
		case err != nil:
			return nil, fmt.Errorf("the name %q is not percent-encoded correctly; write a percent sign as %%25", encoded)
		case named && name == "":
			return nil, fmt.Errorf("the name after '%s:' is missing; '%[1]s' without the colon accepts this loss for all objects", kind)
		}
		all = append(all, AcceptedLoss{EffectKind(kind), name})
	}
	return all, nil
}

// String returns the list as ParseAccepted reads it. The text is ASCII, and so is a valid value of an HTTP header.
func (a Accepted) String() string {
	items := make([]string, len(a))
	for i, l := range a {
		items[i] = string(l.Kind)
		if l.Name != "" {
			items[i] += ":" + url.PathEscape(l.Name)
		}
	}
	return strings.Join(items, ",")
}

// Covers reports whether a loss of the kind is accepted for the named object.
func (a Accepted) Covers(kind EffectKind, name string) bool {
	return slices.Contains(a, AcceptedLoss{Kind: kind}) || slices.Contains(a, AcceptedLoss{kind, name})
}

// Unaccepted returns the losses among the effects, each with only the objects for which it is not accepted.
func (a Accepted) Unaccepted(effects []Effect) (losses []Effect) {
	for _, e := range effects {
		if !e.Kind.IsLoss() {
			continue
		}
		e.Objects = slices.DeleteFunc(slices.Clone(e.Objects), func(o AffectedObject) bool { return a.Covers(e.Kind, o.Name) })
		if len(e.Objects) > 0 {
			losses = append(losses, e)
		}
	}
	return losses
}

// AcceptanceOf returns the consent that covers the losses among the effects. It names the objects of a kind, unless there are many.
func AcceptanceOf(effects []Effect) (all Accepted) {
	for _, kind := range LossKinds() {
		var names []string
		for _, e := range effects {
			if e.Kind == kind {
				names = append(names, e.Names()...)
			}
		}
		slices.Sort(names)
		names = slices.Compact(names)
		if len(names) > maxAcceptedNames {
			names = []string{""}
		}
		for _, name := range names {
			all = append(all, AcceptedLoss{kind, name})
		}
	}
	return all
}
