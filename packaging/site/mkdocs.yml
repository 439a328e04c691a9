# The manual as a site. scripts/release-manual copies this file next to the pages, and hooks.py supplies the navigation.
site_name: !ENV SITE_NAME
docs_dir: pages
use_directory_urls: false # not every static host serves index.html for a directory
hooks: [hooks.py]
extra_css: [packaging/site/site.css]
extra_javascript: [packaging/site/search.js]

theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [navigation.footer, search.highlight]
  palette:
    - {scheme: default, primary: black}

plugins:
  - search:
      separator: '[\s\-,;:=/()"]+' # queries are always split at hyphens, so the index must be too

markdown_extensions:
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the same anchors as on GitHub
  - pymdownx.highlight
  - pymdownx.superfences:
      custom_fences:
        - name: mermaid
          class: mermaid
          format: !!python/name:pymdownx.superfences.fence_code_format

validation:
  nav: {omitted_files: ignore}
  links: {anchors: warn, unrecognized_links: warn}
