package adopt

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"warren/metadata/base/must"
	"warren/metadata/parameter"
)

func TestNewQueueOfTheOldClusterIsNotUsedBeforeItIsWritten(t *testing.T) {
	t.Parallel()
	declared := make(chan time.Time, 1)
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { declared <- time.Now() }))
	defer web.Close()
	o := rabbitSide{record: parameter.Adoption{URIs: []string{"amqp://127.0.0.1:1"}, Management: []string{web.URL}}, last: new(lastWorking)}
	var q queue
	q.Name, q.Durable = "new", true
	must.Succeed(t, o.declare(t.Context(), topology{Queues: []queue{q}}))
	if waited := time.Since(<-declared); waited < metadataFlushTime {
		t.Errorf("the move goes on after %v", waited)
	}
}
