package recording

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"path"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
)

const (
	maxSingleCopy  = 5 << 30        // size in bytes above which S3 requires a multipart copy
	commitTimeout  = time.Hour      // timeout for copying an upload's files to their final keys
	cleanupTimeout = time.Minute    // timeout for removing an upload's temporary objects
	abandonedAfter = 48 * time.Hour // age after which a temporary S3 object is assumed to be left over from a crash
)

// bucketUpload stores files under a temporary key prefix until Commit, so that a failed upload leaves an earlier upload
// of the same recording intact.
type bucketUpload struct {
	b        *Bucket
	temp, to string           // S3 key prefixes for the temporary and the final location of the files
	sizes    map[string]int64 // the size of each uploaded file, by name
}

// Begin implements [Files].
func (b *Bucket) Begin(_ context.Context, id, format string) (Upload, error) {
	return &bucketUpload{b: b, temp: b.key(incoming, rand.Text()), to: b.key(id, format), sizes: map[string]int64{}}, nil
}

// Put implements [Upload].
func (u *bucketUpload) Put(ctx context.Context, name string, r io.Reader, size int64) error {
	_, err := u.b.c.PutObject(ctx, u.b.bucket, path.Join(u.temp, name), r, size, minio.PutObjectOptions{DisableMultipart: size < 64<<20})
	if err == nil {
		u.sizes[name] = size
	}
	return err
}

// Commit implements [Upload]. It replaces all existing files of the format. S3 cannot rename objects, so the files are
// copied one by one, and copying continues if ctx is canceled.
func (u *bucketUpload) Commit(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), commitTimeout)
	defer cancel()
	for name := range u.sizes {
		if err := u.copy(ctx, name); err != nil {
			return fmt.Errorf("copy %s to its final location: %w", name, err)
		}
	}
	return u.b.removeUnder(ctx, u.to, func(o minio.ObjectInfo) bool {
		_, uploaded := u.sizes[strings.TrimPrefix(o.Key, u.to+"/")]
		return !uploaded
	})
}

func (u *bucketUpload) copy(ctx context.Context, name string) (err error) {
	dst := minio.CopyDestOptions{Bucket: u.b.bucket, Object: path.Join(u.to, name)}
	src := minio.CopySrcOptions{Bucket: u.b.bucket, Object: path.Join(u.temp, name)}
	if u.sizes[name] > maxSingleCopy {
		_, err = u.b.c.ComposeObject(ctx, dst, src)
	} else {
		_, err = u.b.c.CopyObject(ctx, dst, src)
	}
	return err
}

// Close implements [Upload]. It also removes the temporary objects that crashed nodes have left behind.
func (u *bucketUpload) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), cleanupTimeout)
	defer cancel()
	return u.b.removeUnder(ctx, u.b.key(incoming), func(o minio.ObjectInfo) bool {
		return strings.HasPrefix(o.Key, u.temp+"/") || time.Since(o.LastModified) > abandonedAfter
	})
}
