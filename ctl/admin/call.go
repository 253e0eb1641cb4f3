package admin

import (
	"context"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/link"
)

// callAnswer is the whole answer to a request that came in a single message.
type callAnswer struct {
	Rows []msgpack.RawMessage `msgpack:"rows"`
	Code Code                 `msgpack:"code"` // empty: success
	Text string               `msgpack:"text"`
}

// NodeOverCall returns a Node whose requests go through call: one message for the request, and one for the whole answer, of at most MaxAnswer
// bytes. Nodes ask each other in this way; the receiving node runs AnswerCall.
func NodeOverCall(call func(ctx context.Context, request []byte) (answer []byte, err error)) Node {
	return caller(call)
}

// caller is the Node that NodeOverCall returns.
type caller func(context.Context, []byte) ([]byte, error)

// Call implements Node.
func (c caller) Call(ctx context.Context, name string, args any, row func(any) error) error {
	body, err := link.Marshal(args)
	if err != nil {
		return err
	}
	message, err := link.Marshal(request{Version: Version, Command: name, Args: body})
	if err != nil {
		return err
	}
	answer, err := c(ctx, message)
	if err != nil {
		return err
	}
	var a callAnswer
	if err := link.Unmarshal(answer, &a); err != nil {
		return err
	}
	for _, r := range a.Rows {
		if err := row(r); err != nil {
			return err
		}
	}
	if a.Code != "" {
		return &Error{Code: a.Code, Text: a.Text}
	}
	return nil
}

// AnswerCall runs a request that NodeOverCall sent. An error means that the request could not be read.
func AnswerCall(ctx context.Context, node Node, message []byte) ([]byte, error) {
	var req request
	if err := link.Unmarshal(message, &req); err != nil {
		return nil, err
	}
	var a callAnswer
	size := 0
	err := node.Call(ctx, req.Command, req.Args, func(v any) error {
		r, err := link.Marshal(v)
		if err != nil {
			return err
		}
		size += len(r)
		if size > MaxAnswer {
			return Errorf(CodeInternal, "the answer to %s has more than %d bytes", req.Command, MaxAnswer)
		}
		a.Rows = append(a.Rows, r)
		return nil
	})
	if err != nil {
		last := refusal(ctx, err)
		a.Code, a.Text = last.Code, last.Text
	}
	return link.Marshal(a)
}
