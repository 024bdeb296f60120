# MAINTAINING.md lists the settings that this workflow needs. The jobs that may publish run no code of a development dependency.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

concurrency:
  group: release

jobs:
  build:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    permissions:
      contents: read
      pages: read
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          package-manager-cache: false
      - run: node .ci/check-tag.js "$GITHUB_REF_NAME"
      - run: npm ci
      - name: Name this repository in package.json, as provenance requires
        run: npm pkg set repository.type=git "repository.url=git+$GITHUB_SERVER_URL/$GITHUB_REPOSITORY.git"
      - run: npm pack
      - name: Test the tarball that will be published
        run: DURE_TARBALL="dure-${GITHUB_REF_NAME#v}.tgz" npm test -- test/package/package.system.test.ts
      - uses: actions/upload-artifact@v7
        with:
          name: package
          path: dure-*.tgz
          if-no-files-found: error
      - id: pages
        uses: actions/configure-pages@v6
      - run: npm run docs -- build
        env:
          DURE_DOCS_BASE: ${{ steps.pages.outputs.base_path }}
      - uses: actions/upload-pages-artifact@v5
        with:
          path: docs/.vitepress/dist
          # Long enough to repeat a failed job.
          retention-days: 30

  test:
    needs: build
    uses: ./.github/workflows/test.yml

  npm:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    environment: npm
    permissions:
      id-token: write
    steps:
      - uses: actions/setup-node@v7
        with:
          node-version: 26
          registry-url: https://registry.npmjs.org
          package-manager-cache: false
      - uses: actions/download-artifact@v8
        with:
          name: package
      - name: Publish as the package's trusted publisher, unless a maintainer has published this version
        run: |
          npm view "dure@${GITHUB_REF_NAME#v}" version || npm publish ./dure-*.tgz --provenance --access public

  tarball:
    needs: test
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v8
        with:
          name: package
      - name: Attach the tarball to the release of the tag, which is created if necessary
        env:
          GH_TOKEN: ${{ github.token }}
          GH_REPO: ${{ github.repository }}
        run: |
          if gh release view "$GITHUB_REF_NAME" > /dev/null; then
            gh release upload "$GITHUB_REF_NAME" ./dure-*.tgz --clobber
          else
            gh release create "$GITHUB_REF_NAME" ./dure-*.tgz --verify-tag \
              --notes "See the [changelog]($GITHUB_SERVER_URL/$GITHUB_REPOSITORY/blob/$GITHUB_REF_NAME/CHANGELOG.md)."
          fi

  image:
    needs: npm
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/download-artifact@v8
        with:
          name: package
          path: context
      - name: Build the image from the tarball, and start it
        run: |
          docker build --file deploy/Containerfile --tag dure \
            --label "org.opencontainers.image.source=$GITHUB_SERVER_URL/$GITHUB_REPOSITORY" context
          docker run --rm dure --help
      - name: Push the image
        env:
          TOKEN: ${{ github.token }}
        run: |
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          # Image names are in lower case.
          image=ghcr.io/${GITHUB_REPOSITORY,,}
          for tag in "${GITHUB_REF_NAME#v}" latest; do
            docker tag dure "$image:$tag"
            docker push "$image:$tag"
          done

  site:
    needs: npm
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    environment:
      name: github-pages
      url: ${{ steps.deployment.outputs.page_url }}
    permissions:
      pages: write
      id-token: write
    steps:
      - id: deployment
        uses: actions/deploy-pages@v5
