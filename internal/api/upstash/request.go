package upstash

import (
	"bytes"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/go-json-experiment/json"
	"github.com/go-json-experiment/json/jsontext"
)

// request is a parsed HTTP request.
type request struct {
	commands [][][]byte
	batch    bool // the answer is an array
	atomic   bool
	base64   bool
	raw      bool // the answer is RESP2
}

func parse(r *http.Request, body []byte) (req request, err error) {
	path := strings.TrimPrefix(r.URL.EscapedPath()[len(prefix):], "/")
	route := strings.TrimSuffix(path, "/")
	req.atomic = route == "multi-exec"
	req.batch = req.atomic || route == "pipeline"
	if err := req.readFormat(r.Header); err != nil {
		return req, err
	}
	switch {
	case path != "" && !req.batch:
		args, err := pathCommand(path, body, r.URL.RawQuery)
		req.commands = [][][]byte{args}
		return req, err
	case r.URL.RawQuery != "":
		return req, errors.New("query parameters need a command in the path")
	case req.batch:
		var list [][]argument
		err = decode(body, &list, `[["INCR", "a"], ["GET", "b"]]`)
		if err == nil && len(list) == 0 {
			err = errors.New("the request has no commands")
		}
		for _, command := range list {
			req.commands = append(req.commands, bytesOf(command))
		}
	default:
		var command []argument
		err = decode(body, &command, `["INCR", "a"]`)
		req.commands = [][][]byte{bytesOf(command)}
	}
	return req, err
}

func (req *request) readFormat(h http.Header) error {
	encoding, format := strings.ToLower(h.Get("Upstash-Encoding")), strings.ToLower(h.Get("Upstash-Response-Format"))
	req.base64, req.raw = encoding == "base64", format == "resp2"
	switch {
	case encoding != "" && !req.base64:
		return fmt.Errorf("the header Upstash-Encoding must be base64, not %.32q", encoding)
	case format != "" && format != "json" && !req.raw:
		return fmt.Errorf("the header Upstash-Response-Format must be json or resp2, not %.32q", format)
	case req.raw && (req.base64 || req.atomic):
		return errors.New("the format resp2 cannot be combined with base64 or /multi-exec")
	}
	return nil
}

// pathCommand joins the segments of the path, the body, and the names and values of the query.
func pathCommand(path string, body []byte, query string) (args [][]byte, _ error) {
	for segment := range strings.SplitSeq(path, "/") {
		arg, err := url.PathUnescape(segment)
		if err != nil {
			return nil, err
		}
		args = append(args, []byte(arg))
	}
	if len(body) > 0 {
		args = append(args, body)
	}
	for pair := range strings.FieldsFuncSeq(query, func(c rune) bool { return c == '&' }) {
		for i, part := range strings.SplitN(pair, "=", 2) {
			arg, err := url.QueryUnescape(part)
			if err != nil {
				return nil, err
			}
			if i == 0 && arg == "_token" {
				return nil, errors.New("_token is not supported; send the token only in the Authorization header")
			}
			args = append(args, []byte(arg))
		}
	}
	return args, nil
}

// decode reads a JSON body. An escaped lone surrogate becomes U+FFFD, as in Node's Redis clients:
// an error would let one caller's identifier fail the whole pipeline that it travels in.
func decode(body []byte, v any, example string) error {
	if !utf8.Valid(body) {
		return errors.New("the body is not UTF-8")
	}
	err := json.Unmarshal(bytes.TrimPrefix(body, []byte("\uFEFF")), v, jsontext.AllowInvalidUTF8(true))
	if e, ok := errors.AsType[*jsontext.SyntacticError](err); ok {
		return fmt.Errorf("invalid JSON at byte %d: %w; the body must look like %s", e.ByteOffset, e.Err, example)
	}
	if err != nil {
		return fmt.Errorf("the body must look like %s, with strings, numbers or booleans as arguments", example)
	}
	return nil
}

// argument is a JSON string, number or boolean. Numbers keep their spelling.
type argument []byte

func (a *argument) UnmarshalJSONFrom(d *jsontext.Decoder) error {
	token, err := d.ReadToken()
	if err != nil {
		return err
	}
	if kind := token.Kind(); kind == '{' || kind == '[' || kind == 'n' {
		return errors.New("not an argument")
	}
	*a = argument(token.String())
	return nil
}

func bytesOf(command []argument) [][]byte {
	args := make([][]byte, len(command))
	for i, arg := range command {
		args[i] = arg
	}
	return args
}
