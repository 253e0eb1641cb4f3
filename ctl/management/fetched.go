package management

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
