import { Stores } from '../../src/app/stores/stores.ts'
import { inStoreTransaction } from '../../src/engines/postgres/stores/store-transaction.ts'
import { cassandra } from '../../src/entries/cassandra.ts'
import { HybridClock } from '../../src/entries/clocks.ts'
import { etcd } from '../../src/entries/etcd.ts'
import * as express from '../../src/entries/express.ts'
import * as fastify from '../../src/entries/fastify.ts'
import * as hono from '../../src/entries/hono.ts'
import { guard, open, SqlProjection, sendTraces } from '../../src/entries/index.ts'
import { kafka } from '../../src/entries/kafka.ts'
import { hashRing } from '../../src/entries/placement.ts'
import { openStores, postgres } from '../../src/entries/postgres.ts'
import { logIndex, nodeId, Raft, raftDefaults, term } from '../../src/entries/raft.ts'
import { nodeRuntime, type SimulatedWorld, Simulation, simulate } from '../../src/entries/sim.ts'
import * as testing from '../../src/entries/testing.ts'
import * as verify from '../../src/entries/verify.ts'
import { ReferenceModel } from '../../src/ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../src/ports/key-value/reference/reference-store.ts'
import { RealTestCluster } from '../../src/proof/clusters/real-test-cluster.ts'
import { membershipOf } from '../../src/protocols/raft/testing/cluster.ts'
import { ShardedMariadb } from '../../src/sql/dialects/mariadb/shards/sharded-mariadb.ts'
import { ShardedDatabase } from '../../src/sql/dialects/postgres/shards/sharded-database.ts'
import { and, type Call, ignore, methodsOf, none } from './block-calls.ts'

const engine = { name: 'reference', open: async () => new ReferenceStore(new ReferenceModel()) }
const endpoints = ['db.invalid:1']
const EMPTY_HISTORY = '[]'
const history = verify.parseHistory(EMPTY_HISTORY, { format: 'edn' })
const keyedHistory = verify.parseHistory('[{:process 0 :type :invoke :f :enqueue :value [1 1]}]', {
  format: 'edn',
})
const start = { index: logIndex(0), term: term(0) }
const restored = {
  hardState: { term: start.term, vote: undefined, commitIndex: start.index },
  log: { base: start, entries: [] },
  applied: { ...start, membership: membershipOf([nodeId(1)]) },
}
const inWorld =
  (run: (world: SimulatedWorld, options: never) => unknown): Call =>
  async (_, options) => {
    let outcome: unknown
    await simulate({ seed: 1, durationMs: 10 }, async (world) => {
      outcome = Promise.try(run, world, options)
      await Promise.allSettled([outcome])
    })
    return outcome
  }

const middleware = Object.entries({ hono, express, fastify } as unknown as Record<
  string,
  typeof hono
>).flatMap(([name, entry]): [string, Call][] => [
  [`${name}.adminApp 1`, (dure, options) => entry.adminApp(dure, and({ authorize: ignore }, options))],
  [`${name}.idempotent 1`, (dure, options) => entry.idempotent(dure, and({ callerOf: ignore }, options))],
  [
    `${name}.rateLimit 1`,
    (dure, options) =>
      entry.rateLimit(dure.limiter('calls', { count: 1, perMs: 1_000 }), and({ key: ignore }, options)),
  ],
])

/** The calls of the other entries that work without a server. */
export const otherCalls: Record<string, Call> = {
  ...Object.fromEntries(middleware),
  // An engine does not connect until it is opened.
  'postgres.postgres 0': (_, options) => postgres(and({ url: 'postgres://db.invalid/a' }, options)),
  'etcd.etcd 0': (_, options) => etcd(and({ endpoints }, options)),
  'cassandra.cassandra 0': (_, options) => cassandra(and({ endpoints, dataCenter: 'a' }, options)),
  'kafka.kafka 0': (_, options) => kafka(and({ brokers: endpoints }, options)),
  'testing.crashTest 0': (_, options) =>
    testing.crashTest(and({ app: ignore, run: ignore, check: ignore }, options)),
  'guard 1': (_, options) => guard(ignore, options),
  'open 0': async (_, options) => (await open(and({ engine }, options))).close(),
  'testing.testDure 0': async (_, options) => (await testing.testDure(options)).close(),
  'placement.hashRing 1': (_, options) => hashRing(['a'], options),
  'new HybridClock 1': (_, options) => new HybridClock(() => 0, options),
  'new Raft 0': (_, options) =>
    new Raft(and({ ...raftDefaults, id: nodeId(1), random: Math.random }, options), restored),
  'new Simulation 0': (_, options) => new Simulation(and({ seed: 1 }, options)),
  'sim.simulate 0': (_, options) => simulate(and({ seed: 1, durationMs: 10 }, options), async () => {}),
  'SimulatedWorld.spawn 2': inWorld((world, options) => world.spawn('a', ignore, options)),
  'SimulatedWorld.until 1': inWorld((world, options) => world.until(() => true, options)),
  ...methodsOf(
    'Simulation',
    () => new Simulation({ seed: 1 }),
    { ...none('run', 'unleash'), spawn: ['a'], runUntil: [() => true], runAwaiting: [() => true] },
    { run: { untilMs: 1 }, unleash: { untilMs: 1 } },
  ),
  ...methodsOf(
    'verify',
    () => verify,
    {
      ...Object.fromEntries(
        Object.keys(verify)
          .filter((name) => /^check(?!Part$|Names$|s$)|^isolationHistoryOf|^strongestIsolation/.test(name))
          .map((name) => [name, [history]]),
      ),
      ...Object.fromEntries(['parseHistory', 'streamHistory'].map((name) => [name, [EMPTY_HISTORY]])),
      ...Object.fromEntries(['readHistory', 'readEvents'].map((name) => [name, [[EMPTY_HISTORY]]])),
      writeHistory: [history],
      checkIndependent: [keyedHistory, verify.checkQueue],
      checkLinearizable: [history, verify.models.register()],
    },
    {
      ...Object.fromEntries(
        ['parseHistory', 'streamHistory', 'readHistory', 'readEvents'].map((name) => [
          name,
          { format: 'edn' },
        ]),
      ),
      checkHistory: { model: 'list-append' },
      checkIsolation: { consistency: 'serializable' },
      checkTransactions: { workload: 'list-append' },
    },
  ),
}

/** Calls a method without an object, so it gets no further than the check of its options. */
const unbound = (
  type: { prototype: object; name: string },
  methods: Record<string, readonly unknown[]>,
  name = type.name,
) => methodsOf(name, () => type.prototype, methods)

const starters = { ...testing, openStores, nodeRuntime, sendTraces }
const starting = (call: string): [string, Call] => [
  `${call} 0`,
  (_, options) => (starters[call.split('.').at(-1) as 'sendTraces'] as (options: never) => unknown)(options),
]

/**
 * The calls that need a server, a file or a port. They are given no address, so they cannot succeed, and only an error
 * that names the option shows that it was refused.
 */
export const incompleteCalls: Record<string, Call> = {
  ...Object.fromEntries(
    ['sendTraces', 'sim.nodeRuntime', 'postgres.openStores']
      .concat('testing.testService')
      .concat('testing.testCluster', 'testing.testEtcd', 'testing.testMariadb', 'testing.testPostgres')
      .map(starting),
  ),
  'Dure.backup 1': (dure, options) => dure.backup('', options),
  'Dure.databases 0': (dure, options) => dure.databases(and({ primary: '' }, options)),
  ...unbound(RealTestCluster, none('open', 'leader'), 'TestCluster'),
  ...Object.fromEntries(
    ['Store.transaction 1', 'Stores.transaction 2'].map((name): [string, Call] => [
      name,
      (_, options) => inStoreTransaction(undefined as never, ignore, options),
    ]),
  ),
  ...unbound(SqlProjection, { upTo: [''] }),
  ...unbound(ShardedDatabase, { search: [''], rebalance: [[]] }),
  ...unbound(ShardedMariadb, { search: [''], rebalance: [[]] }),
  ...unbound(Stores, {
    ...none('rebalance', 'health', 'metrics', 'close'),
    move: [0, 'b'],
  }),
}

/** The parameters that have no test here, each with the reason. */
export const exemptions: readonly (readonly [RegExp, string])[] = [
  [
    /^(EventLog|Engine|Disk|PGliteDatabase|WorkloadClient)\.|\.around /,
    'Dure calls it, and users implement it',
  ],
  [/^new (?!HybridClock|Simulation |Raft )/, 'a method of Dure constructs it, or it is an error'],
  [/^Service\.fetch /, 'it allows the properties of HTTP clients, which service-fetch.test.ts tests'],
  [/^KeyValueStore\.(?!(get|getMany|put|delete|range|count|commit|watch|cursor|lease|close) )/, 'optional'],
]
