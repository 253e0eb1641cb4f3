package state

// This file has the questions about a queue that is down which both the metadata and their readers ask.

// AcceptsIncompleteCopy reports whether the queue continues from an incomplete copy, without an operator, once no member vouches for it.
// An undeleted queue without copies returns empty under any policy.
func (q *Queue) AcceptsIncompleteCopy() bool {
	return q.allowsUnsyncedPromotion(ReasonFailure) || q.undeletedWithoutCopies()
}
