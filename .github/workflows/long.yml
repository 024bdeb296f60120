name: Long suites

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

env:
  # Other projects' histories and golden files are not part of this repository.
  DURE_EXTERNAL_DATA: none

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - id: list
        run: |
          suites=$(node test/tooling/suites/print-jobs.ts long)
          echo "suites=$suites" >> "$GITHUB_OUTPUT"

  # Each suite has a job of its own, because GitHub ends a job after six hours.
  suite:
    name: ${{ matrix.suite }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        suite: ${{ fromJSON(needs.list.outputs.suites) }}
    runs-on: ubuntu-24.04
    timeout-minutes: 350
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm ci
      - name: Run the suite as root, which namespaces and mounts need
        run: sudo --preserve-env=CI,DURE_EXTERNAL_DATA env "PATH=$JAVA_HOME_17_X64/bin:$PATH:$CONDA/condabin" npm run test:long -- ${{ matrix.suite }}
