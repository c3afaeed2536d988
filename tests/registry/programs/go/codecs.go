package main

import (
	"bytes"
	"encoding/json"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/hamba/avro/v2"
	"github.com/santhosh-tekuri/jsonschema/v6"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A codec converts between JSON and the bytes of a record. franz-go leaves that to other libraries.
type codec struct{ encode, decode func([]byte) []byte }

func codecFor(client *sr.Client, schema sr.Schema, index []int) codec {
	references := map[string]string{}
	for _, reference := range schema.References {
		references[reference.Name] = must(client.SchemaByVersion(ctx, reference.Subject, reference.Version)).Schema.Schema
	}
	switch schema.Type {
	case sr.TypeProtobuf:
		return protobufCodec(schema.Schema, references, index[0])
	case sr.TypeJSON:
		return jsonCodec(schema.Schema, references)
	default:
		return avroCodec(schema.Schema, references)
	}
}

type order struct {
	ID       int `json:"id"`
	Customer struct {
		Name string `json:"name"`
	} `json:"customer"`
	State  string             `json:"state"`
	Tags   []string           `json:"tags"`
	Prices map[string]float64 `json:"prices"`
	Note   *string            `json:"note"`
}

func avroCodec(text string, references map[string]string) codec {
	names := &avro.SchemaCache{}
	for _, referenced := range references {
		must(avro.ParseWithCache(referenced, "", names))
	}
	schema := must(avro.ParseWithCache(text, "", names))
	api := avro.Config{TagKey: "json"}.Freeze()
	var value order
	return codec{
		encode: func(data []byte) []byte {
			check(json.Unmarshal(data, &value))
			return must(api.Marshal(schema, value))
		},
		decode: func(data []byte) []byte {
			check(api.Unmarshal(schema, data, &value))
			return must(json.Marshal(value))
		},
	}
}

func protobufCodec(text string, files map[string]string, index int) codec {
	files["order.proto"] = text
	resolver := &protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(files)}
	compiler := protocompile.Compiler{Resolver: resolver}
	message := dynamicpb.NewMessage(must(compiler.Compile(ctx, "order.proto"))[0].Messages().Get(index))
	return codec{
		encode: func(data []byte) []byte {
			check(protojson.Unmarshal(data, message))
			return must(proto.Marshal(message))
		},
		decode: func(data []byte) []byte {
			check(proto.Unmarshal(data, message))
			return must(protojson.Marshal(message))
		},
	}
}

func jsonCodec(text string, resources map[string]string) codec {
	resources["urn:shop:order"] = text
	compiler := jsonschema.NewCompiler()
	for name, resource := range resources {
		check(compiler.AddResource(name, must(jsonschema.UnmarshalJSON(strings.NewReader(resource)))))
	}
	schema := must(compiler.Compile("urn:shop:order"))
	validate := func(data []byte) []byte {
		check(schema.Validate(must(jsonschema.UnmarshalJSON(bytes.NewReader(data)))))
		return data
	}
	return codec{encode: validate, decode: validate}
}
