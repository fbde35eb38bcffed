# A tag such as v1.2.3 publishes the packages. A manual run stops after the dry run. See docs/contributing/releases.md.
name: Release
on:
  push:
    tags: ['v*']
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test:
    if: github.event_name == 'push'
    uses: ./.github/workflows/ci.yml
    with:
      full: true

  pack:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26
          package-manager-cache: false
      - name: Check the tag and the changelog
        if: github.event_name == 'push'
        run: |
          fail() { echo "::error::$1 See docs/contributing/releases.md."; exit 1; }
          version=$(jq -r .version package.json)
          [[ $GITHUB_REF_NAME == "v$version" ]] || fail "The tag must be v$version."
          [[ $(grep -m1 '^## ' CHANGELOG.md) == "## $version" ]] || fail "The changelog must begin with $version."
      - run: npm ci
      - name: Name this repository, which the registry compares with the provenance
        run: |
          url="git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
          npm pkg set --workspaces --include-workspace-root repository.type=git repository.url="$url"
      - name: Write the scoped tarballs
        env:
          NPM_SCOPE: ${{ vars.NPM_SCOPE }}
        run: npm run release -- publish "${NPM_SCOPE:?Set this variable to a scope that you own.}" --dry-run
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: release
          if-no-files-found: error

  # Only this job has credentials. It runs no code from the repository or its dependencies.
  publish:
    if: github.event_name == 'push'
    needs: [test, pack]
    runs-on: ubuntu-latest
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write
    strategy:
      # Each package has its own job, so that those that have been published do not run again.
      # The scaffolder comes last, because its projects depend on the other two.
      max-parallel: 1
      matrix:
        package: [holdfast, holdfast-dev, create-holdfast]
    steps:
      - uses: actions/setup-node@v5
        with:
          node-version: 26
      - uses: actions/download-artifact@v5
        with:
          name: packages
      - name: Publish with provenance
        env:
          NPM_TOKEN: ${{ secrets.NPM_TOKEN }}
        run: |
          # Without a token, npm uses trusted publishing.
          registry=$(npm config get registry)
          [[ -z $NPM_TOKEN ]] || npm config set "${registry#https:}:_authToken=$NPM_TOKEN"
          npm publish ./${{ matrix.package }}/*.tgz --access public --provenance
