package incoming

import "warren/dataplane/base/files/spool"

const (
	// A transaction may always keep shelfAllowance bytes in memory, as long as all transactions of its connection together stay within
	// allowanceWithoutDisk. So small transactions never go to disk.
	shelfAllowance = 16 << 10
	// overdraft is the factor by which transactions may push the pool over its limit while the spool cannot be written.
	overdraft = 3
)

// TxAccount accounts for the messages of one open transaction. It charges the memory pool for those that its owner, a door.TxBuffer, keeps
// in memory, and stores the others as records in the spool on disk. It never waits for room, because only commits free that room. One
// goroutine at a time uses it, and ends it with Free.
type TxAccount struct {
	account *Account
	memory  int64
	spooled [][]spool.Extent
}

// NewTxAccount makes the account of a new transaction.
func (a *Account) NewTxAccount() TxAccount { return TxAccount{account: a} }

// Count adds bytes to the memory that the account's owner holds, or subtracts them if they are negative. The pool counts them even if it is
// full.
func (s *TxAccount) Count(bytes int64) {
	s.memory += bytes
	s.account.txBytes.Add(bytes)
	if pool := s.account.intake.cfg.Pool; bytes > 0 {
		pool.Add(bytes)
	} else {
		pool.Release(-bytes)
	}
}

// ShouldSpool reports whether the owner should move its messages to the spool. A transaction may stay open for ever, so transactions leave
// half of the pool to the bodies that are still arriving.
func (s *TxAccount) ShouldSpool() bool {
	pool := s.account.intake.cfg.Pool
	return pool.Used() > pool.Limit()/2 && (s.memory > shelfAllowance || s.account.txBytes.Load() > allowanceWithoutDisk)
}

// IsOverLimit reports whether the pool is so far beyond its limit, and this connection holds so much, that the transaction must be refused if
// it cannot be spooled.
func (s *TxAccount) IsOverLimit() bool {
	pool := s.account.intake.cfg.Pool
	return pool.Used()/overdraft > pool.Limit() && s.account.txBytes.Load() > allowanceWithoutDisk
}

// HasSpoolRoom reports whether a Put of so many bytes is worth trying.
func (s *TxAccount) HasSpoolRoom(bytes int64) bool { return s.account.intake.cfg.Spool.HasRoom(bytes) }

// Put writes a record of several parts to the spool, and reports success.
func (s *TxAccount) Put(parts ...[]byte) bool {
	record := make([]spool.Extent, 0, len(parts))
	for _, part := range parts {
		e, err := s.account.intake.cfg.Spool.Put(part)
		if err != nil {
			s.free(record)
			return false
		}
		record = append(record, e)
	}
	s.spooled = append(s.spooled, record)
	return true
}

// HasSpooled reports whether the transaction has a record in the spool.
func (s *TxAccount) HasSpooled() bool { return len(s.spooled) > 0 }

// Take reads the oldest record back and removes it from the spool. If admit refuses the record's size, Take returns that error and
// keeps the record. As for a Body, the node reads one record at a time, and measures its memory first.
func (s *TxAccount) Take(admit func(bytes int64) error) (parts [][]byte, err error) {
	in, record := s.account.intake, s.spooled[0]
	in.loading <- struct{}{}
	defer func() { <-in.loading }()
	if in.cfg.Measure != nil {
		in.cfg.Measure()
	}
	var size int64
	for _, e := range record {
		size += e.Size()
	}
	if err := admit(size); err != nil {
		return nil, err
	}
	for _, e := range record {
		part, err := e.Read(0, make([]byte, e.Size()))
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	s.free(record)
	s.spooled = s.spooled[1:]
	return parts, nil
}

// free gives the disk space of one record back.
func (s *TxAccount) free(record []spool.Extent) {
	for _, e := range record {
		s.account.intake.cfg.Spool.Free(e)
	}
}

// Free drops the transaction's records, and gives its memory back to the pool.
func (s *TxAccount) Free() {
	for _, record := range s.spooled {
		s.free(record)
	}
	s.spooled = nil
	s.Count(-s.memory)
}
