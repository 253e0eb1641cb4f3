package metrics

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"

	"github.com/prometheus/common/expfmt"

	"warren/dataplane/base/info"
)

// answer writes the collected metrics to the client in Prometheus's text format, which every scraper accepts.
func (c *collector) answer(w http.ResponseWriter, r *http.Request) error {
	w.Header().Set("Content-Type", string(expfmt.NewFormat(expfmt.TypeTextPlain)))
	if !strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		return c.write(w)
	}
	w.Header().Set("Content-Encoding", "gzip")
	z, _ := gzip.NewWriterLevel(w, gzip.BestSpeed) // the level is valid
	return errors.Join(c.write(z), z.Close())
}

func (c *collector) write(w io.Writer) error {
	for family := range c.found.encodable {
		if _, err := expfmt.MetricFamilyToText(w, family); err != nil {
			return fmt.Errorf("write %s: %w", family.GetName(), err)
		}
	}
	if c.sizes == nil {
		return nil
	}
	_, err := w.Write(sizeHistogram(c.sizes))
	return err
}

// sizeHistogram formats the histogram of message sizes without the client library, because dashboards select buckets by the text of their
// bounds. RabbitMQ writes 1000000 where the library writes 1e+06.
func sizeHistogram(s *info.Sizes) []byte {
	const name, protocol = "rabbitmq_message_size_bytes", `protocol="amqp091"`
	text := fmt.Appendf(nil, "# HELP %s Size of the bodies of published messages\n# TYPE %[1]s histogram\n", name)
	var upTo uint64
	for class, n := range s.Counts {
		bound := "+Inf"
		if class < len(info.SizeBounds) {
			bound = strconv.Itoa(info.SizeBounds[class])
		}
		upTo += n
		text = fmt.Appendf(text, "%s_bucket{%s,le=%q} %d\n", name, protocol, bound, upTo)
	}
	return fmt.Appendf(text, "%[1]s_sum{%[2]s} %[3]d\n%[1]s_count{%[2]s} %[4]d\n", name, protocol, s.Bytes, upTo)
}
