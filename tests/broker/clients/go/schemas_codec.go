package main

import (
	"encoding/json"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// codec converts between JSON and a format's payload. pkg/sr only frames payloads.
type codec struct {
	encode, decode func([]byte) ([]byte, error)
}

func (s *schemaSuite) codec(schema sr.Schema, index []int) codec {
	references := map[string]string{}
	for _, reference := range schema.References {
		references[reference.Name] = must(s.registry.SchemaTextByVersion(s.ctx, reference.Subject, reference.Version))
	}
	switch schema.Type {
	case sr.TypeAvro:
		return avroCodec(schema.Schema, references)
	case sr.TypeProtobuf:
		return s.protobufCodec(schema.Schema, references, index)
	default:
		compact := func(text []byte) ([]byte, error) { return json.Marshal(json.RawMessage(text)) }
		return codec{compact, compact}
	}
}

type avroOrder struct {
	ID       string  `avro:"id" json:"id"`
	Quantity int     `avro:"quantity" json:"quantity"`
	Price    float64 `avro:"price" json:"price"`
	State    string  `avro:"state" json:"state"`
	Customer struct {
		Name string `avro:"name" json:"name"`
	} `avro:"customer" json:"customer"`
	Tags   []string          `avro:"tags" json:"tags"`
	Labels map[string]string `avro:"labels" json:"labels"`
	Note   *string           `avro:"note" json:"note,omitempty"`
}

func avroCodec(text string, references map[string]string) codec {
	var names avro.SchemaCache
	for _, reference := range references {
		must(avro.ParseWithCache(reference, "", &names))
	}
	schema := must(avro.ParseWithCache(text, "", &names))
	return codec{
		encode: func(text []byte) ([]byte, error) {
			var order avroOrder
			return avro.Marshal(schema, must(&order, json.Unmarshal(text, &order)))
		},
		decode: func(payload []byte) ([]byte, error) {
			var value any
			return json.Marshal(must(&value, avro.Unmarshal(schema, payload, &value)))
		},
	}
}

func (s *schemaSuite) protobufCodec(text string, files map[string]string, index []int) codec {
	files["main.proto"] = text
	sources := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)}
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(sources)}
	descriptor := must(compiler.Compile(s.ctx, "main.proto"))[0].Messages().Get(index[0])
	for _, nested := range index[1:] {
		descriptor = descriptor.Messages().Get(nested)
	}
	message := dynamicpb.NewMessage(descriptor)
	return codec{
		encode: func(text []byte) ([]byte, error) {
			return proto.Marshal(must(message, protojson.Unmarshal(text, message)))
		},
		decode: func(payload []byte) ([]byte, error) {
			return protojson.Marshal(must(message, proto.Unmarshal(payload, message)))
		},
	}
}
