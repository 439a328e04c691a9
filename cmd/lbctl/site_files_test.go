package main

import (
	"fmt"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/state"
)

const filesSite = `sites:
  app.test:
    files: {root: /srv/app, fallback: index.html}
    paths:
      /api: 10.0.1.20:9000
      /media: {files: /srv/media}
      /media/private: {access: {allow: [10.0.0.0/8]}}
`

func TestSite_filesRoundTrip(t *testing.T) {
	t.Parallel()
	byFile := newWorld(t)
	byFile.settle(filesSite, "")
	export := byFile.must("lbctl export").stdout
	byFile.wantUnchanged(export, "--prune")
	if r, _ := byFile.store.View().Route(state.PathID("site-app.test", "/media/private")); r == nil || r.Files.Root != "/srv/media" || r.FilesPrefix() != "/media" {
		t.Errorf("the inheriting path = %+v, want /srv/media at /media", r)
	}

	byCommand := newWorld(t)
	byCommand.follow([]siteStep{
		{"expose app.test --files /srv/app --files-fallback index.html --wait=false", 0, texts("created route app.test", "!pool")},
		{"expose app.test/api 10.0.1.20:9000 --wait=false", 0, nil},
		{"add site app.test/media --files /srv/media --wait=false", 0, nil},
		{"add site app.test/media/private --allow 10.0.0.0/8", 0, nil},
	})
	restored := newWorld(t)
	restored.settle(export, "")
	for _, w := range []*world{byCommand, restored} {
		if diff := cmp.Diff(export, w.must("lbctl export").stdout); diff != "" {
			t.Errorf("the exports differ:\n%s", diff)
		}
	}
}

func TestSite_filesAndOtherTargets(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.follow([]siteStep{
		{"expose shop.test --files srv/shop", exitInvalid, texts("--files must be an absolute path")},
		{"expose shop.test 10.0.0.1:80 --files /srv/shop", exitInvalid, texts("must be omitted with files")},
		{"set site shop.test --files-fallback index.html", exitInvalid, texts("is required to serve files")},
		{"expose shop.test --files /srv/shop --wait=false", 0, texts("updated route shop.test", "!503", "!404")},
		{"expose shop.test --files-fallback ../key", exitInvalid, texts("--files-fallback must be a file below the root")},
		{"expose shop.test --files-fallback index.html --wait=false", 0, nil},
		{"expose shop.test --files-extension html/..", exitInvalid, texts("--files-extension must be one file extension")},
		{"expose shop.test --files-extension .html --wait=false", 0, nil},
		{"show route shop.test", 0, texts("extension html")},
		{"show site shop.test", 0, texts("files /srv/shop")},
		{"expose shop.test 10.0.0.1:80 --wait=false", 0, texts("updated route shop.test")},
		{"show site shop.test", 0, texts("!/srv/shop")},
	})
	w.follow([]siteStep{
		{fmt.Sprint("rollback ", w.store.View().Index), 0, nil},
		{"show site shop.test", 0, texts("files /srv/shop")},
		{"set site shop.test --redirect https://new.test --wait=false", 0, nil},
		{"show site shop.test", 0, texts("!/srv/shop")},
		{"add site docs.test --files /srv/docs --wait=false", 0, texts("!pool")},
		{"expose docs.test --compress text/html --wait=false", 0, texts("!pool")},
		{"expose docs.test 10.0.0.7:80 --wait=false", 0, texts("created pool docs.test")},
		{"add route r --host r.test --files /srv/r", 0, nil},
		{"set route r --respond 404", 0, nil},
		{"set route r --files /srv/r2", 0, nil},
		{"show routes", 0, texts("files /srv/r2")},
	})
}
