package origin

import (
	"testing"

	"warren/dataplane/queue/protocol"
)

func (r *rig) letters(positions ...uint64) {
	for _, position := range positions {
		r.PublishLetter(letterAt(position), sized(200), false, false)
	}
}

func TestLetterIsAnsweredOnceAndNamedUntilItIsClosed(t *testing.T) {
	r := newRig(t, Config{})
	r.letters(1, 2, 3, 4)
	r.want("origin 1 origin 2 origin 3 origin 4", "publish 1.1 2.1 3.1 4.1")
	r.answer(protocol.Result{Ref: 1, Last: 1}, protocol.Result{Ref: 1, Last: 1}, protocol.Result{Ref: 2, First: 1, Last: 1, Nack: true})
	r.want("lettered 1", "lettered 2 refused")
	r.CloseLetter(letterAt(2))
	r.want("close 2")
	r.relink()
	r.want("origin 1 origin 3 origin 4", "attached", "publish 3.1 4.1")
	r.Down(1)
	r.letters(5)
	r.want("lettered 3 down", "lettered 4 down", "lettered 5 down")
	r.Delete()
	r.letters(6)
	r.want("lettered 6 deleted")
}

func TestLetterThatIsForgottenWhileItWaitsIsNotSent(t *testing.T) {
	r := newRig(t, Config{})
	r.SetLinkRoom(master, 400)
	r.letters(1, 2, 3, 4, 4)
	r.want("origin 1 origin 2", "publish 1.1 2.1")
	r.ForgetLetter(letterAt(3))
	r.SetLinkRoom(master, 9999)
	r.want("origin 4", "publish 4.1")
}

func TestLettersAreSplitIntoBatches(t *testing.T) {
	r := newRig(t, Config{Limits: Limits{BatchItems: 3, BatchBytes: 400}})
	r.letters(1, 2, 3, 4)
	r.want("origin 1 origin 2 origin 3", "publish 1.1 2.1", "publish 3.1", "origin 4", "publish 4.1")
	r.relink()
	r.want("origin 1 origin 2 origin 3", "origin 4", "attached", "publish 1.1 2.1", "publish 3.1 4.1")
}

func TestMasterLearnsWhichLettersMayBeRepeats(t *testing.T) {
	r := newRig(t, Config{})
	r.PublishMoved([]MovedMessage{{ID: letterAt(1), NoEviction: true}, {ID: letterAt(2), IsRetry: true}})
	for _, firstTried := range []uint64{0, 1} {
		got := r.Outputs()[0].Message.(*protocol.Attach).Origins
		want := [2]protocol.AttachOrigin{
			{Ref: 1, ID: letterAt(1), Lowest: 1, HighestSent: firstTried, SourceKeeps: true, NoEviction: true},
			{Ref: 2, ID: letterAt(2), Lowest: 1, HighestSent: 1, SourceKeeps: true},
		}
		if [2]protocol.AttachOrigin(got) != want {
			t.Fatalf("the origins are %+v, want %+v", got, want)
		}
		r.relink()
	}
}
