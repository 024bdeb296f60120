/**
 * Which tests each command runs, and at which size. CONTRIBUTING.md describes the commands.
 *
 * - `npm test` runs every test file except `slowFiles()`.
 * - `.ci/run` runs `npm test`, then `tiers.ci` through `npm run test:ci`.
 * - `npm run test:long` runs `tiers.long`.
 */
import { globSync } from 'node:fs'
import { join } from 'node:path'

export interface Suite {
  readonly name: string
  /** Test files and folders, relative to the root. */
  readonly paths: readonly string[]
  /** Sizes, and which servers must be installed. */
  readonly env?: Readonly<Record<string, string>>
  /** Further options of vitest. */
  readonly options?: readonly string[]
  /** The suite only computes and does not depend on real time, so it runs beside the others at a low priority. */
  readonly isBackground?: boolean
}

/** For files that run several clusters at once: with more of them, calls time out for lack of processor time. */
const ONE_FILE_PER_CORE = '--maxWorkers=100%'

/**
 * Tests of whole programs. They start many processes, run the compiler or need more than Node,
 * so `npm test` leaves them out unless they are named.
 */
const programSuites: readonly Suite[] = [
  {
    name: 'installation',
    paths: ['test/package/package.system.test.ts', 'test/package/page-commands.system.test.ts', 'test/stack'],
  },
  {
    name: 'engines',
    paths: ['test/engines', 'test/maelstrom', 'bench/contenders/etcd/etcd-contender.system.test.ts'],
    env: { DURE_REQUIRE_ENGINES: '1', DURE_MARIADB: '1' },
    // Each file starts up to seven servers.
    options: ['--maxWorkers=2'],
  },
  {
    name: 'browser',
    paths: [
      'test/report/report.system.test.ts',
      'test/dashboard/console.system.test.ts',
      'test/dashboard/dashboard.system.test.ts',
      'test/dashboard/queues.system.test.ts',
      'test/dashboard/sections.system.test.ts',
      'test/dashboard/stories.system.test.ts',
      'test/dashboard/tour.system.test.ts',
      'test/examples/shop/page.system.test.ts',
    ],
    env: { DURE_REQUIRE_BROWSER: '1' },
    options: ['--maxWorkers=2'],
  },
  {
    name: 'processes',
    paths: [
      'test/processes',
      'test/examples/ml-tour.system.test.ts',
      'test/examples/polyglot.system.test.ts',
      'test/examples/saas.system.test.ts',
      'test/examples/shop.system.test.ts',
      'test/examples/travel.system.test.ts',
    ],
    env: { DURE_KILL_ROUNDS: '4', DURE_SHOP_CHAOS: '30' },
    options: [ONE_FILE_PER_CORE],
  },
  {
    name: 'programs',
    paths: [
      'src/cli/chaos/chaos-command.system.test.ts',
      'src/cli/cluster/recover-command.system.test.ts',
      'src/cli/cluster/stopped-node.system.test.ts',
      'src/cli/completion/complete-command.system.test.ts',
      'src/cli/main.system.test.ts',
      'src/cli/member/member-command.system.test.ts',
      'src/cli/postgres/postgres-command.system.test.ts',
      'src/cli/service/service-commands.system.test.ts',
      'src/proof/clusters/start-test-cluster.system.test.ts',
      'test/application/examples.system.test.ts',
      'test/application/saas.system.test.ts',
      'test/application/shared-suites.system.test.ts',
      'test/application/sql.system.test.ts',
      'test/conformance/remote-engine.system.test.ts',
      'test/http/authorization.system.test.ts',
      'test/http/blobs.system.test.ts',
      'test/http/properties.system.test.ts',
      'test/launch',
      'test/pages/api-page.system.test.ts',
      'test/pages/getting-started.system.test.ts',
      'test/pages/hidden-types.system.test.ts',
      'test/pages/recipes.system.test.ts',
      'test/pages/unit-testing-page.system.test.ts',
      'test/promises',
      'test/proof/operations-page.system.test.ts',
    ],
    options: [ONE_FILE_PER_CORE],
  },
]

/** Each way to install the package. It builds the package several times, which only computes. */
const installMethods: Suite = {
  name: 'install-methods',
  paths: ['test/package/installs.system.test.ts'],
  isBackground: true,
}

/** The deployment guide and the Kubernetes manifests, on nodes in separate network namespaces. */
const deployment: Suite = {
  name: 'deployment',
  paths: ['test/deploy/namespaces.system.test.ts', 'test/deploy/kubernetes/pods.system.test.ts'],
}

/** Needs a MySQL server in the directory `MYSQL`, and is skipped without one. */
const mysql: Suite = { name: 'mysql', paths: ['test/mysql'] }

/** Even one seed of these is too slow for `npm test`. The `seeds` suite runs them. */
const SLOW_SIMULATIONS = [
  'src/proof/healing/run-healing-seed.sim.test.ts',
  'src/proof/maelstrom/node/dure-node.sim.test.ts',
  'src/proof/operations/run-operations-seed.sim.test.ts',
  'src/proof/simulation/workload-seeds.sim.test.ts',
  'src/proof/workloads/workloads.sim.test.ts',
]

/** `npm run check` runs this file. */
const RUN_BY_CHECK = 'test/tidy/tidy.system.test.ts'

/** `npm test` runs a subset of this file on an embedded server. */
const ALSO_QUICK = ['test/engines/postgres-conformance.system.test.ts']

/** The test files that `npm test` leaves out. */
export function slowFiles(): string[] {
  const patterns = [...programSuites, deployment, mysql, installMethods]
    .flatMap(({ paths }) => paths)
    .concat(SLOW_SIMULATIONS, RUN_BY_CHECK)
    .map((path) => (path.endsWith('.ts') ? path : `${path}/**/*.test.ts`))
  return globSync(patterns, { cwd: join(import.meta.dirname, '../..') })
    .map((path) => path.replaceAll('\\', '/'))
    .filter((path) => !ALSO_QUICK.includes(path))
}

/** Each checker, and each replicated data type, against a brute-force reference on this many small histories. */
const bruteForce = (histories: number): Suite => ({
  name: 'brute-force',
  paths: [
    'src/proof/verify/checks',
    'src/proof/verify/isolation/check-isolation.sim.test.ts',
    'src/proof/verify/linearizability/check-linearizable.sim.test.ts',
    'src/proof/verify/linearizability/models/models.sim.test.ts',
    'src/proof/verify/transactions/every-order.sim.test.ts',
    'src/protocols/crdt',
  ],
  env: {
    DURE_CHECK_HISTORIES: `${histories}`,
    DURE_ISOLATION_HISTORIES: `${histories}`,
    DURE_LINEARIZABILITY_HISTORIES: `${histories}`,
    DURE_TRANSACTION_HISTORIES: `${histories}`,
    DURE_CRDT_HISTORIES: `${histories / 10}`,
  },
  isBackground: true,
})

/** Simulated clusters. With `DURE_SEED` these files also run every workload and every planted defect. */
const seeds = (range: string, logSeeds: number): Suite => ({
  name: 'seeds',
  paths: [
    'src/cli/simulate/consensus-page.test.ts',
    'src/cluster/storage/log/log-model.sim.test.ts',
    'src/proof/simulation',
    ...SLOW_SIMULATIONS,
  ],
  env: { DURE_SEED: range, DURE_LOG_SEEDS: `${logSeeds}`, DURE_COMPARE: '1' },
  isBackground: true,
})

/** Random scenarios of jobs, sagas, schedules and topics. `npm test` runs the first 20 seeds. */
const model = (range: string): Suite => ({
  name: 'model',
  paths: ['test/model'],
  env: { DURE_SEED: range },
  isBackground: true,
})

const mutants: Suite = {
  name: 'mutants',
  paths: ['test/mutants/blocks', 'test/mutants/keyspaces', 'test/mutants/model', 'test/mutants/runtime'],
  env: { DURE_MUTANTS: '1' },
  isBackground: true,
}

const chaos: Suite = {
  name: 'chaos',
  paths: [
    'test/processes/kills.system.test.ts',
    'test/processes/operations.system.test.ts',
    'test/examples/shop.system.test.ts',
  ],
  env: { DURE_KILL_ROUNDS: '10', DURE_SHOP_CHAOS: '60', DURE_OPERATIONS_SECONDS: '60' },
}

/** Generated cross-shard queries against one database. The `engines` suite runs the first 30 seeds. */
const shardSearch: Suite = {
  name: 'shard-search',
  paths: ['test/engines/shards/search.system.test.ts'],
  env: { DURE_REQUIRE_ENGINES: '1', DURE_MARIADB: '1', DURE_SEED: '1-1000' },
}

/** Three brokers with SASL and TLS. It also needs `openssl`. */
const kafkaCluster: Suite = {
  name: 'kafka-cluster',
  paths: ['test/engines/kafka-cluster.system.test.ts'],
  env: { DURE_REQUIRE_ENGINES: '1', DURE_KAFKA_CLUSTER: '1' },
}

/** Every framework, bundler and runtime that docs/start/install.md lists. The `installation` suite runs the quick ones. */
const stacks: Suite = { name: 'stacks', paths: ['test/stack'], env: { DURE_STACKS: 'all' } }

/** Import and export of a million rows with a small heap. */
const millionRows: Suite = {
  name: 'million-rows',
  paths: ['test/processes/million-rows.system.test.ts'],
  env: { DURE_MILLION_ROWS: '1' },
}

/** Random statements on routed clients and on the drivers' own. The `engines` suite runs the first 20 seeds. */
const routedClients: Suite = {
  name: 'routed-clients',
  paths: ['test/engines/routed-clients.system.test.ts'],
  env: { DURE_SEED: '1-1000' },
}

export const tiers: Readonly<Record<string, readonly Suite[]>> = {
  // Seed 2, because `npm test` has already run most of these files with seed 1.
  ci: [...programSuites, model('21-120'), seeds('2', 100), bruteForce(10_000)],
  long: [
    chaos,
    deployment,
    mysql,
    routedClients,
    shardSearch,
    kafkaCluster,
    stacks,
    installMethods,
    millionRows,
    mutants,
    model('1-2000'),
    seeds('1-6', 500),
    bruteForce(100_000),
  ],
}
