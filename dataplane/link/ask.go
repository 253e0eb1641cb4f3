package link

import (
	"context"
	"fmt"
)

// Caller calls methods of nodes, its own one included; see Transport.Call.
type Caller interface {
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Ask calls a remote method whose request and response are encoded by Marshal. It returns the errors of Transport.Call, or that of
// Unmarshal for a response that cannot be read.
func Ask[A any](ctx context.Context, c Caller, node, method string, question any) (answer A, err error) {
	body, err := Marshal(question)
	if err != nil {
		return answer, fmt.Errorf("ask %s for %s: %w", node, method, err)
	}
	b, err := c.Call(ctx, node, method, body)
	if err != nil {
		return answer, err
	}
	if err := Unmarshal(b, &answer); err != nil {
		return answer, fmt.Errorf("read the answer of %s to %s: %w", node, method, err)
	}
	return answer, nil
}

// TypedHandler wraps a typed function as the handler of a method that other nodes call with Ask.
func TypedHandler[Q, A any](f func(context.Context, Q) (A, error)) CallHandler {
	return func(ctx context.Context, from PeerID, body []byte) ([]byte, error) {
		var question Q
		if err := Unmarshal(body, &question); err != nil {
			return nil, fmt.Errorf("read a request from %s: %w", from.Node, err)
		}
		answer, err := f(ctx, question)
		if err != nil {
			return nil, err
		}
		return Marshal(answer)
	}
}
