// Package lambda makes the process an external extension of AWS Lambda.
//
// Lambda starts a function's runtime once all extensions have registered, so a proxy that listens
// before it registers is there for the function's first call. The extension subscribes only to the
// shutdown, so no invocation waits for it. The proxy itself notices when it has been frozen.
//
// The proxy cannot know what happened while it was frozen, which matters in an outage:
//
//   - After each freeze of a second or more, a call waits for one sweep before it fails.
//   - Only running time counts towards a move to another cluster. So after a recovery or restore,
//     the first call of each environment can fail. To use an unrelated cluster, change LIMITD_ADDR.
package lambda

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"strings"
)

// name must be that of the layer's file in /opt/extensions.
const name = "limitd-proxy"

const idHeader = "Lambda-Extension-Identifier"

// Run registers the extension, and returns nil when Lambda shuts the environment down.
func Run(ctx context.Context) error {
	addr := os.Getenv("AWS_LAMBDA_RUNTIME_API")
	if addr == "" {
		return errors.New("AWS_LAMBDA_RUNTIME_API is not set: use this flag only in a Lambda function")
	}
	if os.Getenv("AWS_LAMBDA_INITIALIZATION_TYPE") == "snap-start" { // the copies would share their batch slots
		return errors.New("copies of one proxy would be taken for each other, and miscount: turn SnapStart off")
	}
	api := "http://" + addr + "/2020-01-01/extension/"
	id, err := call(ctx, http.MethodPost, api+"register", http.Header{"Lambda-Extension-Name": {name}}, `{"events":["SHUTDOWN"]}`)
	if err != nil {
		return err
	}
	_, err = call(ctx, http.MethodGet, api+"event/next", http.Header{idHeader: {id}}, "")
	return err
}

// client ignores the function's HTTP_PROXY. It has no timeout, because the shutdown may be hours away.
var client = http.Client{Transport: &http.Transport{}}

// call makes one request, and returns the extension's ID if the response has it.
func call(ctx context.Context, method, url string, header http.Header, body string) (string, error) {
	request, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	request.Header = header
	response, err := client.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, 4<<10))
	if response.StatusCode != http.StatusOK {
		return "", fmt.Errorf("%s: %s: %q", url, response.Status, text)
	}
	return response.Header.Get(idHeader), err
}
