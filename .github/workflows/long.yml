name: Long suites

on:
  schedule:
    - cron: "17 2 * * 6"
  workflow_dispatch:

permissions:
  contents: read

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
          node-version: 24
      - id: list
        run: |
          suites=$(node --print "JSON.stringify(require('./test/suites/suites.ts').tiers.long.map(({ name }) => name))")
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
    env:
      SUITE: ${{ matrix.suite }}
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: actions/setup-node@v7
        with:
          node-version: 24
      - run: npm ci
      - name: Install the servers
        run: |
          export KAFKA_HOME=$RUNNER_TEMP/kafka KAFKA_OLDEST_HOME=$RUNNER_TEMP/kafka-oldest
          echo "KAFKA_HOME=$KAFKA_HOME" >> "$GITHUB_ENV"
          echo "KAFKA_OLDEST_HOME=$KAFKA_OLDEST_HOME" >> "$GITHUB_ENV"
          .ci/install-servers
      - name: Install MySQL
        if: matrix.suite == 'mysql'
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mysql" --override-channels --channel conda-forge mysql-server
          echo "MYSQL=$RUNNER_TEMP/mysql/bin" >> "$GITHUB_ENV"
      - name: Install MySQL 8.0
        if: matrix.suite == 'mysql-oldest'
        run: |
          "$CONDA/bin/conda" create --yes --prefix "$RUNNER_TEMP/mysql" --override-channels --channel conda-forge mysql-server=8.0
          echo "MYSQL_OLDEST=$RUNNER_TEMP/mysql/bin" >> "$GITHUB_ENV"
      - name: Run the suite
        if: matrix.suite != 'deployment'
        run: npm run test:long -- "$SUITE"
      - name: Run the suite as root, which namespaces need
        if: matrix.suite == 'deployment'
        run: |
          sudo apt-get install -qq -y bubblewrap
          sudo env "PATH=$PATH" DURE_REQUIRE_NAMESPACES=1 npm run test:long -- "$SUITE"
