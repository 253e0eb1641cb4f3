//go:build browser

package browser

import "path/filepath"

// olderNodeHidesNothing changes the page's requests so that the node answers as one of 0.8 would: without access, and without differences.
func (s scene) olderNodeHidesNothing() {
	s.queue("elder", 0)
	s.run(`{ const plain = window.plainFetch = fetch; window.fetch = (url, options) =>
		plain(String(url).replaceAll('get=access', 'get=unknown').replace('&changes=true', ''), options); }`)
	defer s.run(`void (window.fetch = plainFetch)`)
	s.open("queues")
	s.sees("elder", "Declare a queue")
	s.open("queues/%2F/elder")
	s.sees("Purge")
	s.open("definitions")
	dir := s.t.TempDir()
	s.chooseFile(filepath.Join(dir, "new.json"), `{"queues":[{"vhost":"/","name":"younger"}]}`)
	s.sees("1 to add.", "has not sent the differences")
	s.chooseFile(filepath.Join(dir, "broken.json"), `{"queues":`)
	s.sees("JSON")
	s.clean("a file that is not JSON", "400")
}
