package amqpclient

import (
	"errors"
	"hash/crc32"
	"io"
)

// DiskBuffer stores the properties and bodies of messages in temporary files for as long as they have to wait. A job keeps unroutable
// messages there until it can publish them again. Unlike a SpooledBody, a buffered message does not count towards the limit of a Window, so
// it does not hold up later deliveries. One goroutine uses a DiskBuffer, and must close it.
type DiskBuffer struct {
	disk    Spool // if nil, Put always fails
	current *spoolFile
	files   map[*spoolFile]struct{}
}

// BufferedMessage is the place of a message in a DiskBuffer. The properties come first, and the body follows them.
type BufferedMessage struct {
	file                   *spoolFile
	at, properties, body   int64
	propertiesSum, bodySum uint32 // CRC-32
}

// NewDiskBuffer returns an empty buffer on the disk of the window's budget.
func (w *Window) NewDiskBuffer() *DiskBuffer {
	return &DiskBuffer{disk: w.budget.Spool, files: map[*spoolFile]struct{}{}}
}

// Put copies a message to disk. It reports false if the disk has no room or cannot be written.
func (s *DiskBuffer) Put(c Content) (BufferedMessage, bool) {
	m := BufferedMessage{
		properties: int64(len(c.Properties)), body: int64(c.BodySize()),
		propertiesSum: crc32.ChecksumIEEE(c.Properties), bodySum: c.BodyChecksum(),
	}
	if s.disk == nil || !s.disk.HasRoom(m.properties+m.body) {
		return BufferedMessage{}, false
	}
	if s.current == nil || s.current.end >= MaxWindow {
		f, err := s.disk.Create()
		if err != nil {
			return BufferedMessage{}, false
		}
		s.current = &spoolFile{SpoolFile: f}
		s.files[s.current] = struct{}{}
	}
	m.file, m.at = s.current, s.current.end
	m.file.bodies++
	if err := writeContent(io.NewOffsetWriter(m.file, m.at), c); err != nil {
		s.Remove(m)
		return BufferedMessage{}, false
	}
	m.file.end += m.properties + m.body
	return m, true
}

// writeContent writes the properties and the body of a message. A spooled body is copied piece by piece.
func writeContent(w io.Writer, c Content) error {
	if _, err := w.Write(c.Properties); err != nil {
		return err
	}
	if body := c.Spooled; body != nil {
		_, err := io.CopyN(w, io.NewSectionReader(body.file, body.at, body.size), body.size)
		return err
	}
	_, err := w.Write(c.Body)
	return err
}

// Read returns the properties and the body of a message. A large body stays on disk as Content.Spooled; if the caller borrows memory for it
// with Window.Lend, Window.TakeBack returns that memory. The error matches ErrSpool.
func (m BufferedMessage) Read() (c Content, _ error) {
	c.Properties = make([]byte, m.properties)
	if _, err := m.file.ReadAt(c.Properties, m.at); err != nil || crc32.ChecksumIEEE(c.Properties) != m.propertiesSum {
		return Content{}, errors.Join(ErrSpool, err)
	}
	if m.body == 0 {
		return c, nil
	}
	c.Spooled = &SpooledBody{file: m.file, at: m.at + m.properties, size: m.body, sum: m.bodySum}
	if m.body >= minWindow {
		return c, nil
	}
	body, err := c.ReadBody()
	return Content{Properties: c.Properties, Body: body}, err
}

// Remove forgets a message, and deletes its file if that holds no other message.
func (s *DiskBuffer) Remove(m BufferedMessage) {
	m.file.bodies--
	if m.file.bodies > 0 {
		return
	}
	_ = m.file.Close() // nothing in the file is needed
	delete(s.files, m.file)
	if s.current == m.file {
		s.current = nil
	}
}

// Close deletes all files of the buffer.
func (s *DiskBuffer) Close() {
	for f := range s.files {
		_ = f.Close() // the source still has the messages
	}
	clear(s.files)
	s.current = nil
}
