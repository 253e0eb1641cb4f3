package admin

import (
	"context"
	"fmt"
	"reflect"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/link"
)

// Node answers requests. It is a connection to a node (Client), or a node in its own process (Handlers).
type Node interface {
	// Call runs a request. args and the rows passed to row are values of the request's types, or their msgpack encoding. row is called for
	// one answer at a time. Prefer the methods of Action, Query and List, which are typed.
	Call(ctx context.Context, request string, args any, row func(any) error) error
}

// Action is a request that is answered with success or an error. Its value is its name on the wire, which is never used again for
// something else; A are its arguments.
type Action[A any] string

// Query is a request with one answer of type R.
type Query[A, R any] string

// List is a request with any number of answers of type R, which arrive one by one.
type List[A, R any] string

// None is the argument of a request that takes none.
type None struct{}

// ObjectName is the argument of a request about one object: by VHost and Name if it is in a virtual host, and otherwise by one of the two.
type ObjectName struct {
	VHost string `msgpack:"vhost"`
	Name  string `msgpack:"name"`
}

// Do runs the action on a node.
func (r Action[A]) Do(ctx context.Context, node Node, args A) error {
	return node.Call(ctx, string(r), args, discard)
}

// Ask puts the query to a node.
func (r Query[A, R]) Ask(ctx context.Context, node Node, args A) (answer R, err error) {
	err = askOne(ctx, node, string(r), args, &answer)
	return answer, err
}

// Each calls row for every answer as it arrives, until row returns an error, which Each returns. An error may follow answers.
//
//go:noinline
func (r List[A, R]) Each(ctx context.Context, node Node, args A, row func(R) error) error {
	var answer R
	return each(ctx, node, string(r), args, &answer, func() error { return row(answer) })
}

// All returns the answers together.
func (r List[A, R]) All(ctx context.Context, node Node, args A) (all []R, err error) {
	err = collect(ctx, node, string(r), args, &all)
	return all, err
}

// discard is the row function of a request without answers.
//
// The generic methods above are compiled for every request in every package that names it. To keep the binary small, they leave their work
// to discard, askOne, each and collect, which take pointers to the answers, and Each is not inlined.

func discard(any) error { return nil }

// askOne runs a request that has exactly one row, and stores that row in the variable that answer points at.
func askOne(ctx context.Context, node Node, request string, args, answer any) error {
	rows := 0
	err := node.Call(ctx, request, args, func(v any) error {
		rows++
		return assignOrDecode(answer, v)
	})
	if err == nil && rows != 1 {
		err = fmt.Errorf("%s: %d rows in the answer, expected one", request, rows)
	}
	return err
}

// each stores each row in the variable that answer points at, and then calls arrived.
func each(ctx context.Context, node Node, request string, args, answer any, arrived func() error) error {
	return node.Call(ctx, request, args, func(v any) error {
		if err := assignOrDecode(answer, v); err != nil {
			return fmt.Errorf("%s: read a row: %w", request, err)
		}
		return arrived()
	})
}

// collect appends all rows to the slice that all points at.
func collect(ctx context.Context, node Node, request string, args, all any) error {
	list := reflect.ValueOf(all).Elem()
	answer := reflect.New(list.Type().Elem())
	return each(ctx, node, request, args, answer.Interface(), func() error {
		list.Set(reflect.Append(list, answer.Elem()))
		return nil
	})
}

// assignOrDecode stores v in the variable that to points at. v is a value of that type, or its encoding.
func assignOrDecode(to, v any) error {
	target := reflect.ValueOf(to).Elem()
	if reflect.TypeOf(v) == target.Type() {
		target.Set(reflect.ValueOf(v))
		return nil
	}
	target.SetZero()
	switch v := v.(type) {
	case msgpack.RawMessage:
		if len(v) == 0 {
			return nil
		}
		return link.Unmarshal(v, to)
	case attached:
		if a, ok := to.(attacher); ok {
			err := link.Unmarshal(v.value, to)
			a.Attach(v.attachment)
			return err
		}
	}
	return fmt.Errorf("got %T, expected %v", v, target.Type())
}

// Handler answers one request of a node. The functions HandleAction, HandleQuery and so on make it. They are not methods of the requests,
// because the compiler would instantiate those for every request, even in packages that only send it.
type Handler struct {
	request string
	// what returns the arguments that name an action's object, for the audit. It is nil if the request changes nothing.
	what func(args any) []any
	run  func(ctx context.Context, args any, row func(any) error) error
}

// handler makes a Handler that decodes the request's arguments before it calls run.
func handler[A any](request string, run func(ctx context.Context, args A, row func(any) error) error) Handler {
	return Handler{request: request, run: func(ctx context.Context, v any, row func(any) error) error {
		var args A
		if err := assignOrDecode(&args, v); err != nil {
			return Errorf(CodeBadRequest, "arguments: %v", err)
		}
		return run(ctx, args, row)
	}}
}

// HandleAction answers the action with what f returns.
func HandleAction[A any](r Action[A], f func(context.Context, A) error) Handler {
	h := handler(string(r), func(ctx context.Context, args A, _ func(any) error) error { return f(ctx, args) })
	h.what = auditFieldsOf[A]
	return h
}

// auditFieldsOf decodes the arguments of a request, and returns those that name its object, for the audit.
func auditFieldsOf[A any](v any) []any {
	var args A
	if err := assignOrDecode(&args, v); err != nil {
		return nil
	}
	return auditFields(args)
}

// HandleQuery answers the query with what f returns.
func HandleQuery[A, R any](r Query[A, R], f func(context.Context, A) (R, error)) Handler {
	return handler(string(r), func(ctx context.Context, args A, row func(any) error) error {
		answer, err := f(ctx, args)
		if err != nil {
			return err
		}
		return row(answer)
	})
}

// HandleChangingQuery is HandleQuery for a query that changes something, and is therefore audited.
func HandleChangingQuery[A, R any](r Query[A, R], f func(context.Context, A) (R, error)) Handler {
	h := HandleQuery(r, f)
	h.what = auditFieldsOf[A]
	return h
}

// HandleRows answers a List with the rows that f passes to row. If row returns an error, f must stop and return it.
func HandleRows[A, R any](r List[A, R], f func(ctx context.Context, args A, row func(R) error) error) Handler {
	return handler(string(r), func(ctx context.Context, args A, row func(any) error) error {
		return f(ctx, args, func(answer R) error { return row(answer) })
	})
}

// HandleChangingRows is HandleRows for a list that changes something: the audit sees it.
func HandleChangingRows[A, R any](r List[A, R], f func(ctx context.Context, args A, row func(R) error) error) Handler {
	h := HandleRows(r, f)
	h.what = auditFieldsOf[A]
	return h
}

// HandleList answers the list with what f returns.
func HandleList[A, R any](r List[A, R], f func(context.Context, A) ([]R, error)) Handler {
	return HandleRows(r, func(ctx context.Context, args A, row func(R) error) error {
		all, err := f(ctx, args)
		for _, answer := range all {
			if err != nil {
				break
			}
			err = row(answer)
		}
		return err
	})
}

// HandleChangingList is HandleList for a List that changes something, and is therefore audited.
func HandleChangingList[A, R any](r List[A, R], f func(context.Context, A) ([]R, error)) Handler {
	h := HandleList(r, f)
	h.what = auditFieldsOf[A]
	return h
}

// WithGuard returns handlers that call guard first, and answer with its error if there is one.
func WithGuard(guard func() error, all ...[]Handler) []Handler {
	guarded := slices.Concat(all...)
	for i, h := range guarded {
		guarded[i].run = func(ctx context.Context, args any, row func(any) error) error {
			if err := guard(); err != nil {
				return err
			}
			return h.run(ctx, args, row)
		}
	}
	return guarded
}

// Handlers is a Node that answers requests within this process. All methods may be called at the same time.
type Handlers struct {
	byName  map[string]Handler
	refusal *Error
	audit   Audit // nil: none
}

// NewHandlers makes a Node from handlers, and panics if two are for the same request. A request without a handler is answered with refusal,
// or with CodeUnsupported if refusal is nil.
func NewHandlers(refusal *Error, all ...[]Handler) *Handlers {
	h := &Handlers{byName: map[string]Handler{}, refusal: refusal}
	for _, some := range all {
		for _, one := range some {
			if _, twice := h.byName[one.request]; twice {
				panic("admin: two handlers for " + one.request)
			}
			h.byName[one.request] = one
		}
	}
	return h
}

// Call implements Node.
func (h *Handlers) Call(ctx context.Context, request string, args any, row func(any) error) error {
	one, ok := h.byName[request]
	switch {
	case ok:
		err := one.run(ctx, args, row)
		if review, _ := ReviewOf(ctx); h.audit != nil && one.what != nil && !review.DryRun {
			h.audit(Actor(ctx), request, one.what(args), err)
		}
		return err
	case h.refusal != nil:
		return h.refusal
	}
	return Errorf(CodeUnsupported, "this node does not know the request %q", request)
}

// Handles reports whether there is a handler for a request.
func (h *Handlers) Handles(request string) bool {
	_, ok := h.byName[request]
	return ok
}
