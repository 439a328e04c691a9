package main

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"
)

// file is a file in the image, or a directory if its name ends with a slash.
type file struct {
	name  string
	mode  int64
	owner int
	data  []byte
}

// image is a single-layer image for one architecture.
type image struct {
	program       string // the entry point, which also names the image
	arch, version string
	created       time.Time
	files         []file
}

const (
	typeConfig   = "application/vnd.oci.image.config.v1+json"
	typeLayer    = "application/vnd.oci.image.layer.v1.tar+gzip"
	typeManifest = "application/vnd.oci.image.manifest.v1+json"
	typeIndex    = "application/vnd.oci.image.index.v1+json"
)

// descriptor refers to a blob. See https://github.com/opencontainers/image-spec/blob/main/descriptor.md.
type descriptor struct {
	MediaType   string            `json:"mediaType"`
	Digest      string            `json:"digest"`
	Size        int               `json:"size"`
	Annotations map[string]string `json:"annotations,omitempty"`
	Platform    map[string]string `json:"platform,omitempty"`
}

func (d descriptor) path() string { return "blobs/" + strings.ReplaceAll(d.Digest, ":", "/") }

func describe(mediaType string, blob []byte) descriptor {
	return descriptor{MediaType: mediaType, Digest: digest(blob), Size: len(blob)}
}

func digest(b []byte) string { return fmt.Sprintf("sha256:%x", sha256.Sum256(b)) }

// write writes the image as a tar archive in the OCI layout, plus the manifest.json that Docker needs before version
// 25.
func (i image) write(w io.Writer) error {
	var plain, layer bytes.Buffer
	if err := pack(&plain, i.created, i.files); err != nil {
		return err
	}
	zip, err := gzip.NewWriterLevel(&layer, gzip.BestCompression)
	if err != nil {
		return err
	}
	_, err = zip.Write(plain.Bytes())
	if err := errors.Join(err, zip.Close()); err != nil {
		return err
	}
	config, err := json.Marshal(i.config(digest(plain.Bytes())))
	if err != nil {
		return err
	}
	layerOf, configOf := describe(typeLayer, layer.Bytes()), describe(typeConfig, config)
	manifest, err := json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": typeManifest, "config": configOf, "layers": []descriptor{layerOf}})
	if err != nil {
		return err
	}
	top := describe(typeManifest, manifest)
	top.Platform = map[string]string{"architecture": i.arch, "os": "linux"}
	top.Annotations = map[string]string{"io.containerd.image.name": "docker.io/library/" + i.name(), "org.opencontainers.image.ref.name": i.tag()}
	index, err := json.Marshal(map[string]any{"schemaVersion": 2, "mediaType": typeIndex, "manifests": []descriptor{top}})
	if err != nil {
		return err
	}
	docker, err := json.Marshal([]map[string]any{{"Config": configOf.path(), "RepoTags": []string{i.name()}, "Layers": []string{layerOf.path()}}})
	if err != nil {
		return err
	}
	return pack(w, i.created, []file{
		{name: "blobs/", mode: 0o755},
		{name: "blobs/sha256/", mode: 0o755},
		{name: configOf.path(), mode: 0o644, data: config},
		{name: layerOf.path(), mode: 0o644, data: layer.Bytes()},
		{name: top.path(), mode: 0o644, data: manifest},
		{name: "index.json", mode: 0o644, data: index},
		{name: "manifest.json", mode: 0o644, data: docker},
		{name: "oci-layout", mode: 0o644, data: []byte(`{"imageLayoutVersion":"1.0.0"}`)},
	})
}

// tag returns the version as a valid image tag.
func (i image) tag() string  { return strings.ReplaceAll(i.version, "+", "-") }
func (i image) name() string { return i.program + ":" + i.tag() }

// config returns the image configuration. It has no Cmd, because flags there would override environment variables and
// disappear as soon as the user passes an argument.
func (i image) config(layer string) map[string]any {
	created := i.created.Format(time.RFC3339)
	process := map[string]any{
		"User":       fmt.Sprintf("%d:%d", user, user),
		"Env":        []string{"PATH=/usr/bin"},
		"Entrypoint": []string{"/usr/bin/" + i.program},
		"StopSignal": "SIGTERM",
		"Labels": map[string]string{
			"org.opencontainers.image.title": i.program, "org.opencontainers.image.version": i.version, "org.opencontainers.image.created": created,
			"org.opencontainers.image.source": "https://github.com/lbnode/lbnode", "org.opencontainers.image.licenses": "Apache-2.0",
		},
	}
	if i.program == "lbnode" {
		process["Env"] = []string{"PATH=/usr/bin", "LBNODE_DATA_DIR=" + dataDir, "LBNODE_CONFIG=" + defaults}
		process["ExposedPorts"] = map[string]any{"8080/tcp": struct{}{}}
		process["Volumes"] = map[string]any{dataDir: struct{}{}}
		process["WorkingDir"] = dataDir
	}
	return map[string]any{
		"created": created, "architecture": i.arch, "os": "linux",
		"config":  process,
		"rootfs":  map[string]any{"type": "layers", "diff_ids": []string{layer}},
		"history": []map[string]string{{"created": created, "created_by": "packaging/image"}},
	}
}

// pack writes a reproducible tar archive.
func pack(w io.Writer, t time.Time, files []file) error {
	out := tar.NewWriter(w)
	for _, f := range files {
		h := &tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.data)), ModTime: t, Typeflag: tar.TypeReg}
		if strings.HasSuffix(f.name, "/") {
			h.Typeflag = tar.TypeDir
		}
		if err := out.WriteHeader(h); err != nil {
			return err
		}
		if _, err := out.Write(f.data); err != nil {
			return err
		}
	}
	return out.Close()
}
