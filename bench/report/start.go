package report

import (
	"fmt"
	"io"
	"time"

	"warren/bench/measure"
)

// Starts are the runs of one broker's start.
type Starts struct {
	Broker string
	Runs   []measure.StartTimes
}

// StartTable writes the times from a start to the first confirm as a table in Markdown, each as a median with its range.
func StartTable(w io.Writer, brokers []Starts) error {
	text := fmt.Sprintf("| from the start to the first confirm, in ms | empty directory | %d queues of %d messages |\n| --- | --- | --- |\n",
		measure.StoredQueues, measure.StoredMessages)
	for _, b := range brokers {
		cell := func(of func(measure.StartTimes) time.Duration) string {
			mid, least, most := median(b.Runs, func(t measure.StartTimes) float64 { return of(t).Seconds() * 1000 })
			return fmt.Sprintf("%.0f (%.0f to %.0f)", mid, least, most)
		}
		text += fmt.Sprintf("| %s | %s | %s |\n", b.Broker,
			cell(func(t measure.StartTimes) time.Duration { return t.Empty }), cell(func(t measure.StartTimes) time.Duration { return t.Existing }))
	}
	_, err := io.WriteString(w, text)
	return err
}
