package main

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
)

const (
	subject     = "shop/events €"
	latest      = -1
	allVersions = -2
)

// administer calls each method of the client. Each part continues with the state of the one before.
func administer(client *sr.Client) {
	checkVersions(client)
	checkCompatibility(client)
	checkDeletions(client)
	checkImports(client)
	checkContexts(client)
	checkContracts(client)
}

func checkVersions(client *sr.Client) {
	equal(must(client.SupportedTypes(ctx)), []sr.SchemaType{sr.TypeAvro, sr.TypeProtobuf, sr.TypeJSON})
	first := must(client.CreateSchema(ctx, subject, eventWith("int")))
	second := must(client.CreateSchema(with(sr.Normalize), subject, eventWith("long")))
	both := []sr.SubjectSchema{first, second}
	equal([]int{first.ID, first.Version, second.ID, second.Version}, []int{1, 1, 2, 2})
	equal(must(client.Subjects(ctx)), []string{subject})
	equal(must(client.Subjects(with(sr.SubjectPrefix("other")))), []string{})
	equal(must(client.SubjectVersions(ctx, subject)), []int{1, 2})
	equal(must(client.SchemaByID(with(sr.FetchMaxID, sr.Subject(subject)), 1)), first.Schema)
	equal(must(client.SchemaByGUID(ctx, second.GUID)).Schema, second.Schema)
	equal(must(client.SchemaByVersion(ctx, subject, latest)), second)
	equal(must(client.SchemaTextByID(ctx, 1)), eventWith("int").Schema)
	equal(must(client.SchemaTextByVersion(ctx, subject, 2)), eventWith("long").Schema)
	equal(must(client.SubjectsByID(ctx, 1)), []string{subject})
	equal(must(client.SchemaVersionsByID(ctx, 2)), []sr.SubjectVersion{{Subject: subject, Version: 2}})
	equal(must(client.SchemaUsagesByID(ctx, 1)), both[:1])
	equal(must(client.LookupSchema(ctx, subject, eventWith("int"))), first)
	equal(must(client.Schemas(ctx, subject)), both)
	equal(must(client.AllSchemas(ctx)), both)
	equal(must(client.AllSchemas(with(sr.LatestOnly))), both[1:])
	equal(must(client.AllSchemas(with(sr.Offset(1), sr.Limit(1)))), both[1:])
	equal(refusal(client.SchemaByID(ctx, 3)), 40403)
	equal(refusal(client.SchemaByVersion(ctx, subject, 3)), 40402)
	equal(refusal(client.LookupSchema(ctx, "unknown", eventWith("int"))), 40401)
	equal(refusal(client.CreateSchema(ctx, subject, eventWith("nothing"))), 42201)
}

func checkCompatibility(client *sr.Client) {
	equal(must(client.CheckCompatibility(ctx, subject, 1, eventWith("int"))).Is, true)
	equal(must(client.CheckCompatibility(ctx, subject, latest, eventWith("int"))).Is, false)
	reasons := must(client.CheckCompatibility(with(sr.Verbose), subject, allVersions, eventWith("string"))).Messages
	equal(strings.Contains(reasons[0], "Event/id"), true)
	equal(refusal(client.CreateSchema(ctx, subject, eventWith("string"))), 40901)

	equal(code(client.Compatibility(ctx, subject)[0].Err), 40408)
	equal(client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatFull})[0].Err, nil)
	equal(client.Compatibility(with(sr.DefaultToGlobal), subject)[0].Level, sr.CompatFull)
	for level := sr.CompatNone; level <= sr.CompatFullTransitive; level++ {
		check(client.SetCompatibility(ctx, sr.SetCompatibility{Level: level}, subject)[0].Err)
		equal(client.Compatibility(ctx, subject)[0].Level, level)
	}
	equal(client.ResetCompatibility(ctx, subject)[0].Level, sr.CompatFullTransitive)
	equal(client.ResetCompatibility(ctx)[0].Level, sr.CompatFull)
	equal(client.Compatibility(ctx)[0].Level, sr.CompatBackward)
}

func checkDeletions(client *sr.Client) {
	references := []sr.SchemaReference{{Name: "Event", Subject: subject, Version: latest}}
	referrer := must(client.CreateSchema(ctx, "referrer", sr.Schema{Schema: `["null","Event"]`, References: references}))
	equal(referrer.References[0].Version, 2)
	equal(must(client.SchemaReferences(ctx, subject, 2)), []sr.SubjectSchema{referrer})
	equal(code(client.DeleteSchema(ctx, subject, 2, sr.SoftDelete)), 42206)
	equal(must(client.DeleteSubject(ctx, "referrer", sr.SoftDelete)), []int{1})
	equal(refusal(client.DeleteSubject(ctx, "referrer", sr.SoftDelete)), 40404)
	equal(must(client.Subjects(with(sr.DeletedOnly))), []string{"referrer"})
	equal(must(client.SubjectsByID(with(sr.ShowDeleted), referrer.ID)), []string{"referrer"})
	equal(must(client.DeleteSubject(ctx, "referrer", sr.HardDelete)), []int{1})

	check(client.DeleteSchema(ctx, subject, latest, sr.SoftDelete))
	equal(code(client.DeleteSchema(ctx, subject, 2, sr.SoftDelete)), 40406)
	equal(must(client.SubjectVersions(with(sr.DeletedOnly), subject)), []int{2})
	equal(len(must(client.AllSchemas(with(sr.ShowDeleted)))), 2)
	check(client.DeleteSchema(ctx, subject, 2, sr.HardDelete))
	equal(refusal(client.SchemaByID(ctx, 2)), 40403)
}

func checkImports(client *sr.Client) {
	equal(client.Mode(ctx)[0].Mode, sr.ModeReadWrite)
	equal(client.Mode(with(sr.DefaultToGlobal), subject)[0].Mode, sr.ModeReadWrite)
	equal(refusal(client.RegisterSchema(ctx, subject, eventWith("float"), 100, 7)), 42205)
	equal(code(client.SetMode(ctx, sr.ModeImport, subject)[0].Err), 42205)
	importing := []sr.ModeResult{{Subject: subject, Mode: sr.ModeImport}}
	equal(client.SetMode(with(sr.Force), sr.ModeImport, subject), importing)
	equal(client.Mode(ctx, subject), importing)
	imported := must(client.CreateSchemaWithIDAndVersion(ctx, subject, eventWith("float"), 100, 7))
	equal([]int{imported.ID, imported.Version}, []int{100, 7})
	equal(refusal(client.RegisterSchema(ctx, subject, eventWith("double"), 100, 8)), 42205)
	equal(client.ResetMode(ctx, subject), importing)
	next := must(client.CreateSchema(ctx, subject, eventWith("double")))
	equal([]int{next.ID, next.Version}, []int{101, 8})
}

func checkContexts(client *sr.Client) {
	staging := sr.InContext(ctx, ".staging")
	created := must(client.CreateSchema(staging, "events", eventWith("double")))
	equal(must(client.SchemaByID(staging, 1)), created.Schema)
	equal(must(client.Subjects(staging)), []string{":.staging:events"})
	equal(must(client.Contexts(ctx)), []string{".", ".staging"})
	equal(must(client.Contexts(with(sr.ContextPrefix(".st")))), []string{".staging"})
	ids := []sr.ContextID{{Context: ".", ID: 101}, {Context: ".staging", ID: 1}}
	equal(must(client.SchemaIDsByGUID(ctx, created.GUID)), ids)
	check(client.SetCompatibility(staging, sr.SetCompatibility{Level: sr.CompatNone})[0].Err)
	equal(client.Compatibility(staging)[0].Level, sr.CompatNone)
	equal(client.Compatibility(ctx)[0].Level, sr.CompatBackward)
	equal(code(client.DeleteContext(ctx, ".staging")), 42211)
	must(client.DeleteSubject(staging, "events", sr.SoftDelete))
	must(client.DeleteSubject(ctx, ":.staging:events", sr.HardDelete))
	check(client.DeleteContext(ctx, ".staging"))
	equal(must(client.Contexts(ctx)), []string{"."})
}

func checkContracts(client *sr.Client) {
	schema := eventWith("int")
	schema.SchemaMetadata = &sr.SchemaMetadata{Tags: map[string][]string{"Event.id": {"PII"}}}
	schema.SchemaRuleSet = &sr.SchemaRuleSet{DomainRules: []sr.SchemaRule{{
		Name: "positive", Kind: sr.SchemaRuleKindCondition, Mode: sr.SchemaRuleModeWrite, Type: "CEL", Expr: "message.id > 0",
	}}}
	created := must(client.CreateSchema(ctx, "contract", schema))
	equal(created.ID, 102)
	equal(created.SchemaMetadata.Tags, schema.SchemaMetadata.Tags)
	equal(created.SchemaRuleSet, schema.SchemaRuleSet)
}

// eventWith returns a canonical Avro schema with one field of this type.
func eventWith(kind string) sr.Schema {
	return sr.Schema{Schema: `{"type":"record","name":"Event","fields":[{"name":"id","type":"` + kind + `"}]}`}
}

func with(parameters ...sr.Param) context.Context { return sr.WithParams(ctx, parameters...) }

func equal[T any](actual, expected T) {
	if !reflect.DeepEqual(actual, expected) {
		panic(fmt.Sprintf("got %+v instead of %+v", actual, expected))
	}
}

// refusal returns the error code of a call that has to fail.
func refusal[T any](_ T, err error) int { return code(err) }

func code(err error) int {
	refused, ok := errors.AsType[*sr.ResponseError](err)
	if !ok {
		panic(fmt.Sprintf("not refused: %v", err))
	}
	return refused.ErrorCode
}
