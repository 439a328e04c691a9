package recording

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/credentials"
)

// BucketConfig configures access to an S3 bucket. Region is optional.
type BucketConfig struct {
	URL       string // bucket URL with an optional key prefix, such as https://s3.example.org/bucket
	Region    string
	AccessKey string
	SecretKey string
	Transport http.RoundTripper // if nil, minio's default transport is used
}

// Bucket stores files in an S3-compatible bucket as PREFIX/ID/FORMAT/NAME. All nodes share the bucket.
type Bucket struct {
	c              *minio.Client
	bucket, prefix string
}

// OpenBucket returns a client for the bucket. It does not connect to the service.
func OpenBucket(cfg BucketConfig) (*Bucket, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.RawQuery != "" || u.User != nil {
		return nil, fmt.Errorf("%q must be the URL of a bucket, such as https://s3.example.org/recordings", cfg.URL)
	}
	bucket, prefix, _ := strings.Cut(strings.Trim(u.Path, "/"), "/")
	if bucket == "" {
		return nil, fmt.Errorf("%q has no bucket name; add it after the host, as in https://s3.example.org/recordings", cfg.URL)
	}
	if cfg.AccessKey == "" || cfg.SecretKey == "" {
		return nil, errors.New("a bucket needs an access key and a secret key")
	}
	c, err := minio.New(u.Host, &minio.Options{
		Creds: credentials.NewStaticV4(cfg.AccessKey, cfg.SecretKey, ""), Secure: u.Scheme == "https", Region: region(u.Host, cfg.Region),
		Transport: cfg.Transport, BucketLookup: minio.BucketLookupPath, MaxRetries: 3,
	})
	if err != nil {
		return nil, err
	}
	return &Bucket{c: c, bucket: bucket, prefix: prefix}, nil
}

// region returns the region for request signatures. For AWS, an empty result lets the library look it up. Other
// services default to us-east-1, because not all of them support the lookup.
func region(host, set string) string {
	if set == "" && !strings.HasSuffix(host, ".amazonaws.com") {
		return "us-east-1"
	}
	return set
}

// Shared implements [Files].
func (*Bucket) Shared() bool { return true }

func (b *Bucket) key(parts ...string) string {
	return path.Join(append([]string{b.prefix}, parts...)...)
}

type bucketFile struct {
	*minio.Object
	info minio.ObjectInfo
}

func (f bucketFile) Size() int64        { return f.info.Size }
func (f bucketFile) Changed() time.Time { return f.info.LastModified }

// Open implements [Files].
func (b *Bucket) Open(ctx context.Context, id, format, name string) (File, error) {
	o, err := b.c.GetObject(ctx, b.bucket, b.key(id, format, name), minio.GetObjectOptions{})
	if err != nil {
		return nil, err
	}
	info, err := o.Stat()
	if err != nil {
		if code := minio.ToErrorResponse(err).Code; code == minio.NoSuchKey {
			err = fmt.Errorf("%s: %w", name, fs.ErrNotExist)
		}
		return nil, errors.Join(err, o.Close())
	}
	return bucketFile{o, info}, nil
}

// Remove implements [Files].
func (b *Bucket) Remove(ctx context.Context, id string) error {
	return b.removeUnder(ctx, b.key(id), func(minio.ObjectInfo) bool { return true })
}

// removeUnder removes the objects below the key prefix dir for which match returns true.
func (b *Bucket) removeUnder(ctx context.Context, dir string, match func(minio.ObjectInfo) bool) error {
	var errs []error
	for o := range b.c.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: dir + "/", Recursive: true}) {
		if o.Err != nil {
			return o.Err
		}
		if match(o) {
			errs = append(errs, b.c.RemoveObject(ctx, b.bucket, o.Key, minio.RemoveObjectOptions{}))
		}
	}
	return errors.Join(errs...)
}

// IDs implements [Files].
func (b *Bucket) IDs(ctx context.Context) (map[string]time.Time, error) {
	out := map[string]time.Time{}
	prefix := ""
	if b.prefix != "" {
		prefix = b.prefix + "/"
	}
	for o := range b.c.ListObjectsIter(ctx, b.bucket, minio.ListObjectsOptions{Prefix: prefix, Recursive: true}) {
		if o.Err != nil {
			return nil, o.Err
		}
		id, _, ok := strings.Cut(strings.TrimPrefix(o.Key, prefix), "/")
		if ok && !strings.HasPrefix(id, ".") && o.LastModified.After(out[id]) {
			out[id] = o.LastModified
		}
	}
	return out, nil
}
