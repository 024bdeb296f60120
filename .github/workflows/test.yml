name: Test

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

env:
  # Other projects' histories and golden files are not part of this repository.
  DURE_EXTERNAL_DATA: none

jobs:
  list:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      parts: ${{ steps.list.outputs.parts }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - id: list
        run: |
          parts=$(node test/tooling/suites/print-jobs.ts ci)
          echo "parts=$parts" >> "$GITHUB_OUTPUT"

  ci:
    name: .ci/run ${{ matrix.part }}
    needs: list
    strategy:
      fail-fast: false
      matrix:
        part: ${{ fromJSON(needs.list.outputs.parts) }}
        include:
          - part: checks
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: PATH="$PATH:$CONDA/condabin" .ci/run ${{ matrix.part }}

  platforms:
    name: ${{ matrix.os }}
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, macos-latest, windows-latest]
    runs-on: ${{ matrix.os }}
    timeout-minutes: 60
    defaults:
      run:
        # npm's PowerShell script can drop the `--` before a script's arguments.
        shell: bash
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 26
      - run: npm test
      - name: System tests that need only Node
        run: npm test -- --project system src/ test/blocks test/engines/directory test/tracing test/platforms
      - name: Install the package in each way
        if: ${{ !cancelled() }}
        run: npm run test:long -- install-methods
