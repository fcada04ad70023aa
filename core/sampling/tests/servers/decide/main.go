// Command decide runs the collector's tail sampling processor on cases, and prints what it keeps.
//
// Each line of the input is {"config": <tail_sampling block>, "requests": [<OTLP JSON>, ...]}.
// Each line of the output is {"kept": [<trace id>, ...]} or {"error": <text>}.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"log"
	"maps"
	"os"
	"slices"

	"github.com/open-telemetry/opentelemetry-collector-contrib/processor/tailsamplingprocessor"
	"go.opentelemetry.io/collector/component/componenttest"
	"go.opentelemetry.io/collector/confmap"
	"go.opentelemetry.io/collector/consumer/consumertest"
	"go.opentelemetry.io/collector/pdata/ptrace"
	"go.opentelemetry.io/collector/processor/processortest"
)

type input struct {
	Config   json.RawMessage   `json:"config"`
	Requests []json.RawMessage `json:"requests"`
}

func main() {
	in, out := json.NewDecoder(os.Stdin), json.NewEncoder(os.Stdout)
	for {
		var next input
		if err := in.Decode(&next); errors.Is(err, io.EOF) {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		kept, err := decide(next)
		answer := map[string]any{"kept": kept}
		if err != nil {
			answer = map[string]any{"error": err.Error()}
		}
		if err := out.Encode(answer); err != nil {
			log.Fatal(err)
		}
	}
}

// decide sends all requests within one wait. The shutdown then decides on every trace, so no timer matters.
func decide(next input) ([]string, error) {
	factory := tailsamplingprocessor.NewFactory()
	config := factory.CreateDefaultConfig()
	// JSON is YAML, so the block is read like that of a file.
	retrieved, err := confmap.NewRetrievedFromYAML(next.Config)
	if err != nil {
		return nil, err
	}
	block, err := retrieved.AsConf()
	if err != nil {
		return nil, err
	}
	if err := block.Unmarshal(config); err != nil {
		return nil, err
	}

	ctx, sink := context.Background(), new(consumertest.TracesSink)
	processor, err := factory.CreateTraces(ctx, processortest.NewNopSettings(factory.Type()), config, sink)
	if err != nil {
		return nil, err
	}
	if err := processor.Start(ctx, componenttest.NewNopHost()); err != nil {
		return nil, err
	}
	for _, request := range next.Requests {
		traces, err := new(ptrace.JSONUnmarshaler).UnmarshalTraces(request)
		if err == nil {
			err = processor.ConsumeTraces(ctx, traces)
		}
		if err != nil {
			return nil, errors.Join(err, processor.Shutdown(ctx))
		}
	}
	if err := processor.Shutdown(ctx); err != nil {
		return nil, err
	}

	kept := map[string]bool{}
	for _, traces := range sink.AllTraces() {
		for _, resource := range traces.ResourceSpans().All() {
			for _, scope := range resource.ScopeSpans().All() {
				for _, span := range scope.Spans().All() {
					kept[span.TraceID().String()] = true
				}
			}
		}
	}
	return append([]string{}, slices.Sorted(maps.Keys(kept))...), nil
}
