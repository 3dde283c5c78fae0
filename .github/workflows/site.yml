# Builds the manual as a web site and checks its links and its search. From main, it also publishes the site.
# That needs "GitHub Actions" as the source in the repository's settings for Pages.
name: site

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The runner has Chrome and its driver.
      - run: make site-search
      - uses: actions/upload-pages-artifact@v3
        with:
          path: target/site

  # Only this job may write, and it runs none of the project's code.
  publish:
    if: github.ref == 'refs/heads/main'
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    permissions:
      pages: write
      id-token: write
    concurrency: pages
    environment:
      name: github-pages
      url: ${{ steps.pages.outputs.page_url }}
    steps:
      - id: pages
        uses: actions/deploy-pages@v4
