package copyaccess

import (
	"context"
	"fmt"

	"github.com/vmihailenco/msgpack/v5"

	"warren/dataplane/link"
)

// plainHandler is link.TypedHandler for an answer in plain msgpack.
func plainHandler[Q, A any](f func(context.Context, Q) (A, error)) link.CallHandler {
	return func(ctx context.Context, from link.PeerID, body []byte) ([]byte, error) {
		var question Q
		if err := link.Unmarshal(body, &question); err != nil {
			return nil, fmt.Errorf("read a request from %s: %w", from.Node, err)
		}
		answer, err := f(ctx, question)
		if err != nil {
			return nil, err
		}
		return msgpack.Marshal(&answer)
	}
}

// askPlain is link.Ask for a question in plain msgpack.
func askPlain[A any](ctx context.Context, peers link.Caller, node, method string, question any) (answer A, _ error) {
	body, err := msgpack.Marshal(question)
	if err == nil {
		body, err = peers.Call(ctx, node, method, body)
	}
	if err != nil {
		return answer, err
	}
	return answer, link.Unmarshal(body, &answer)
}
