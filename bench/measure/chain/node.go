package chain

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

const readSize = 1 << 20

// LogSize is the size of a node's log in a measurement, in bytes.
const LogSize = 128 << 20

// Log is a node's file. It is filled with zeros first and then overwritten cyclically, so that a sync has no file metadata to write.
type Log struct {
	file     *os.File
	size, at int64
}

// CreateLog makes a log of that size, which is rounded up to whole MiB.
func CreateLog(path string, size int64) (*Log, error) {
	file, err := os.Create(path)
	if err != nil {
		return nil, fmt.Errorf("create the log: %w", err)
	}
	l := &Log{file: file}
	for zeros := make([]byte, readSize); l.size < size && err == nil; l.size += readSize {
		_, err = file.Write(zeros)
	}
	if err := errors.Join(err, file.Sync()); err != nil {
		return nil, errors.Join(fmt.Errorf("fill the log: %w", err), file.Close())
	}
	return l, nil
}

// Close closes the file.
func (l *Log) Close() error { return l.file.Close() }

func (l *Log) append(b []byte) error {
	if l.at+int64(len(b)) > l.size {
		l.at = 0
	}
	if _, err := l.file.WriteAt(b, l.at); err != nil {
		return fmt.Errorf("write the log: %w", err)
	}
	l.at += int64(len(b))
	return nil
}

// node is the state that the goroutines of one chain node share. All numbers count bytes since the start of the connection.
type node struct {
	mu      sync.Mutex
	changed sync.Cond
	written int64
	synced  int64
	safe    int64 // synced on all later nodes
	ended   bool
	err     error
}

// Serve runs one node of a chain. It serves the first connection of ln until that ends. next is the address of the following node, and is
// empty for the last one.
func Serve(ln net.Listener, next string, log *Log) error {
	up, err := ln.Accept()
	if err != nil {
		return fmt.Errorf("wait for a connection: %w", err)
	}
	defer up.Close()
	n := &node{}
	n.changed.L = &n.mu
	var work sync.WaitGroup
	var down net.Conn
	if next == "" {
		n.safe = math.MaxInt64
	} else {
		if down, err = net.Dial("tcp", next); err != nil {
			return fmt.Errorf("connect to the next node: %w", err)
		}
		defer down.Close()
		work.Go(func() { n.end(n.readAcknowledgements(down)) })
	}
	work.Go(func() { n.end(n.sync(log.file)) })
	work.Go(func() { n.end(n.acknowledge(up)) })
	n.end(n.pass(up, down, log))
	if down != nil {
		_ = down.Close()
	}
	work.Wait()
	return n.err
}

// change runs f under the lock, and wakes the waiting goroutines.
func (n *node) change(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
	n.changed.Broadcast()
}

// end stops the node. Only the first error is kept, since later ones follow from it.
func (n *node) end(err error) {
	n.change(func() {
		if !n.ended {
			n.err = err
		}
		n.ended = true
	})
}

// await waits, with mu held, until ready returns true. It returns false if the node has ended.
func (n *node) await(ready func() bool) bool {
	for !ready() && !n.ended {
		n.changed.Wait()
	}
	return !n.ended
}

// pass forwards the incoming bytes to the next node, and appends them to the log.
func (n *node) pass(up io.Reader, down io.Writer, log *Log) error {
	for b := make([]byte, readSize); ; {
		size, err := up.Read(b)
		if err != nil {
			return nil // the sender has gone
		}
		if down != nil {
			if _, err := down.Write(b[:size]); err != nil {
				return fmt.Errorf("send to the next node: %w", err)
			}
		}
		if err := log.append(b[:size]); err != nil {
			return err
		}
		n.change(func() { n.written += int64(size) })
	}
}

// sync keeps syncing the log. Each sync covers everything that was written since the last.
func (n *node) sync(log *os.File) error {
	for {
		n.mu.Lock()
		ok := n.await(func() bool { return n.written > n.synced })
		written := n.written
		n.mu.Unlock()
		if !ok {
			return nil
		}
		if err := unix.Fdatasync(int(log.Fd())); err != nil {
			return fmt.Errorf("sync the log: %w", err)
		}
		n.change(func() { n.synced = written })
	}
}

func (n *node) acknowledge(up io.Writer) error {
	for told := int64(0); ; {
		n.mu.Lock()
		ok := n.await(func() bool { return min(n.synced, n.safe) > told })
		told = min(n.synced, n.safe)
		n.mu.Unlock()
		if !ok {
			return nil
		}
		if _, err := up.Write(binary.BigEndian.AppendUint64(nil, uint64(told))); err != nil {
			return nil
		}
	}
}

// readAcknowledgements reads the next node's acknowledgements.
func (n *node) readAcknowledgements(down io.Reader) error {
	for b := make([]byte, 8); ; {
		if _, err := io.ReadFull(down, b); err != nil {
			return fmt.Errorf("read the next node's acknowledgements: %w", err)
		}
		n.change(func() { n.safe = int64(binary.BigEndian.Uint64(b)) })
	}
}
