# docs/internals/releasing.md lists the settings that this workflow needs.
name: Release

on:
  push:
    tags: ["v[0-9]+.[0-9]+.[0-9]+"] # no prereleases, because apt upgrade would install them

permissions:
  contents: read

concurrency: release

defaults:
  run:
    shell: bash # with pipefail

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    environment: release
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Compare the tag with the version of the sources
        run: diff internal/buildinfo/VERSION - <<<"${GITHUB_REF_NAME#v}"
      - uses: actions/setup-go@v6
        with:
          go-version: 1.27.x
          check-latest: true
          cache: false
      - uses: mamba-org/setup-micromamba@v2
      - name: Install the tools
        run: |
          sudo apt-get update -q
          sudo apt-get install -y -q --no-install-recommends apt-utils createrepo-c gnupg rpm zip
          scripts/release-tools
      - name: Import the key
        env:
          SECRET_KEY: ${{ secrets.SIGNING_KEY }}
        run: |
          gpg --batch --import <<<"${SECRET_KEY:?add the secret SIGNING_KEY to the environment release}"
          gpg --with-colons --list-secret-keys | awk -F: '$1 == "fpr" && !seen++ { print "SIGNING_KEY=" $10 }' >>"$GITHUB_ENV"
      - name: Download and verify the previous release
        env:
          GH_TOKEN: ${{ github.token }}
          PREVIOUS_KEY: ${{ vars.PREVIOUS_KEY }}
        run: |
          previous=$(gh release list --json tagName,isLatest --jq '.[] | select(.isLatest) | .tagName')
          [ -n "$previous" ] || exit 0
          gh release download "$previous" --dir "$RUNNER_TEMP/earlier" -p '*.deb' -p '*.rpm' -p '*.tgz' -p 'SHA256SUMS*' -p 'Packages.*'
          cd "$RUNNER_TEMP/earlier"
          [ -z "$PREVIOUS_KEY" ] || gpg --batch --import <<<"$PREVIOUS_KEY"
          if ! gpg --verify SHA256SUMS.asc SHA256SUMS; then
            echo "::error::$previous has no valid signature. If you have replaced the key, set the variable PREVIOUS_KEY to the old public key."
            exit 1
          fi
          diff <(grep -E '\.(deb|rpm|tgz)$' SHA256SUMS | sort) <(sha256sum -- *.deb *.rpm *.tgz | sort)
          for list in Packages.*; do # apt verifies these by their hashes
            install -D "$list" "dists/stable/main/${list#*.}/Packages"
          done
          echo "EARLIER=$PWD" >>"$GITHUB_ENV"
      - run: make release VERSION="${GITHUB_REF_NAME#v}"
      - uses: actions/upload-pages-artifact@v4
        with:
          path: dist

  files:
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v5
        with:
          name: github-pages
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          tar -xf artifact.tar
          cd download
          for dir in dists/stable/main/binary-*; do # the next release still serves these
            cp "$dir/Packages" "Packages.${dir##*/}"
          done
          awk '{ print $2 }' SHA256SUMS | xargs gh release create "$GITHUB_REF_NAME" --verify-tag \
            --notes "See the [changelog]($GITHUB_SERVER_URL/$GH_REPO/blob/$GITHUB_REF_NAME/CHANGELOG.md)." SHA256SUMS SHA256SUMS.asc key.asc Packages.*

  site:
    needs: files
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment: github-pages
    permissions:
      pages: write
      id-token: write
    steps:
      - uses: actions/deploy-pages@v4
