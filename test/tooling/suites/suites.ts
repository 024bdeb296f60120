/**
 * The suites of `.ci/run` and `npm run test:long`. `npm run test:long -- --list` prints them. A new test file needs no
 * entry here: its name says its kind (`kinds.ts`), its folder says its suite, and both commands run every kind.
 */
import { availableParallelism } from 'node:os'
import type { ExpectedSkip, Selection, Suite, Tier } from './suite.ts'

/** With these, a missing server fails its tests instead of skipping them. */
const REQUIRED = { DURE_REQUIRE_ENGINES: '1', DURE_MARIADB: '1', DURE_MYSQL: '1', DURE_REQUIRE_BROWSER: '1' }
const POSTGRES_CONFORMANCE = 'test/engines/postgres/conformance/'
const INSTALL_METHODS = 'test/package/install-methods/'

const installation: Suite = {
  name: 'installation',
  description: 'The packed package in new projects: the starter, the start pages and the main frameworks',
  paths: ['test/package/'],
  except: [{ paths: [INSTALL_METHODS] }],
  servers: ['postgres'],
}

/** Without `DURE_REQUIRE_ENGINES`, this file runs on the server of `testPostgres` instead of the installed one. */
const embeddedPostgres: Suite = {
  name: 'embedded-postgres',
  description: 'The conformance cases on the PostgreSQL that testPostgres starts',
  paths: [POSTGRES_CONFORMANCE],
}

const system: Suite = {
  name: 'system',
  description: 'Every other *.system.test.ts: real processes, servers and a browser',
  kind: 'system',
  // These files spend much of their time waiting for leases, elections and servers.
  env: { ...REQUIRED, VITEST_MAX_WORKERS: `${availableParallelism() + 1}` },
  servers: ['etcd', 'postgres', 'pgbouncer', 'mariadb', 'mysql-oldest', 'kafka', 'python3', 'chromium'],
  shards: 3,
}

const sim: Suite = {
  name: 'sim',
  description: 'Every other *.sim.test.ts: simulations on virtual time',
  kind: 'sim',
  isBackground: true,
}

const quick: Suite = {
  name: 'quick',
  description: 'Every other test of npm test',
  kind: 'quick',
  isBackground: true,
}

/** Files that CI leaves out. */
const onlyLong: readonly Suite[] = [
  {
    name: 'cassandra',
    description: 'The Cassandra engine, on one node and on three',
    paths: ['test/engines/cassandra/'],
    // Three nodes need two cores to themselves.
    env: { VITEST_MAX_WORKERS: '1' },
    servers: ['cassandra'],
  },
  {
    name: 'mysql-only',
    description: 'Where MySQL 8.0 differs from MariaDB: values, errant transactions, privileges and XA',
    paths: ['test/sql/mysql/differences/'],
    servers: ['mysql-oldest'],
  },
  {
    name: 'kafka-cluster',
    description: 'Three brokers with SASL and TLS',
    paths: ['test/engines/kafka/cluster/'],
    servers: ['kafka'],
  },
  {
    name: 'kafka-restart',
    description: 'A rolling restart of three brokers: beside librdkafka, and under the shop',
    paths: ['test/engines/kafka/restart/'],
    servers: ['kafka', 'librdkafka', 'postgres'],
  },
  {
    name: 'shop-claims',
    description:
      "What the shop's page, the dashboard and dure status claim during each fault, against real calls",
    paths: ['test/examples/shop/claims/'],
    env: REQUIRED,
    servers: ['chromium'],
  },
  {
    name: 'zipkin',
    description: "The shop's service graph, compared with the one that Zipkin draws",
    paths: ['test/examples/shop/zipkin/'],
    servers: ['zipkin'],
  },
  {
    name: 'deployment',
    description: 'The deployment guide and the Kubernetes pods, in Linux namespaces. Needs root',
    paths: ['test/deploy/namespaces/'],
    servers: ['namespaces'],
  },
  {
    name: 'kubernetes',
    description: 'The Kubernetes manifests and their guide, on a real control plane',
    paths: ['test/deploy/kubernetes/control-plane/'],
    servers: ['etcd', 'kubernetes'],
  },
  {
    name: 'compose',
    description: 'The build steps and services of compose.yaml, in Linux namespaces. Needs root',
    paths: ['test/deploy/compose/up/'],
    servers: ['namespaces', 'compose', 'kafka'],
  },
  {
    name: 'million-rows',
    description: 'Import and export of a million rows with a small heap',
    paths: ['test/processes/million-rows/'],
  },
  {
    name: 'install-methods',
    description: 'Each way to install the package, also on the oldest supported Node',
    paths: [INSTALL_METHODS],
    isBackground: true,
  },
]

const stacks: Suite = {
  name: 'stacks',
  description: 'The packed package on every framework, bundler and runtime of the installation page',
  paths: ['test/package/stacks/'],
}

/** Files that CI runs at their default size. */
const larger: readonly Suite[] = [
  stacks,
  {
    name: 'chaos',
    description: 'Clusters of processes and the shop, under a minute of faults each',
    paths: ['test/processes/chaos/', 'test/examples/shop/chaos/'],
    env: { DURE_KILL_ROUNDS: '10', DURE_SHOP_CHAOS: '60', DURE_OPERATIONS_SECONDS: '60' },
    servers: ['kafka'],
  },
  {
    name: 'week',
    description: 'A million keys in each kind of keyspace, through faults, membership changes and a restore',
    paths: ['test/processes/week/'],
  },
  {
    name: 'releases',
    description: "The data of every release, and the previous release's docs and upgrades",
    paths: ['test/compatibility/'],
    servers: ['etcd', 'postgres'],
  },
  {
    name: 'growth',
    description:
      'Many stores under 30 random sequences of moves, migrations, failovers, restores and outages',
    paths: ['test/stores/growth/'],
    servers: ['postgres'],
  },
  {
    name: 'frameworks',
    description: 'Replayed responses on further versions of Express, Fastify and Hono, with middleware',
    paths: ['src/blocks/service/incoming/replay.system'],
    servers: ['frameworks'],
  },
  {
    name: 'routed-clients',
    description: '1,000 random sequences of statements, compared with pg and mysql2',
    paths: ['test/sql/routed-clients/'],
    env: { DURE_SEED: '1-1000' },
    servers: ['postgres', 'mariadb'],
  },
  {
    name: 'shard-search',
    description: '1,000 seeds of generated cross-shard queries, compared with one database',
    paths: ['test/sql/shards/search/'],
    env: { DURE_SEED: '1-1000' },
    servers: ['postgres', 'mariadb'],
  },
  {
    name: 'offers',
    description: '100 scenarios of the model in which PostgreSQL offers jobs to idle workers',
    paths: ['test/model/offers/'],
    env: { DURE_SEED: '1-100' },
    servers: ['postgres'],
  },
  {
    name: 'mutants',
    description: 'Every planted bug, which a simulation or a test must detect',
    paths: ['test/mutants/'],
    env: { DURE_MUTANTS: '1' },
    servers: ['postgres', 'mariadb'],
    isBackground: true,
  },
  {
    name: 'model',
    description: '2,000 random scenarios of the blocks, checked against their guarantees',
    paths: ['test/model/'],
    kind: 'sim',
    env: { DURE_SEED: '1-2000' },
    isBackground: true,
  },
  {
    name: 'catch-up',
    description:
      'Replicas, links and consumer groups that are far behind on slow paths: ten seeds, and larger backlogs',
    paths: ['test/catch-up/'],
    env: { DURE_SEED: '1-10' },
    isBackground: true,
  },
  {
    name: 'seeds',
    description: 'Simulated clusters: six seeds of every scenario, workload and planted defect',
    paths: [
      'src/blocks/keyspace/query/search-on-nodes',
      'src/cluster/node/replication/partitions/crash-at-each-step',
      'src/cluster/storage/log/log-model',
      'src/proof/healing/run-healing-seed',
      'src/proof/maelstrom/node/dure-node',
      'src/proof/operations/run-operations-seed',
      'src/proof/simulation/',
      'src/proof/workloads/workloads.',
    ],
    env: { DURE_SEED: '1-6', DURE_LOG_SEEDS: '500' },
    isBackground: true,
  },
  {
    name: 'brute-force',
    description: 'Each checker on 100,000 small histories, and each CRDT on 10,000, against brute force',
    paths: [
      'src/proof/verify/checks/',
      'src/proof/verify/isolation/check-isolation.sim',
      'src/proof/verify/linearizability/check-linearizable.sim',
      'src/proof/verify/linearizability/models/models.sim',
      'src/proof/verify/transactions/every-order',
      'src/protocols/crdt/',
    ],
    env: {
      DURE_CHECK_HISTORIES: '100000',
      DURE_ISOLATION_HISTORIES: '100000',
      DURE_LINEARIZABILITY_HISTORIES: '100000',
      DURE_TRANSACTION_HISTORIES: '100000',
      DURE_CRDT_HISTORIES: '10000',
    },
    isBackground: true,
  },
]

/** Files of other suites, which run again on another server or with other input. */
export const variants: readonly Suite[] = [
  embeddedPostgres,
  {
    name: 'pooler',
    description: 'The conformance cases through PgBouncer in transaction mode',
    paths: [POSTGRES_CONFORMANCE],
    env: { ...REQUIRED, DURE_POOLER: '1' },
    servers: ['postgres', 'pgbouncer'],
  },
  {
    name: 'postgres-oldest',
    description: 'The conformance cases, packed commits and shared polls on PostgreSQL 13',
    paths: [POSTGRES_CONFORMANCE, 'test/engines/postgres/batching/'],
    env: REQUIRED,
    servers: ['postgres-oldest', 'pgbouncer'],
  },
  {
    name: 'etcd-newest',
    description: "The etcd engine on the newest etcd, instead of the system's",
    paths: ['test/engines/etcd/'],
    servers: ['etcd-newest'],
  },
  {
    name: 'mysql',
    description: 'The MariaDB and MySQL tests on the newest MySQL: replicas, shards and two-phase commit',
    paths: ['test/sql/'],
    except: [{ paths: ['test/sql/postgres/'] }],
    env: { DURE_ON_MYSQL: 'newest' },
    servers: ['mysql', 'postgres'],
  },
  {
    name: 'mysql-oldest',
    description: 'The MariaDB tests on MySQL 8.0',
    paths: ['test/sql/'],
    except: [{ paths: ['test/sql/postgres/', 'test/sql/mysql/'] }],
    env: { DURE_ON_MYSQL: 'oldest' },
    servers: ['mysql-oldest', 'postgres'],
  },
  {
    name: 'kafka-oldest',
    description: 'Topics on Kafka 3.5.0, the oldest supported broker',
    paths: ['test/engines/kafka/topics/'],
    env: { DURE_KAFKA_OLDEST: '1' },
    servers: ['kafka-oldest'],
  },
  {
    name: 'fuzz',
    description: 'The parsers, the wire format, storage and HTTP, on ten times the input from a new seed',
    paths: ['src/cluster/wire/', 'src/cluster/storage/', 'test/http/properties/', 'test/fuzz/'],
    env: { DURE_FUZZ: '10' },
  },
]

/** In `.ci/run`, `npm test` runs the first, and `npm run check` the second. */
export const runBeforeCiSuites: Selection = { paths: ['test/smoke/', 'test/tooling/tidy/'] }

const notInCiSystem = [runBeforeCiSuites, installation, ...onlyLong]

const ci: Tier = {
  suites: [
    installation,
    embeddedPostgres,
    { ...system, isSlow: false, except: notInCiSystem, shards: 2 },
    {
      ...system,
      name: 'slow-system',
      description: 'Every *.slow.system.test.ts: the shop, npm start, upgrades and outages',
      isSlow: true,
      except: notInCiSystem,
      // These files keep the cores busy, and their calls time out if they have to share one.
      env: REQUIRED,
      // The whole of `.ci/run` takes about four times as long as the suites before this one, and has 90 minutes.
      startsWithinMs: 15 * 60_000,
    },
    { ...sim, description: 'Every *.sim.test.ts: simulated clusters, the model, and the checkers' },
  ],
}

const expectedSkips: ExpectedSkip[] = [
  {
    test: /may tell of progress too early/,
    suite: 'system',
    reason: "Debian's etcd is too old for these. The suite etcd-newest runs them.",
  },
  {
    test: /the store has no partitions/,
    reason: 'This shared test runs on the engines that have partitions.',
  },
  {
    test: /^test\/sql\/shards\/search\/.* > search on (MariaDB|MySQL)/,
    reason: 'Some of these tests use types and syntax that only PostgreSQL has.',
  },
  {
    test: /hono.* > refuses an unparsed body above bodyBytesMax$/,
    reason: 'This shared test runs on Express and Fastify.',
  },
]
if (process.env.DURE_EXTERNAL_DATA === 'none') {
  expectedSkips.push({
    test: /^src\/(cli\/check|proof\/verify|protocols\/raft\/\w+\/golden)/,
    reason: "Other projects' histories and golden files are not part of this repository.",
  })
}

const elsewhere = [installation, ...onlyLong, ...larger]

const long: Tier = {
  suites: [
    ...onlyLong,
    ...larger,
    ...variants,
    { ...installation, except: [...installation.except!, stacks] },
    { ...system, except: elsewhere, servers: [...system.servers!, 'systemd'] },
    { ...sim, except: elsewhere },
    { ...quick, except: elsewhere },
  ],
  env: { DURE_LONG: '1' },
  expectedSkips,
}

export const tiers: Readonly<Record<string, Tier>> = { ci, long }
