package upstash

import (
	"encoding/base64"
	"net/http"

	"github.com/go-json-experiment/json/jsontext"
	"github.com/tidwall/redcon"
)

// Fail answers with an error, whose text begins with a Redis error prefix.
func Fail(w http.ResponseWriter, status int, text string) {
	write(w, status, "application/json", append(appendError(nil, []byte(text)), '\n'))
}

func write(w http.ResponseWriter, status int, contentType string, body []byte) {
	w.Header().Set("Content-Type", contentType)
	w.WriteHeader(status)
	w.Write(body)
}

// answer writes RESP2 replies in the format that the request asked for.
func (req *request) answer(w http.ResponseWriter, replies []byte) {
	status := http.StatusOK
	if !req.batch && replies[0] == redcon.Error {
		status = http.StatusBadRequest
	}
	if req.raw {
		write(w, status, "application/octet-stream", replies)
		return
	}
	var body []byte
	if req.batch {
		body = appendArray(nil, replies, len(req.commands), req.appendReply)
	} else {
		_, reply := redcon.ReadNextRESP(replies)
		body = req.appendReply(nil, reply)
	}
	write(w, status, "application/json", append(body, '\n'))
}

func (req *request) appendReply(dst []byte, reply redcon.RESP) []byte {
	switch {
	case reply.Type == redcon.Error:
		return appendError(dst, reply.Data)
	case reply.Type == redcon.String && string(reply.Data) == "OK": // clients expect it unencoded, but not inside an array
		return append(dst, `{"result":"OK"}`...)
	}
	return append(req.appendValue(append(dst, `{"result":`...), reply), '}')
}

func (req *request) appendValue(dst []byte, v redcon.RESP) []byte {
	switch {
	case string(v.Raw) == "$-1\r\n", string(v.Raw) == "*-1\r\n":
		return append(dst, "null"...)
	case v.Type == redcon.Integer:
		return append(dst, v.Data...)
	case v.Type == redcon.Array:
		return appendArray(dst, v.Data, v.Count, req.appendValue)
	case req.base64:
		return append(base64.StdEncoding.AppendEncode(append(dst, '"'), v.Data), '"')
	}
	return appendString(dst, v.Data)
}

// appendArray renders n RESP values as a JSON array.
func appendArray(dst, values []byte, n int, each func([]byte, redcon.RESP) []byte) []byte {
	dst = append(dst, '[')
	for i := range n {
		if i > 0 {
			dst = append(dst, ',')
		}
		size, v := redcon.ReadNextRESP(values)
		dst, values = each(dst, v), values[size:]
	}
	return append(dst, ']')
}

func appendError(dst, text []byte) []byte {
	return append(appendString(append(dst, `{"error":`...), text), '}')
}

// appendString replaces invalid UTF-8 with U+FFFD.
func appendString(dst, text []byte) []byte {
	dst, _ = jsontext.AppendQuote(dst, text)
	return dst
}
