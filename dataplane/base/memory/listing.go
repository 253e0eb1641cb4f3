package memory

import "context"

const (
	// unchargedListing is how many bytes of rows a listing may collect without reserving memory, so that small listings never wait.
	unchargedListing = 1 << 20
	// listingRoom is how many bytes a larger listing reserves at once. It cannot know its final size, and must not wait for the pool a
	// second time.
	listingRoom = 16 << 20
)

// Listing charges a pool for the rows that one request collects before it answers, such as the series of a metrics scrape. Many large
// requests at once thus wait for each other instead of exhausting the node's memory. It is not safe for concurrent use.
type Listing struct {
	Pool      *Pool
	Requester string

	size, held int64
}

// Add counts a row. When the listing first exceeds unchargedListing, Add waits for room in the pool. It fails only when ctx ends.
func (l *Listing) Add(ctx context.Context, bytes int64) error {
	l.size += bytes
	if l.size <= max(unchargedListing, l.held) {
		return nil
	}
	if l.held > 0 {
		l.Pool.Add(l.size - l.held)
		l.held = l.size
		return nil
	}
	room := max(l.size, min(listingRoom, l.Pool.Limit()))
	err := l.Pool.Take(ctx, room, l.Requester)
	if err == nil {
		l.held = room
	}
	return err
}

// Release gives the room back.
func (l *Listing) Release() {
	if l.held > 0 {
		l.Pool.Release(l.held)
	}
	l.size, l.held = 0, 0
}
