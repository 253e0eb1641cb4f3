package management

import "warren/metadata/bounds"

// mostFetchedBytes limits the messages of one answer, as JSON.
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

// fetched adds up the messages of an answer.
type fetched struct {
	request *request
	bytes   int
}

// add counts a message, and reports whether the answer is full. An answer that grows large first waits until the user has no other one.
func (f *fetched) add(bytes int) (full bool, err error) {
	before := f.bytes
	if f.bytes += bytes; before <= bounds.Document && f.bytes > bounds.Document {
		err = f.request.take(&f.request.api.admission.fetches, 1)
	}
	if err == nil {
		err = f.request.Context().Err() // messages must not be acknowledged for a client that has left
	}
	return f.bytes > mostFetchedBytes, err
}
