// Package s3 lists, reads, writes and deletes the objects under one prefix of an S3 bucket.
//
// AWS's SDK finds the credentials, region and endpoint, and signs the requests. Its S3 client is not
// used, because the SDK would then add 16% to the binary instead of 8%.
package s3

import (
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync"
	"time"
)

const (
	// MaxObject is the most that S3 takes in one request.
	MaxObject = 5 << 30

	maxListed = 100_000
	maxPage   = 8 << 20
)

// Prefix is a directory of a bucket. It looks for credentials only at its first request.
type Prefix struct {
	bucket string
	dir    string // is empty, or ends in a slash

	mu      sync.Mutex
	account *account
}

// IsURL reports whether text is meant for [Parse], and is not the name of a file.
func IsURL(text string) bool { return strings.HasPrefix(strings.ToLower(text), "s3:") }

var urlSyntax = regexp.MustCompile(`^s3://([a-z0-9][a-z0-9.-]{1,61}[a-z0-9])/((?:[\w-][\w.-]*/)*)$`)

// Parse reads s3://BUCKET/PREFIX.
func Parse(text string) (*Prefix, error) {
	m := urlSyntax.FindStringSubmatch(strings.TrimSuffix(text, "/") + "/")
	if m == nil || len(m[2]) > 512 {
		// The text is not quoted, because it may hold a key.
		return nil, errors.New("write s3://BUCKET/PREFIX, with a prefix of up to 511 letters, digits and the characters / . _ -")
	}
	return &Prefix{bucket: m[1], dir: m[2]}, nil
}

// String returns the URL, which ends in a slash.
func (p *Prefix) String() string { return "s3://" + p.bucket + "/" + p.dir }

// Object is an entry of a listing.
type Object struct {
	Name     string    `xml:"Key"` // without the prefix
	Size     int64     `xml:"Size"`
	Uploaded time.Time `xml:"LastModified"`
}

// List returns the objects of the prefix, without those of deeper prefixes.
func (p *Prefix) List(ctx context.Context) (all []Object, _ error) {
	query := url.Values{"list-type": {"2"}, "prefix": {p.dir}, "delimiter": {"/"}}
	for range maxListed / 1000 {
		body, err := p.do(ctx, call{method: http.MethodGet, query: query})
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", p, err)
		}
		var page struct {
			XMLName               xml.Name `xml:"ListBucketResult"` // another server's page must not pass for an empty bucket
			Contents              []Object
			IsTruncated           bool
			NextContinuationToken string
		}
		err = xml.NewDecoder(io.LimitReader(body, maxPage)).Decode(&page)
		body.Close()
		if err != nil {
			return nil, fmt.Errorf("list %s: invalid reply: %w", p, err)
		}
		for _, o := range page.Contents {
			o.Name = strings.TrimPrefix(o.Name, p.dir)
			if o.Name != "" { // AWS's console makes such an object for a folder
				all = append(all, o)
			}
		}
		if !page.IsTruncated {
			return all, nil
		}
		query.Set("continuation-token", page.NextContinuationToken)
	}
	return nil, fmt.Errorf("list %s: it has more than %d objects; give limitd a prefix of its own", p, maxListed)
}

// Get opens an object.
func (p *Prefix) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	body, err := p.do(ctx, call{method: http.MethodGet, key: p.dir + name})
	return body, p.failed("read", name, err)
}

// Content is the data of an upload.
type Content struct {
	*io.SectionReader
	SHA256 [sha256.Size]byte
	MD5    [md5.Size]byte // a bucket with Object Lock requires it
}

// Text returns the content of a small object.
func Text(text string) Content {
	return Content{io.NewSectionReader(strings.NewReader(text), 0, int64(len(text))), sha256.Sum256([]byte(text)), md5.Sum([]byte(text))}
}

// Put writes an object.
func (p *Prefix) Put(ctx context.Context, name string, content Content) error {
	if content.Size() > MaxObject {
		return p.failed("write", name, fmt.Errorf("it has %d bytes, and the limit is 5 GiB", content.Size()))
	}
	return p.failed("write", name, p.change(ctx, call{method: http.MethodPut, key: p.dir + name, content: content}))
}

// Create writes an object unless it exists, which is no error.
func (p *Prefix) Create(ctx context.Context, name string, content Content) error {
	err := p.change(ctx, call{method: http.MethodPut, key: p.dir + name, content: content, ifAbsent: true})
	if r, ok := errors.AsType[*refusal](err); ok && r.status == http.StatusPreconditionFailed {
		return nil
	}
	return p.failed("write", name, err)
}

// Delete removes an object, if it exists.
func (p *Prefix) Delete(ctx context.Context, name string) error {
	return p.failed("delete", name, p.change(ctx, call{method: http.MethodDelete, key: p.dir + name}))
}

func (p *Prefix) change(ctx context.Context, c call) error {
	body, err := p.do(ctx, c)
	if err == nil {
		body.Close()
	}
	return err
}

func (p *Prefix) failed(verb, name string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s %s%s: %w", verb, p, name, err)
}
