package raftstore

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// bbolt checks its tree of pages when it opens a file for writing. If the tree is damaged, bbolt panics in a goroutine of its own, or
// follows a cycle for ever. So this file checks the tree first.

// The layout of bbolt's file format 2, in the machine's byte order.
const (
	pageHeader   = 16 // id (8 bytes), flags (2), elements (2), further pages (4)
	elementSize  = 16 // branch: key's offset (4), key's size (4), page (8); leaf: flags (4), key's offset (4), key's size (4), value's size (4)
	branchPage   = 1
	leafPage     = 2
	bucketEntry  = 1  // flag of a leaf's element
	bucketHeader = 16 // root page (8), sequence (8); if the root is 0, the bucket's only page follows
)

// metaPage is the content of one of the file's first two pages. bbolt uses the one with the higher transaction number.
type metaPage struct {
	pageSize    uint64
	root        uint64 // the page that lists the buckets
	transaction uint64
}

// readMeta reads the meta page at a byte offset. It does not compare the page's checksum, and only refuses an impossible page size.
func readMeta(file io.ReaderAt, offset uint64) (metaPage, error) {
	const pageSizeAt, rootAt, transactionAt = pageHeader + 8, pageHeader + 16, pageHeader + 48
	const smallestPage, largestPage = 1 << 10, 1 << 20
	b := make([]byte, transactionAt+8)
	if _, err := file.ReadAt(b, int64(offset)); err != nil {
		return metaPage{}, err
	}
	m := metaPage{
		pageSize:    uint64(binary.NativeEndian.Uint32(b[pageSizeAt:])),
		root:        binary.NativeEndian.Uint64(b[rootAt:]),
		transaction: binary.NativeEndian.Uint64(b[transactionAt:]),
	}
	if m.pageSize < smallestPage || m.pageSize > largestPage {
		return metaPage{}, errDamaged
	}
	return m, nil
}

// pageKind returns the flags of a page, such as branchPage or leafPage.
func pageKind(page []byte) uint16 { return binary.NativeEndian.Uint16(page[8:]) }

// overflowPages returns how many further pages belong to a page.
func overflowPages(page []byte) uint64 { return uint64(binary.NativeEndian.Uint32(page[12:])) }

// pageTree checks the pages of a bbolt file. seen detects a page that is reached twice, as in a cycle.
type pageTree struct {
	file     io.ReaderAt
	pageSize uint64
	seen     []bool // by page
}

// read returns a page together with its overflow pages. It fails if one of them is out of bounds or was read before.
func (t *pageTree) read(id uint64) ([]byte, error) {
	var content []byte
	for at, last := id, id; at <= last; at++ {
		if id < 2 || last >= uint64(len(t.seen)) || t.seen[at] { // pages 0 and 1 are the meta pages
			return nil, fmt.Errorf("%w: page %d is out of bounds or used twice", errDamaged, at)
		}
		t.seen[at] = true
		page := make([]byte, t.pageSize)
		if _, err := t.file.ReadAt(page, int64(at*t.pageSize)); err != nil {
			return nil, fmt.Errorf("%w: page %d: %w", errDamaged, at, err)
		}
		content = append(content, page...)
		last = id + overflowPages(content)
	}
	return content, nil
}

// check checks a page and all pages below it. Their keys must ascend, be at least low, and be below high unless high is nil.
func (t *pageTree) check(id uint64, low, high []byte) error {
	page, err := t.read(id)
	if err != nil {
		return err
	}
	return t.checkContent(page, id, low, high)
}

// checkContent is check for a page that has been read. A page that is inlined in a bucket's value has the id 0.
func (t *pageTree) checkContent(page []byte, id uint64, low, high []byte) (err error) {
	elements, ok := readElements(page)
	if !ok || binary.NativeEndian.Uint64(page) != id {
		return fmt.Errorf("%w: page %d has a wrong layout", errDamaged, id)
	}
	// The elements are checked from the last to the first, so that each key is the upper bound for the element before it.
	for _, e := range slices.Backward(elements) {
		switch {
		case bytes.Compare(e.key, low) < 0 || (high != nil && bytes.Compare(e.key, high) >= 0):
			err = fmt.Errorf("%w: the keys of page %d are not in order", errDamaged, id)
		case e.branch:
			err = t.check(e.child, e.key, high)
		case e.child != 0:
			err = t.check(e.child, nil, nil)
		case e.inline != nil:
			err = t.checkContent(e.inline, 0, nil, nil)
		}
		if err != nil {
			return err
		}
		high = e.key
	}
	return nil
}

// element is one entry of a branch page or a leaf page.
type element struct {
	key    []byte
	branch bool
	child  uint64 // the page below a branch, or a bucket's root
	inline []byte // the page of a bucket without a root
}

// readElements parses the entries of a page; ok is false if the layout is wrong. bbolt writes the keys and values behind the elements without a gap,
// so an altered count or size shows.
func readElements(page []byte) (all []element, ok bool) {
	if len(page) < pageHeader {
		return nil, false
	}
	kind, count := pageKind(page), uint64(binary.NativeEndian.Uint16(page[10:]))
	next := pageHeader + count*elementSize
	validKind := kind == leafPage || (kind == branchPage && count > 0)
	if !validKind || next > uint64(len(page)) {
		return nil, false
	}
	for i := range count {
		at := pageHeader + i*elementSize
		field := func(n uint64) uint64 { return uint64(binary.NativeEndian.Uint32(page[at+4*n:])) }
		e := element{branch: kind == branchPage}
		isBucket, offset, keySize, valueSize := field(0)&bucketEntry != 0, field(1), field(2), field(3)
		if e.branch {
			isBucket, offset, keySize, valueSize, e.child = false, field(0), field(1), 0, binary.NativeEndian.Uint64(page[at+8:])
		}
		value, end := next+keySize, next+keySize+valueSize
		if at+offset != next || end > uint64(len(page)) || (isBucket && valueSize < bucketHeader) {
			return nil, false
		}
		if isBucket {
			e.child, e.inline = binary.NativeEndian.Uint64(page[value:]), page[value+bucketHeader:end]
		}
		e.key, next = page[next:value], end
		all = append(all, e)
	}
	// An inlined page, which has the id 0, must end exactly with its last value.
	return all, binary.NativeEndian.Uint64(page) != 0 || next == uint64(len(page))
}
