# The site that `make site` builds. docs/site/pages.py selects the pages, and reads the navigation from docs/README.md.
site_name: Quorate
docs_dir: docs/site
exclude_docs: "*.py*"
site_dir: target/site
use_directory_urls: false
hooks:
  - docs/site/pages.py
  - docs/site/github_markdown.py

strict: true
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn

theme:
  name: material
  # Fonts would come from another host.
  font: false
  features:
    - content.code.copy
    - navigation.footer
    - search.highlight
    - toc.follow
extra_css:
  - style.css
extra_javascript:
  - search.js
markdown_extensions:
  - toc:
      permalink: true
      toc_depth: 3
plugins:
  - search:
      # Also split at the punctuation of code, so that `lock` finds `client.lock()`.
      separator: '[\s\-.,:;=/()\[\]{}"]+'
