# Checks the manifests in every push and pull request. Save it as .github/workflows/manifests.yaml, and replace OWNER
# with the account that hosts your copy of this repository.
# In a private repository without GitHub Code Security, omit the last step.
name: Manifests
on: [push, pull_request]
permissions: {}
jobs:
  conform:
    runs-on: ubuntu-24.04
    permissions: {contents: read, security-events: write}
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with: {persist-credentials: false}
      - id: conform
        uses: OWNER/simian-army@v0.2.0
        with: {command: conform -f manifests/ --fail-on error}
      - if: always() && steps.conform.outputs.sarif
        uses: github/codeql-action/upload-sarif@e4fba868fa4b1b91e1fdab776edc8cfbe6e9fb81 # v4.37.3
        with: {sarif_file: "${{ steps.conform.outputs.sarif }}"}
