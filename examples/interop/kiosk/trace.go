// Exports spans as OTLP JSON. A real program would use the OpenTelemetry SDK.

package main

import (
	"encoding/json"
	"fmt"
	"log"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"time"
)

const clientSpan, consumerSpan = 3, 5

type span struct {
	TraceID  string `json:"traceId"`
	SpanID   string `json:"spanId"`
	ParentID string `json:"parentSpanId,omitempty"`
	Name     string `json:"name"`
	Kind     int    `json:"kind"`
	Start    int64  `json:"startTimeUnixNano,string"`
	End      int64  `json:"endTimeUnixNano,string"`
}

// startSpan continues the trace of traceparent, or starts one if it is empty.
func startSpan(name string, kind int, traceparent string) span {
	id := func() string { return fmt.Sprintf("%016x", rand.Uint64()) }
	s := span{TraceID: id() + id(), SpanID: id(), Name: name, Kind: kind, Start: time.Now().UnixNano()}
	if parts := strings.Split(traceparent, "-"); len(parts) == 4 {
		s.TraceID, s.ParentID = parts[1], parts[2]
	}
	return s
}

func (s span) traceparent() string {
	return "00-" + s.TraceID + "-" + s.SpanID + "-01"
}

func (s span) end() {
	endpoint := os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT")
	if endpoint == "" {
		return
	}
	s.End = time.Now().UnixNano()
	encoded, _ := json.Marshal(s)
	body := fmt.Sprintf(`{"resourceSpans": [{
		"resource": {"attributes": [{"key": "service.name", "value": {"stringValue": "kiosk"}}]},
		"scopeSpans": [{"spans": [%s]}]
	}]}`, encoded)
	client := http.Client{Timeout: 5 * time.Second}
	response, err := client.Post(endpoint+"/v1/traces", "application/json", strings.NewReader(body))
	if err != nil {
		log.Printf("exporting a span: %v", err)
		return
	}
	response.Body.Close()
}
