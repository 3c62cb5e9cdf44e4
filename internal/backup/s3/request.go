package s3

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/smithy-go/encoding/httpbinding"

	"limitd/internal/base/osutil"
)

const (
	// stallTimeout is how long a request may go without moving a byte.
	stallTimeout = 10 * time.Second

	attempts   = 3
	retryPause = 200 * time.Millisecond
)

var errStalled = errors.New("no progress for " + stallTimeout.String())

// call is a request that can be sent several times.
type call struct {
	method   string
	key      string
	query    url.Values
	content  Content // zero: none
	ifAbsent bool
}

// refusal is an error that the server has sent.
type refusal struct {
	status        int
	Code, Message string
}

func (r *refusal) Error() string {
	return fmt.Sprintf("HTTP %d %.200q", r.status, strings.TrimSpace(r.Code+" "+r.Message))
}

// isTemporary reports whether a request is worth repeating at once. A 409 means that two conditional writes have met.
func isTemporary(err error) bool {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.status >= http.StatusInternalServerError || r.status == http.StatusConflict
	}
	_, inTransit := err.(*url.Error)
	return inTransit
}

// do returns the body of a successful reply.
func (p *Prefix) do(ctx context.Context, c call) (io.ReadCloser, error) {
	for attempt := 1; ; attempt++ {
		body, err := p.attempt(ctx, c)
		if !isTemporary(err) || attempt == attempts {
			return body, osutil.Cause(err) // without the port of this attempt
		}
		osutil.Sleep(ctx, time.Duration(attempt)*retryPause)
	}
}

func (p *Prefix) attempt(ctx context.Context, c call) (io.ReadCloser, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stall := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	reply, err := p.send(ctx, c, stall)
	if err != nil {
		defer cancel(nil)
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	body := watched{reply.Body, stall, func() {
		reply.Body.Close()
		cancel(nil)
	}}
	if reply.StatusCode/100 == 2 {
		return body, nil
	}
	defer body.Close()
	r := &refusal{status: reply.StatusCode}
	xml.NewDecoder(io.LimitReader(body, maxPage)).Decode(r) // the status is enough if this fails
	if region := reply.Header.Get("X-Amz-Bucket-Region"); region != "" && region != p.account.Region {
		r.Message = "set AWS_REGION=" + region
	}
	return nil, r
}

func (p *Prefix) send(ctx context.Context, c call, stall *time.Timer) (*http.Response, error) {
	account, err := p.loadAccount(ctx)
	if err != nil {
		return nil, err
	}
	keys, err := account.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, fmt.Errorf("no credentials: give this process a role, or AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: %v", err)
	}
	q, err := http.NewRequestWithContext(ctx, c.method, account.root.String()+httpbinding.EscapePath(c.key, false), nil)
	if err != nil {
		return nil, err
	}
	q.URL.RawQuery = c.query.Encode()
	sum := sha256.Sum256(nil)
	if c.content.SectionReader != nil {
		sum = c.content.SHA256
		q.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(c.content.MD5[:]))
		q.ContentLength = c.content.Size()
		q.Body = watched{io.NewSectionReader(c.content, 0, q.ContentLength), stall, func() {}}
	}
	if c.ifAbsent {
		q.Header.Set("If-None-Match", "*")
	}
	hash := hex.EncodeToString(sum[:])
	q.Header.Set("X-Amz-Content-Sha256", hash)
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	if err := signer.SignHTTP(ctx, keys, q, hash, "s3", account.Region, time.Now()); err != nil {
		return nil, err
	}
	return account.HTTPClient.Do(q)
}

// watched is a body whose reads postpone the timer that ends its request.
type watched struct {
	body  io.Reader
	stall *time.Timer
	close func()
}

func (w watched) Read(b []byte) (int, error) {
	w.stall.Reset(stallTimeout)
	return w.body.Read(b)
}

func (w watched) Close() error {
	w.close()
	return nil
}
