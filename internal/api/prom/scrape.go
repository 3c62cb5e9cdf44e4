package prom

import (
	"math"
	"reflect"
	"slices"
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Descriptor describes a metric, for Prometheus and for docs/metrics.md.
type Descriptor struct {
	Topic, Name, Type, Help string
	Labels                  []string
}

var declared []Descriptor

// Descriptors returns all metrics that a node can have, including those that exist only at times.
func Descriptors() []Descriptor { return slices.Clone(declared) }

// A sample can be sent only with the type that its metric declares.
type (
	counter   struct{ Descriptor }
	gauge     struct{ Descriptor }
	histogram struct{ Descriptor }
)

func declare[T counter | gauge | histogram](topic, name, help string, labels ...string) T {
	d := Descriptor{Topic: topic, Name: "limitd_" + name, Type: reflect.TypeFor[T]().Name(), Help: help, Labels: labels}
	declared = append(declared, d)
	return T{d}
}

func (d Descriptor) with(values ...string) *prometheus.Desc {
	labels := prometheus.Labels{}
	for i, name := range d.Labels {
		labels[name] = strings.ToValidUTF8(values[i], "\uFFFD")
	}
	return prometheus.NewDesc(d.Name, d.Help, nil, labels)
}

// scrape receives samples. Its methods take the values of the labels in the order of their declaration.
type scrape chan<- prometheus.Metric

func (s scrape) counter(m counter, v uint64, labels ...string) {
	s <- prometheus.MustNewConstMetric(m.with(labels...), prometheus.CounterValue, float64(v))
}

// seconds is counter for a duration.
func (s scrape) seconds(m counter, nanos int64, labels ...string) {
	s <- prometheus.MustNewConstMetric(m.with(labels...), prometheus.CounterValue, float64(nanos)/1e9)
}

func (s scrape) gauge(m gauge, v float64, labels ...string) {
	s <- prometheus.MustNewConstMetric(m.with(labels...), prometheus.GaugeValue, v)
}

func (s scrape) flag(m gauge, on bool) {
	v := 0.0
	if on {
		v = 1
	}
	s.gauge(m, v)
}

// histogram exports cumulative counts by powers of two of a microsecond, from 16 µs to 8.4 s.
func (s scrape) histogram(m histogram, upTo []uint64, seconds float64, labels ...string) {
	buckets := map[float64]uint64{}
	for i := 4; i <= 23; i++ {
		buckets[math.Ldexp(1, i)/1e6] = upTo[i]
	}
	s <- prometheus.MustNewConstHistogram(m.with(labels...), upTo[len(upTo)-1], seconds, buckets)
}
