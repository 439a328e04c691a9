# The programs of make release that Debian lacks or has in old versions. scripts/release-tools installs them.
channels: [conda-forge]
dependencies:
  - kubernetes-helm=4.2.0
  - markdown=3.11
  - mkdocs=1.6.1
  - mkdocs-material=9.7.6
  - pymdown-extensions=10.21
  - python=3.14
  - syft=1.44.0
