# The web site of `make site`. hooks.py adds the pages and the navigation.
site_name: pgbaton
docs_dir: assets
hooks: [hooks.py]
strict: true
validation:
  nav:
    omitted_files: warn
# docs/sync.md becomes docs/sync.html, so a relative link means the same as on GitHub.
use_directory_urls: false

theme:
  name: material
  # The theme's fonts would come from another host.
  font: false
  favicon: icon.svg
  logo: icon.svg
  features: [content.code.copy, navigation.footer, search.highlight]
  palette:
    - media: "(prefers-color-scheme)"
      toggle: {icon: material/brightness-auto, name: Use light colours}
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: {icon: material/brightness-7, name: Use dark colours}
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: {icon: material/brightness-4, name: Use the system's colours}
extra_css: [style.css]
extra_javascript: [search.js]
extra:
  generator: false

plugins:
  - search:
      # The words of assets/search.js: the name of a setting is one word, and so is a version. A star ends a prefix.
      separator: '&(?:lt|gt|amp);|[^\w.*]|\.(?!\d)'
      # A query needs all its words, so none may be left out of the index.
      pipeline: [trimmer]
      fields:
        title: {boost: 10}
