# The lbagent package for Debian and Red Hat. scripts/release sets the variables and generates the files in ${SHARE}.
name: lbagent
arch: ${ARCH}
version: ${PACKAGE_VERSION}
version_schema: none
section: net
maintainer: lbnode <https://github.com/lbnode/lbnode>
homepage: https://github.com/lbnode/lbnode
license: Apache-2.0
description: |
  agent for the backend servers of an lbnode cluster
  It registers the server, reports its load to the cluster, and drains it
  before the host shuts down. It detects BigBlueButton servers automatically.
  On a Docker or Podman host, it turns container labels into routes.
depends: [passwd]
recommends: [ca-certificates]
contents:
  - {src: "${BIN}/lbagent", dst: /usr/bin/lbagent, expand: true, file_info: {mode: 0755}}
  - {src: "${SHARE}/lbagent.service", dst: /usr/lib/systemd/system/lbagent.service, expand: true}
  - {src: "${SHARE}/lbagent-docker.service", dst: /usr/lib/systemd/system/lbagent-docker.service, expand: true}
  - {src: packaging/lbagent/env, dst: /etc/lbagent/env, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${SHARE}/man/lbagent.8.gz", dst: /usr/share/man/man8/lbagent.8.gz, expand: true}
  - {src: "${SHARE}/completions/bash/lbagent", dst: /usr/share/bash-completion/completions/lbagent, expand: true}
  - {src: "${SHARE}/completions/zsh/lbagent", dst: /usr/share/zsh/vendor-completions/_lbagent, expand: true, packager: deb}
  - {src: "${SHARE}/completions/zsh/lbagent", dst: /usr/share/zsh/site-functions/_lbagent, expand: true, packager: rpm}
  - {src: "${SHARE}/completions/fish/lbagent", dst: /usr/share/fish/vendor_completions.d/lbagent.fish, expand: true}
  - {src: "${SHARE}/copyright", dst: /usr/share/doc/lbagent/copyright, expand: true}
  - {src: "${SHARE}/CHANGELOG.md.gz", dst: /usr/share/doc/lbagent/CHANGELOG.md.gz, expand: true}
scripts: {postinstall: packaging/lbagent/postinst, preremove: packaging/lbagent/prerm, postremove: packaging/lbagent/postrm}
overrides:
  rpm: {depends: [/usr/sbin/useradd]}
deb: {compression: xz}
rpm: {compression: xz, buildhost: lbnode, requires: {post: [/usr/sbin/useradd]}}
