// franz-go's registry client, behind the protocol of serializers.py.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime/debug"

	"github.com/twmb/franz-go/pkg/sr"
)

type request struct {
	Action   string
	Endpoint endpoint
	Topic    topic
	Value    json.RawMessage
	Framing  string
	Encoded  encoded
}

type endpoint struct{ URL, CA, User, Password, Keystore string }

type topic struct {
	Name              string
	Language          sr.SchemaType
	Schema            string
	CustomerSchema    string `json:"customer_schema"`
	CustomerReference string `json:"customer_reference"`
	CustomerSubject   string `json:"customer_subject"`
}

type encoded struct {
	Value  []byte `json:"value"`
	Header []byte `json:"header"`
}

type response struct {
	Result any    `json:"result"`
	Error  string `json:"error,omitempty"`
	Status int    `json:"status,omitempty"`
}

var (
	ctx     = context.Background()
	framing sr.ConfluentHeader
)

func main() {
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var next request
		check(input.Decode(&next))
		check(json.NewEncoder(os.Stdout).Encode(answer(next)))
	}
}

// answer turns a panic into an error, whose stack shows the call that has failed.
func answer(asked request) (result response) {
	defer func() {
		if failure := recover(); failure != nil {
			result.Error = fmt.Sprintf("%v\n%s", failure, debug.Stack())
			err, _ := failure.(error)
			if refusal, ok := errors.AsType[*sr.ResponseError](err); ok {
				result.Status = refusal.StatusCode
			}
		}
	}()
	client := connect(asked.Endpoint)
	switch asked.Action {
	case "encode":
		result.Result = encode(client, asked)
	case "decode":
		result.Result = decode(client, asked.Encoded)
	case "administer":
		administer(client)
	default:
		panic("unknown action " + asked.Action)
	}
	return result
}

func connect(registry endpoint) *sr.Client {
	options := []sr.ClientOpt{sr.URLs(registry.URL)}
	if registry.User != "" {
		options = append(options, sr.BasicAuth(registry.User, registry.Password))
	}
	if registry.CA != "" {
		config := &tls.Config{RootCAs: x509.NewCertPool()}
		config.RootCAs.AppendCertsFromPEM(must(os.ReadFile(registry.CA)))
		if registry.Keystore != "" {
			config.Certificates = []tls.Certificate{must(tls.LoadX509KeyPair(registry.Keystore, registry.Keystore))}
		}
		options = append(options, sr.DialTLSConfig(config))
	}
	return must(sr.NewClient(options...))
}

func encode(client *sr.Client, asked request) encoded {
	topic := asked.Topic
	customerSchema := sr.Schema{Type: topic.Language, Schema: topic.CustomerSchema}
	customer := must(client.CreateSchema(ctx, topic.CustomerSubject, customerSchema))
	reference := sr.SchemaReference{Name: topic.CustomerReference, Subject: topic.CustomerSubject, Version: customer.Version}
	schema := sr.Schema{Type: topic.Language, Schema: topic.Schema, References: []sr.SchemaReference{reference}}
	created := must(client.CreateSchema(ctx, topic.Name+"-value", schema))
	var index []int
	if schema.Type == sr.TypeProtobuf {
		index = []int{0}
	}
	data := codecFor(client, schema, index).encode(asked.Value)
	if asked.Framing == "header" {
		return encoded{Value: data, Header: must(framing.AppendEncodeGUID(nil, created.GUID, index))}
	}
	return encoded{Value: append(must(framing.AppendEncode(nil, created.ID, index)), data...)}
}

func decode(client *sr.Client, record encoded) json.RawMessage {
	// A header has the format of a prefix.
	id, guid, data, err := framing.DecodeIDOrGUID(append(record.Header, record.Value...))
	check(err)
	var schema sr.Schema
	if guid == "" {
		schema = must(client.SchemaByID(ctx, id))
	} else {
		schema = must(client.SchemaByGUID(ctx, guid)).Schema
	}
	var index []int
	if schema.Type == sr.TypeProtobuf {
		index, data, err = framing.DecodeIndex(data, 1)
		check(err)
	}
	return codecFor(client, schema, index).decode(data)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
