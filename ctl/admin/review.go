package admin

import (
	"context"
	"slices"
	"strings"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/base/info"
	"warren/dataplane/link"
)

// A node works out the effects of a change before it makes the change. This file carries the sender's terms (a dry run, the accepted
// losses) to the handler, and the effects back.

// CodeUnaccepted means that a change was refused because of losses that the sender has not accepted. Text has a line for each loss.
const CodeUnaccepted Code = "unaccepted_loss"

// Review holds the terms under which a request may make its change, and collects the effects. It belongs to one goroutine.
type Review struct {
	// DryRun asks for the effects only, and changes nothing.
	DryRun bool
	// Guarded refuses the losses that Accept does not cover. Otherwise the change is made whatever it costs, as in RabbitMQ.
	Guarded bool
	Accept  info.Accepted
	// Effects are those of the changes that were made, tried or refused.
	Effects []info.Effect
}

type reviewKey struct{}

// WithReview returns a context whose requests follow the review, if they are answered in this process.
func WithReview(ctx context.Context, r *Review) context.Context {
	return context.WithValue(ctx, reviewKey{}, r)
}

// ReviewOf returns the review of WithReview. If there is none, given is false, and the review accepts everything.
func ReviewOf(ctx context.Context) (r *Review, given bool) {
	if r, given = ctx.Value(reviewKey{}).(*Review); !given {
		r = &Review{}
	}
	return r, given
}

// Admit decides whether a change with these effects is made. If it is not, the effects are added to the review, and the error is nil only for a
// dry run that would not be refused.
func (r *Review) Admit(effects []info.Effect) (proceed bool, _ error) {
	var losses []info.Effect
	if r.Guarded {
		losses = r.Accept.Unaccepted(effects)
	}
	if len(losses) == 0 && !r.DryRun {
		return true, nil
	}
	r.Effects = append(r.Effects, effects...)
	if len(losses) == 0 {
		return false, nil
	}
	return false, &Error{Code: CodeUnaccepted, Text: strings.Join(Sentences(losses, info.Effect.Advice), "\n")}
}

// mostSentences is how many effects of one change get a sentence.
const mostSentences = 20

// Sentences words the first few effects, and counts the others in a last sentence.
func Sentences(effects []info.Effect, word func(info.Effect) string) (all []string) {
	for _, e := range effects[:min(len(effects), mostSentences)] {
		all = append(all, word(e))
	}
	if more := effects[len(all):]; len(more) > 0 {
		all = append(all, info.OmittedEffects(more))
	}
	return all
}

// Change runs another request under a Review, and answers with that request's answer and the effects. The effects also precede an error.
// A dry run is a request of its own, because a node before 0.9 would ignore an unknown argument and make the change. Such a node answers
// Change with CodeUnsupported. Errors: those of the request, CodeUnaccepted, and CodeBadRequest unless IsReviewed.
const Change List[ChangeRequest, ChangeRow] = "change"

// ChangeRequest names a request with its arguments, and has the terms of its Review.
type ChangeRequest struct {
	Request string             `msgpack:"request"`
	Args    msgpack.RawMessage `msgpack:"args"`
	DryRun  bool               `msgpack:"dry_run"`
	Accept  info.Accepted      `msgpack:"accept"`
}

// ChangeRow has either an effect, or a row of the request's own answer.
type ChangeRow struct {
	Effect *info.Effect       `msgpack:"effect,omitempty"`
	Answer msgpack.RawMessage `msgpack:"answer,omitempty"`
}

// ReviewedRequests returns the requests whose handlers follow a Review.
func ReviewedRequests() []string {
	return []string{
		string(SetPolicy), string(ClearPolicy), string(SetOperatorPolicy), string(ClearOperatorPolicy), string(SetParameter), string(ClearParameter),
		string(SetPermissions), string(ClearPermissions), string(SetTopicPermissions), string(ClearTopicPermissions), string(SetUserTags),
		string(ClearPassword), string(DeleteUser), string(DeleteQueue), string(DeleteVHost), string(Undelete), string(SetVHostLimits),
	}
}

// IsReviewed reports whether Change can run a request.
func IsReviewed(request string) bool { return slices.Contains(ReviewedRequests(), request) }

// objectsPerRow keeps the row of an effect below MaxAnswer. An effect with more objects arrives as several effects.
const objectsPerRow = 50_000

// HandleChange answers Change with the handlers of the node that self returns.
func HandleChange(self func() Node) Handler {
	return HandleRows(Change, func(ctx context.Context, c ChangeRequest, row func(ChangeRow) error) error {
		if !IsReviewed(c.Request) {
			return Errorf(CodeBadRequest, "the effects of the request %q cannot be checked", c.Request)
		}
		review := &Review{DryRun: c.DryRun, Accept: c.Accept}
		outcome := self().Call(WithReview(ctx, review), c.Request, c.Args, func(v any) error {
			answer, err := link.Marshal(v)
			if err != nil {
				return err
			}
			return row(ChangeRow{Answer: answer})
		})
		for _, e := range review.Effects {
			for rest, first := e.Objects, true; first || len(rest) > 0; first = false {
				n := min(len(rest), objectsPerRow)
				e.Objects, rest = rest[:n], rest[n:]
				if err := row(ChangeRow{Effect: new(e)}); err != nil {
					return err
				}
			}
		}
		return outcome
	})
}

// CallReviewed is node.Call through Change. It adds the effects to the review, whose field Guarded is for the node to decide.
func CallReviewed(ctx context.Context, node Node, review *Review, request string, args any, row func(any) error) error {
	encoded, err := link.Marshal(args)
	if err != nil {
		return err
	}
	return Change.Each(ctx, node, ChangeRequest{request, encoded, review.DryRun, review.Accept}, func(r ChangeRow) error {
		if r.Effect == nil {
			return row(r.Answer)
		}
		review.Effects = append(review.Effects, *r.Effect)
		return nil
	})
}
