package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

type schemaFormat struct {
	name, extension string
	// The name under which an order refers to the customer's schema.
	reference string
	kind      sr.SchemaType
	index     []int
}

var (
	avroFormat     = schemaFormat{"avro", "avsc", "shop.Customer", sr.TypeAvro, nil}
	protobufFormat = schemaFormat{"protobuf", "proto", "customer.proto", sr.TypeProtobuf, []int{0}}
	jsonFormat     = schemaFormat{"json", "json", "customer.json", sr.TypeJSON, nil}
)

type schemaSuite struct {
	*suite
	ctx      context.Context
	kafka    *kgo.Client
	registry *sr.Client
	values   struct {
		Orders []json.RawMessage
		Scan   json.RawMessage
	}
}

// must panics on an error, which fails the check.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// schemas is franz-go's pkg/sr: `suite schemas BOOTSTRAP PREFIX`; see schemas.rs.
func schemas(base *suite) {
	s := &schemaSuite{suite: base}
	s.kafka = must(kgo.NewClient(kgo.SeedBrokers(s.bootstrap)))
	defer s.kafka.Close()
	s.registry = must(sr.NewClient(sr.URLs(os.Getenv("SCHEMAS_URL"))))
	if err := json.Unmarshal([]byte(schemaSource("values.json")), &s.values); err != nil {
		panic(err)
	}
	check := func(name string, body func() error) {
		var cancel context.CancelFunc
		s.ctx, cancel = deadline()
		defer cancel()
		s.check(name, body)
	}
	if os.Getenv("SCHEMAS_STEP") == "read" {
		for label := range strings.FieldsSeq(os.Getenv("SCHEMAS_TOPICS")) {
			check("read-"+label, func() error { return s.read(label) })
		}
		check("one-id-for-all-libraries", s.sharedID)
		return
	}
	for _, format := range []schemaFormat{avroFormat, protobufFormat, jsonFormat} {
		check("write-"+format.name, func() error { return s.write(format) })
	}
	check("write-scan", s.writeScan)
	check("lookups", s.lookups)
	check("config", s.config)
	check("import-into-a-context", s.importIntoContext)
	check("deletes", s.deletes)
}

func schemaSource(path string) string {
	return string(must(os.ReadFile(filepath.Join(os.Getenv("SCHEMAS_SOURCES"), path))))
}

func (f schemaFormat) schema(file string) sr.Schema {
	return sr.Schema{Schema: schemaSource(f.name + "/" + file + "." + f.extension), Type: f.kind}
}

func (s *schemaSuite) order(format schemaFormat, file string) sr.Schema {
	customer := must(s.registry.CreateSchema(s.ctx, s.name("franz-customer-"+format.name), format.schema("customer")))
	schema := format.schema(file)
	schema.References = []sr.SchemaReference{{Name: format.reference, Subject: customer.Subject, Version: 1}}
	return schema
}

func (s *schemaSuite) create(label string) string {
	on := new("true")
	settings := map[string]*string{"confluent.value.schema.validation": on, "thalweg.value.payload.validation": on}
	return must(kadm.NewClient(s.kafka).CreateTopic(s.ctx, 1, 1, settings, s.name(label))).Topic
}

// send registers the schema and writes the value. The broker must refuse the value without its last byte.
func (s *schemaSuite) send(topic string, schema sr.Schema, index []int, value json.RawMessage) error {
	id := must(s.registry.CreateSchema(s.ctx, topic+"-value", schema)).ID
	var serde sr.Serde
	encode := func(any) ([]byte, error) { return s.codec(schema, index).encode(value) }
	serde.Register(id, value, sr.EncodeFn(encode), sr.Index(index...))
	encoded := must(serde.Encode(value))
	produce := func(value []byte) error {
		return s.kafka.ProduceSync(s.ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr()
	}
	return first(produce(encoded), refused(kerr.InvalidRecord, produce(encoded[:len(encoded)-1])))
}

func (s *schemaSuite) write(format schemaFormat) error {
	topic := s.create("franz-" + format.name)
	return first(
		s.send(topic, s.order(format, "v1"), format.index, s.values.Orders[0]),
		s.send(topic, s.order(format, "v2"), format.index, s.values.Orders[1]),
		hasCode(40901, errorOf(s.registry.CreateSchema(s.ctx, topic+"-value", s.order(format, "incompatible")))),
		same([]int{1, 2}, must(s.registry.SubjectVersions(s.ctx, topic+"-value")), "versions"),
	)
}

func (s *schemaSuite) writeScan() error {
	return s.send(s.create("franz-scan"), protobufFormat.schema("scan"), []int{1, 0}, s.values.Scan)
}

func (s *schemaSuite) read(label string) error {
	expected := s.values.Orders
	if strings.HasSuffix(label, "-scan") {
		expected = []json.RawMessage{s.values.Scan}
	} else if strings.Contains(label, "-derived-") {
		expected = expected[:1]
	}
	consumer := must(kgo.NewClient(kgo.SeedBrokers(s.bootstrap), kgo.ConsumeTopics(s.name(label))))
	defer consumer.Close()
	for i, record := range must(poll(consumer, len(expected))) {
		if err := same(parsed(expected[i]), parsed(s.decode(record)), "value"); err != nil {
			return err
		}
	}
	return nil
}

// decode gives a record's value as JSON. pkg/sr finds a schema by its GUID, but leaves the header to its user.
func (s *schemaSuite) decode(record *kgo.Record) []byte {
	var header sr.ConfluentHeader
	var schema sr.Schema
	var rest []byte
	if len(record.Headers) > 0 {
		named := record.Headers[0].Value
		guid := fmt.Sprintf("%x-%x-%x-%x-%x", named[1:5], named[5:7], named[7:9], named[9:11], named[11:17])
		schema, rest = must(s.registry.SchemaByGUID(s.ctx, guid)).Schema, slices.Concat(named[17:], record.Value)
	} else {
		id, payload, err := header.DecodeID(record.Value)
		schema, rest = must(s.registry.SchemaByID(s.ctx, must(id, err))), payload
	}
	var index []int
	if schema.Type == sr.TypeProtobuf {
		found, payload, err := header.DecodeIndex(rest, 0)
		index, rest = must(found, err), payload
	}
	return must(s.codec(schema, index).decode(rest))
}

// sharedID checks that each library's spelling of the same Avro schema has one id.
func (s *schemaSuite) sharedID() error {
	id := must(s.registry.SchemaByVersion(s.ctx, s.name("franz-customer-avro"), 1)).ID
	var expected []string
	for _, library := range []string{"confluent", "franz", "kafkajs", "python"} {
		expected = append(expected, s.name(library+"-customer-avro"))
	}
	isOfAnotherRun := func(subject string) bool { return !strings.HasPrefix(subject, s.prefix) }
	found := slices.DeleteFunc(must(s.registry.SubjectsByID(s.ctx, id)), isOfAnotherRun)
	slices.Sort(found)
	return same(expected, found, "subjects")
}

func (s *schemaSuite) lookups() error {
	subject := s.name("franz-protobuf-value")
	found := must(s.registry.LookupSchema(s.ctx, subject, s.order(protobufFormat, "v2")))
	verbose := sr.WithParams(s.ctx, sr.Verbose)
	verdict := must(s.registry.CheckCompatibility(verbose, subject, -1, s.order(protobufFormat, "incompatible")))
	return first(
		equal(2, found.Version, "version"),
		equal(found.Schema.Schema, must(s.registry.SchemaTextByID(s.ctx, found.ID)), "text by id"),
		equal(found.Schema.Schema, must(s.registry.SchemaTextByVersion(s.ctx, subject, -1)), "text by version"),
		same([]sr.SubjectSchema{found}, must(s.registry.SchemaUsagesByID(s.ctx, found.ID)), "usages"),
		equal(2, len(must(s.registry.SchemaReferences(s.ctx, s.name("franz-customer-protobuf"), 1))), "referrers"),
		equal(2, len(must(s.registry.AllSchemas(sr.WithParams(s.ctx, sr.SubjectPrefix(subject))))), "schemas"),
		equal(3, len(must(s.registry.SupportedTypes(s.ctx))), "types"),
		equal(false, verdict.Is, "compatible"),
		equal(true, strings.Contains(fmt.Sprint(verdict.Messages), "FIELD_SCALAR_KIND_CHANGED"), "reason"),
	)
}

func (s *schemaSuite) config() error {
	subject := s.name("franz-settings")
	must(s.registry.CreateSchema(s.ctx, subject, sr.Schema{Schema: `"int"`}))
	widen := func() error { return errorOf(s.registry.CreateSchema(s.ctx, subject, sr.Schema{Schema: `"long"`})) }
	return first(
		s.registry.SetCompatibility(s.ctx, sr.SetCompatibility{Level: sr.CompatFullTransitive}, subject)[0].Err,
		equal(sr.CompatFullTransitive, s.registry.Compatibility(s.ctx, subject)[0].Level, "level"),
		hasCode(40901, widen()),
		s.registry.ResetCompatibility(s.ctx, subject)[0].Err,
		s.registry.SetMode(s.ctx, sr.ModeReadOnly, subject)[0].Err,
		equal(sr.ModeReadOnly, s.registry.Mode(s.ctx, subject)[0].Mode, "mode"),
		hasCode(42205, widen()),
		s.registry.ResetMode(s.ctx, subject)[0].Err,
		widen(),
	)
}

func (s *schemaSuite) importIntoContext() error {
	name := "." + s.name("franz")
	ctx, schema := sr.InContext(s.ctx, name), sr.Schema{Schema: `"double"`}
	return first(
		s.registry.SetMode(ctx, sr.ModeImport, "imported")[0].Err,
		errorOf(s.registry.CreateSchemaWithIDAndVersion(ctx, "imported", schema, 7000, 5)),
		equal(7000, must(s.registry.SchemaByVersion(ctx, "imported", 5)).ID, "id"),
		equal(true, slices.Contains(must(s.registry.Contexts(s.ctx)), name), "context listed"),
		hasCode(42211, s.registry.DeleteContext(s.ctx, name)),
	)
}

func (s *schemaSuite) deletes() error {
	subject := s.name("franz-settings")
	return first(
		hasCode(40407, s.registry.DeleteSchema(s.ctx, subject, 1, sr.HardDelete)),
		s.registry.DeleteSchema(s.ctx, subject, 1, sr.SoftDelete),
		s.registry.DeleteSchema(s.ctx, subject, 1, sr.HardDelete),
		same([]int{2}, must(s.registry.DeleteSubject(s.ctx, subject, sr.SoftDelete)), "deleted versions"),
		same([]int{2}, must(s.registry.DeleteSubject(s.ctx, subject, sr.HardDelete)), "removed versions"),
		hasCode(40401, errorOf(s.registry.Schemas(s.ctx, subject))),
	)
}

func errorOf[T any](_ T, err error) error { return err }

func hasCode(code int, err error) error {
	var response *sr.ResponseError
	if !errors.As(err, &response) || response.ErrorCode != code {
		return fmt.Errorf("expected the error code %d, found %#v", code, err)
	}
	return nil
}

func same(expected, found any, what string) error {
	if !reflect.DeepEqual(expected, found) {
		return fmt.Errorf("%s: expected %v, found %v", what, expected, found)
	}
	return nil
}

func parsed(text []byte) (value any) {
	err := json.Unmarshal(text, &value)
	return must(value, err)
}
