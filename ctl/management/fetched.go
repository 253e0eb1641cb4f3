package management

import (
	"net/http"

	pools "warren/dataplane/base/memory"
	"warren/metadata/base/bounds"
)

// This file limits the memory of large responses, such as fetched messages and long lists of clients, so that a few requests cannot exhaust
// the memory of a node.

// mostFetchedBytes limits the size, as JSON, of the messages in one response.
const mostFetchedBytes = 32 << 20

// jsonSize is about how many bytes a text takes in JSON, where a control character takes up to six.
func jsonSize(text string) int {
	size := len(text)
	for i := range len(text) {
		if text[i] < ' ' {
			size += len(`\u0000`) - 1
		}
	}
	return size
}

// answerFactor estimates the memory that a message needs until it has been sent as JSON, as a multiple of its size.
const answerFactor = 4

// fetchBudget accounts for the memory of the messages that a request collects for its response. A small response needs no reservation. Once
// the messages exceed bounds.MaxDocument (1 MiB), the request reserves memory from the node's pool for large responses. It releases its
// reservations when the response has been sent (request.held).
type fetchBudget struct {
	request *request
	bytes   int
	large   bool // the request holds a reservation in the pool
}

// reserve reserves memory for a message body of the given size, and waits if necessary.
func (f *fetchBudget) reserve(body int64) error {
	if int64(f.bytes)+body <= bounds.MaxDocument {
		return nil
	}
	if f.large { // waiting for a pool of which it already holds a part could deadlock
		f.request.growReservation(answerFactor * body)
		return nil
	}
	f.large = true
	return f.request.reserveLargeResponse(int64(f.bytes) + body)
}

// add counts a message, and reports whether the answer is full.
func (f *fetchBudget) add(bytes int) (full bool, err error) {
	if !f.large {
		err = f.reserve(int64(bytes))
	}
	f.bytes += bytes
	if err == nil {
		err = f.request.Context().Err() // messages must not be acknowledged for a client that has left
	}
	return f.bytes > mostFetchedBytes, err
}

// reserveLargeResponse waits until the user has no other large response in progress, and reserves memory for messages of the given size.
func (r *request) reserveLargeResponse(bytes int64) error {
	if err := r.take(&r.api.admission.fetches, 1); err != nil {
		return err
	}
	pool, size := r.api.node.ResponsePool(), answerFactor*bytes
	if pool.Take(r.Context(), size, "user '"+r.user.Name+"'") != nil {
		return &fault{status: http.StatusServiceUnavailable, kind: "timeout",
			reason: "the node had no memory for the messages in time; ask for fewer, or try again"}
	}
	*r.held = append(*r.held, func() { pool.Release(size) })
	return r.reauthorise() // the user's rights may have changed during the wait
}

// growReservation enlarges the request's reservation without waiting.
func (r *request) growReservation(bytes int64) {
	pool := r.api.node.ResponsePool()
	pool.Add(bytes)
	*r.held = append(*r.held, func() { pool.Release(bytes) })
}

// rowCost estimates the bytes that one listed connection, channel or consumer needs until the response is sent.
const rowCost = 3 << 10

// reserveRowMemory reserves memory for one more listed connection, channel or consumer. Requests for long lists may have to wait for each other.
func (r *request) reserveRowMemory() error {
	if r.listing == nil {
		r.listing = &pools.Listing{Pool: r.api.node.ResponsePool(), Requester: "user '" + r.user.Name + "'"}
		*r.held = append(*r.held, r.listing.Release)
	}
	if r.listing.Add(r.Context(), rowCost) != nil {
		return &fault{status: http.StatusServiceUnavailable, kind: "timeout",
			reason: "the node had no memory for the list in time; ask for fewer lists at once, or try again"}
	}
	return nil
}
