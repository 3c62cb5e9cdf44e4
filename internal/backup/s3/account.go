package s3

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"os"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/smithy-go/logging"
)

// account is what AWS's variables, files and roles say about the way to a bucket.
type account struct {
	aws.Config
	root *url.URL // of the bucket
}

// loadAccount keeps only a success, because a machine's role may not be available at its start.
func (p *Prefix) loadAccount(ctx context.Context) (*account, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.account != nil {
		return p.account, nil
	}
	options := []func(*config.LoadOptions) error{config.WithHTTPClient(awshttp.NewBuildableClient()), config.WithLogger(logging.Nop{})}
	cfg, err := config.LoadDefaultConfig(ctx, options...)
	if err != nil {
		return nil, err
	}
	endpoint := cmp.Or(os.Getenv("AWS_ENDPOINT_URL_S3"), aws.ToString(cfg.BaseEndpoint))
	switch {
	case cfg.Region != "":
	case endpoint != "":
		cfg.Region = "us-east-1" // which servers without regions expect
	default:
		cfg, err = config.LoadDefaultConfig(ctx, append(options, config.WithEC2IMDSRegion())...)
		if err != nil || cfg.Region == "" {
			return nil, errors.New("the bucket's region is unknown: set AWS_REGION")
		}
	}
	root, err := url.Parse(bucketURL(endpoint, cfg.Region, p.bucket))
	if err != nil || root.Host == "" {
		return nil, errors.New("the endpoint is invalid: check AWS_REGION, and write AWS_ENDPOINT_URL as https://HOST:PORT")
	}
	p.account = &account{cfg, root}
	return p.account, nil
}

func bucketURL(endpoint, region, bucket string) string {
	host := "s3." + region + ".amazonaws.com"
	if strings.HasPrefix(region, "cn-") {
		host += ".cn"
	}
	if endpoint == "" && !strings.Contains(bucket, ".") { // AWS's certificate covers no name with further dots
		return "https://" + bucket + "." + host + "/"
	}
	return strings.TrimSuffix(cmp.Or(endpoint, "https://"+host), "/") + "/" + bucket + "/"
}
