package s3

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
)

// The tests against a real server are in e2e/storage. These are for replies that it does not give.

func serve(t *testing.T, handler http.HandlerFunc) *Prefix {
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	for name, value := range map[string]string{
		"ENDPOINT_URL_S3": server.URL, "ACCESS_KEY_ID": "key", "SECRET_ACCESS_KEY": "secret", "SESSION_TOKEN": "token", "REGION": "eu-west-1",
		"EC2_METADATA_DISABLED": "true", "CONFIG_FILE": os.DevNull, "SHARED_CREDENTIALS_FILE": os.DevNull, "PROFILE": "",
	} {
		t.Setenv("AWS_"+name, value)
	}
	return &Prefix{bucket: "bucket", dir: "dir/"}
}

func TestListReadsAllPages(t *testing.T) {
	p := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Security-Token") != "token" {
			t.Error("a role's token is missing")
		}
		page := map[string]string{
			"":     "<IsTruncated>true</IsTruncated><NextContinuationToken>a+/=</NextContinuationToken><Contents><Key>dir/</Key></Contents>",
			"a+/=": "<Contents><Key>dir/b</Key><Size>7</Size></Contents>",
		}
		fmt.Fprintf(w, "<ListBucketResult>%s</ListBucketResult>", page[r.FormValue("continuation-token")])
	})
	if got, err := p.List(t.Context()); err != nil || !slices.Equal(got, []Object{{Name: "b", Size: 7}}) {
		t.Errorf("got %v, %v", got, err)
	}
}

func TestBadReplyIsNoEmptyBucket(t *testing.T) {
	for _, c := range []struct {
		status             int
		body, region, want string
	}{
		{200, "", "", "invalid reply"},
		{200, "<html></html>", "", "invalid reply"},
		{200, "<ListBucketResult>", "", "invalid reply"},
		{404, "<Error><Code>NoSuchBucket</Code></Error>", "", "NoSuchBucket"},
		{301, "", "us-west-2", "set AWS_REGION=us-west-2"},
	} {
		p := serve(t, func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("X-Amz-Bucket-Region", c.region)
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		if _, err := p.List(t.Context()); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

// A bucket with Object Lock refuses an upload without this header.
func TestUploadHasItsMD5(t *testing.T) {
	p := serve(t, func(_ http.ResponseWriter, r *http.Request) {
		if got := r.Header.Get("Content-MD5"); got != "kAFQmDzST7DWlj99KOF/cg==" {
			t.Errorf("Content-MD5 is %q", got)
		}
	})
	if err := p.Put(t.Context(), "a", Text("abc")); err != nil {
		t.Error(err)
	}
}

func TestBucketURL(t *testing.T) {
	for _, c := range [][4]string{
		{"", "eu-west-1", "b", "https://b.s3.eu-west-1.amazonaws.com/"},
		{"", "eu-west-1", "b.c", "https://s3.eu-west-1.amazonaws.com/b.c/"},
		{"", "cn-north-1", "b", "https://b.s3.cn-north-1.amazonaws.com.cn/"},
		{"http://s3.test:9000/", "auto", "b", "http://s3.test:9000/b/"},
	} {
		if got := bucketURL(c[0], c[1], c[2]); got != c[3] {
			t.Errorf("%q: got %s", c, got)
		}
	}
}
