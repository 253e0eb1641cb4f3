package memory

import "context"

const (
	// freeListing is how many bytes of rows a listing may collect without room, so that small ones never wait.
	freeListing = 1 << 20
	// listingRoom is what a larger one takes at once. It cannot know its size, and may not wait for the pool again.
	listingRoom = 16 << 20
)

// Listing counts in a pool the rows that one request collects before it answers. It is for one goroutine at a time.
type Listing struct {
	Pool *Pool
	Who  string

	size, held int64
}

// Add counts a row, and waits for room when the listing becomes a large one. It fails only when ctx ends.
func (l *Listing) Add(ctx context.Context, bytes int64) error {
	l.size += bytes
	if l.size <= max(freeListing, l.held) {
		return nil
	}
	if l.held > 0 {
		l.Pool.Add(l.size - l.held)
		l.held = l.size
		return nil
	}
	room := max(l.size, min(listingRoom, l.Pool.Limit()))
	err := l.Pool.Take(ctx, room, l.Who)
	if err == nil {
		l.held = room
	}
	return err
}

// Release gives the room back.
func (l *Listing) Release() {
	if l.held > 0 {
		l.Pool.Give(l.held)
	}
	l.size, l.held = 0, 0
}
