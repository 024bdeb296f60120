/** The architecture as data: what each folder of `src/` may import, and where direct I/O is allowed. */
export interface Folder {
  readonly path: string
  /** Folders it may import besides itself; `*` for all. */
  readonly may: readonly string[]
  /** Folders of which it may import types only. */
  readonly mayTypes?: readonly string[]
}

/** Keeps instrumented drivers and sockets from tracing background work. */
const ownIo = 'src/tracing/own-io.ts'
const base = ['src/foundation', 'src/ports']
/** Everything that an application or a node loads. None of it imports `proof/` or `cli/`. */
const product = [
  ...base,
  'src/runtime',
  'src/tracing',
  'src/webhook',
  'src/drivers',
  'src/protocols',
  'src/cluster',
  'src/engines',
  'src/sql',
  'src/blocks',
  'src/metrics',
  'src/app',
]
/** Blocks know the runtime's interface, never an implementation of it. */
const belowBlocks = [...base, 'src/runtime/*.ts', 'src/tracing']

/** The longest path that matches decides. */
export const folders: readonly Folder[] = [
  { path: 'src/foundation', may: [] },
  { path: 'src/runtime', may: ['src/foundation', ownIo] },
  { path: 'src/protocols', may: ['src/foundation'] },
  { path: 'src/ports', may: ['src/foundation'] },
  { path: 'src/tracing', may: ['src/foundation'] },
  { path: 'src/webhook', may: ['src/foundation', 'src/runtime/node/warn.ts'] },
  {
    path: 'src/cluster/wire',
    // Limits and argument checks belong to the port, so that every engine and the wire reject the same input.
    may: ['src/foundation', 'src/ports/*/limits.ts', 'src/ports/*/version.ts', 'src/ports/*/validation.ts'],
    // It implements the framing interface of the Node runtime's network.
    mayTypes: ['src/protocols', 'src/ports', 'src/runtime/node/network/framing.ts'],
  },
  { path: 'src/cluster/storage', may: ['src/foundation', 'src/runtime'], mayTypes: ['src/protocols'] },
  {
    path: 'src/cluster/client',
    may: [...base, 'src/runtime', 'src/cluster/wire', 'src/protocols/partitions', 'src/protocols/placement'],
  },
  {
    path: 'src/cluster/node',
    may: [
      ...base,
      'src/runtime',
      'src/protocols',
      'src/cluster/wire',
      'src/cluster/storage',
      'src/cluster/client',
    ],
  },
  // It runs nodes as child processes, and knows only what they print.
  { path: 'src/cluster/supervisor', may: ['src/foundation', 'src/runtime/node/platform'] },
  { path: 'src/cluster/local', may: ['src/foundation', 'src/runtime', 'src/cluster/storage'] },
  { path: 'src/engines/core', may: base },
  { path: 'src/drivers', may: base },
  {
    path: 'src/engines/postgres',
    may: [...base, 'src/engines/core', 'src/drivers', ownIo, 'src/runtime/node/platform/private-files.ts'],
  },
  // Engines never import one another.
  { path: 'src/engines/*', may: [...base, 'src/engines/core', ownIo] },
  { path: 'src/blocks/core', may: belowBlocks },
  {
    path: 'src/blocks/transaction',
    // Keyspaces are the state that it reads and writes. It knows every other block only as a `Participant`.
    may: [...belowBlocks, 'src/blocks/core', 'src/blocks/keyspace'],
  },
  {
    path: 'src/blocks/queue/claim',
    // The claim loop knows none of its runners: neither the queue's worker nor sagas.
    may: [
      ...belowBlocks,
      'src/blocks/core',
      'src/blocks/limiter',
      'src/blocks/queue/*.ts',
      'src/blocks/queue/keys',
      'src/blocks/queue/dead-letter',
      'src/blocks/queue/pages',
    ],
  },
  {
    path: 'src/blocks/schedule',
    // The queue imports schedules, which know it only as a `ScheduledQueue`.
    may: [
      ...belowBlocks,
      'src/blocks/core',
      'src/blocks/election',
      'src/blocks/lock',
      'src/blocks/transaction',
    ],
  },
  { path: 'src/blocks', may: [...belowBlocks, 'src/blocks'] },
  {
    path: 'src/sql',
    may: [...belowBlocks, 'src/drivers', 'src/protocols/placement', 'src/blocks/core', 'src/blocks/election'],
  },
  { path: 'src/metrics', may: [...belowBlocks, 'src/blocks', 'src/sql'] },
  { path: 'src/app', may: product },
  // `adminApp` loads the console's server on its first request.
  { path: 'src/integrations', may: [...product, 'src/dashboard/api/admin'] },
  // Chart arithmetic, colours and type, shared by the dashboard and by test reports.
  { path: 'src/dashboard/ui/common', may: [] },
  { path: 'src/dashboard', may: [...product, 'src/dashboard', 'src/server'] },
  { path: 'src/server', may: product },
  { path: 'src/terminal', may: ['src/foundation'] },
  { path: 'src/transfer', may: [...product, 'src/terminal'] },
  { path: 'src/proof/verify', may: ['src/foundation'] },
  { path: 'src/proof', may: [...product, 'src/proof', 'src/terminal', 'src/dashboard/ui/common'] },
  // It starts the node's program by its path, as a child process.
  { path: 'src/proof/clusters', may: [...product, 'src/proof', 'src/cli/node/main.ts'] },
  { path: 'src/cli', may: ['*'] },
  { path: 'src/entries', may: [...product, 'src/integrations', 'src/dashboard', 'src/proof'] },
  // A file outside these folders needs a rule of its own.
  { path: 'src', may: [] },
]

/**
 * Operator tools do not know the row layouts of blocks. They read through a block's `inspect.ts`, and write through its public class or
 * its `admin.ts`.
 */
export const operatorTools = {
  folders: ['src/cli', 'src/transfer', 'src/server', 'src/dashboard', 'src/metrics'],
  restricted: ['src/blocks', 'src/sql'],
  may: [
    'src/blocks/core',
    'src/blocks/*/inspect.ts',
    'src/blocks/*/admin.ts',
    'src/sql/*/inspect.ts',
    // It only reads, but imports `inspect.ts` and so cannot be part of it.
    'src/blocks/saga/steps-in-doubt.ts',
    // Public classes, their options and their argument checks.
    'src/blocks/blob/blob-types.ts',
    'src/blocks/queue/remote/remote-types.ts',
    'src/blocks/keyspace/key-codec.ts',
    'src/blocks/keyspace/keyspace.ts',
    'src/blocks/keyspace/keyspace-guarantees.ts',
    'src/blocks/keyspace/create-keyspace.ts',
    'src/blocks/keyspace/page-size.ts',
    'src/blocks/keyspace/query/query.ts',
    'src/blocks/keyspace/value-codec.ts',
    'src/blocks/queue/handle/job-state.ts',
    'src/blocks/queue/queue.ts',
    'src/blocks/queue/queue-options.ts',
    'src/blocks/saga/saga.ts',
    'src/blocks/saga/saga-run.ts',
    'src/blocks/service/service.ts',
    'src/blocks/schedule/stored/stored-schedules.ts',
    'src/blocks/topic/topic.ts',
    'src/blocks/transaction/tx.ts',
    'src/blocks/topic/choreography.ts',
    'src/blocks/topic/stored-log/stored-event-log.ts',
    'src/sql/dialects/*/replicas/replicated-*.ts',
    'src/sql/replicas/sql-sessions.ts',
    // Work that a node or a command performs for a block.
    'src/blocks/link/replicate-changes.ts',
    'src/blocks/link/fenced-peer.ts',
    'src/blocks/blob/collect.ts',
    'src/blocks/core/sweeps.ts',
    'src/blocks/event-store/erase-copies.ts',
    'src/blocks/topic/abandoned-topics.ts',
    'src/blocks/topic/retention-requests.ts',
    'src/sql/two-phase/pending-branches.ts',
  ],
  mayTypes: [
    'src/blocks/link/link-progress.ts',
    'src/blocks/link/link-rows.ts',
    'src/blocks/service/breaker-rows.ts',
    'src/blocks/service/policy/breaker.ts',
  ],
} as const

/** Folders that may use clocks, sockets, files and processes directly. Everything else goes through a `Runtime`. */
export const directIoFolders: readonly string[] = [
  'src/runtime/node',
  'src/webhook',
  'src/drivers',
  'src/engines',
  'src/sql/dialects',
  'src/sql/replicas',
  'src/sql/shards',
  'src/cluster/node/backup/file',
  'src/cluster/storage/table/lmdb',
  'src/cluster/supervisor',
  'src/server',
  'src/dashboard',
  'src/cli',
  'src/transfer',
  'src/terminal',
  'src/cluster/local',
  'src/proof/service',
  'src/proof/test-dure',
  'src/proof/crash-test',
  'src/proof/clusters',
  'src/proof/runs',
  'src/proof/threads',
]

/** Modules of Node that are pure functions of their input. */
export const pureModules: readonly string[] = [
  // It follows a call through its awaits, and touches nothing outside.
  'node:async_hooks',
  'node:assert',
  'node:assert/strict',
  'node:buffer',
  'node:events',
  'node:util',
  'node:zlib',
]

/** Files that use a part of another module of Node that has no effect on a seeded run. */
export const pureUses: Readonly<Record<string, string>> = {
  // These only hash.
  'src/blocks/blob/download.ts': 'node:crypto',
  'src/blocks/blob/upload.ts': 'node:crypto',
  'src/blocks/core/saved-keys.ts': 'node:crypto',
  'src/blocks/queue/keys/group-rows.ts': 'node:crypto',
  'src/blocks/queue/keys/long-keys.ts': 'node:crypto',
  'src/blocks/saga/storage/derived-ids.ts': 'node:crypto',
  'src/blocks/service/derived-keys.ts': 'node:crypto',
  'src/blocks/topic/stored-log/erase-events.ts': 'node:crypto',
  'src/protocols/placement/virtual-nodes.ts': 'node:crypto',
  // It only asks whether the caller's stream has been read.
  'src/blocks/blob/whole-source.ts': 'node:stream',
  // It only follows promises, as `node:async_hooks` does.
  'src/blocks/saga/execution/late-awaits.ts': 'node:v8',
}

/** Where texts become dates, which is a pure function; the time of now is not to be had there either. */
export const readersOfDates: readonly string[] = [
  'src/foundation/retry-after.ts',
  'src/blocks/keyspace/indexes/index-value.ts',
  'src/blocks/event-store/copy-state.ts',
  'src/blocks/event-store/state-classes.ts',
  'src/blocks/event-store/state-json.ts',
  'src/blocks/keyspace/query/condition-template.ts',
  'src/blocks/keyspace/read-by-schema.ts',
  'src/blocks/queue/job-handler.ts',
  'src/blocks/queue/job-options.ts',
  'src/blocks/queue/new-jobs.ts',
  'src/blocks/queue/worker/handler-job.ts',
  'src/blocks/saga/steps.ts',
  'src/blocks/schedule/due-times.ts',
  'src/blocks/schedule/scheduled-run.ts',
  'src/blocks/schedule/stored/stored-schedules.ts',
  'src/proof/workloads/schedules/schedule-process.ts',
]

/** Packages with one home. */
export const packageHomes: Readonly<Record<string, readonly string[]>> = {
  '@bomb.sh/tab': ['src/cli'],
  '@exodus/bytes': ['src/transfer/formats'],
  '@hono/node-server': ['src/server', 'src/dashboard/api'],
  '@opentelemetry/api': ['src/tracing'],
  '@peculiar/x509': ['src/cli/certificates'],
  'reflect-metadata': ['src/cli/certificates'],
  'fast-string-width': ['src/terminal'],
  'cassandra-driver': ['src/engines/cassandra'],
  commander: ['src/cli', 'src/server'],
  croner: ['src/blocks/schedule'],
  'lru-cache': ['src/blocks/cache'],
  'cross-spawn': ['src/runtime/node/platform'],
  'csv-parse': ['src/transfer/formats'],
  'csv-stringify': ['src/transfer/formats'],
  hono: ['src/server', 'src/dashboard/api', 'src/integrations/hono.ts'],
  koffi: ['src/runtime/node'],
  lmdb: ['src/cluster/storage/table/lmdb'],
  '@platformatic/kafka': ['src/engines/kafka'],
  mysql2: ['src/sql/dialects/mariadb'],
  'pg-connection-string': ['src/drivers/postgres'],
  pg: [
    // Only for the types of the clients that it passes to the application.
    'src/app/stores',
    'src/drivers/postgres',
    'src/engines/postgres',
    'src/proof/test-dure/sql',
    'src/sql/dialects/postgres',
  ],
}

/** The package's entries; the only files that may pass on what others declare. */
export const packageEntries: readonly string[] = [
  'index',
  'sim',
  'testing',
  'verify',
  'raft',
  'placement',
  'clocks',
  'crdt',
  'etcd',
  'postgres',
  'kafka',
  'cassandra',
  'databases',
  'hono',
  'express',
  'fastify',
].map((name) => `src/entries/${name}.ts`)

/** What starts by itself besides tests. */
export const programs: readonly string[] = [
  'src/cli/main.ts',
  'src/cli/maelstrom/testing/program-process.ts',
  'src/cli/node/main.ts',
  'bench/main.ts',
  'bench/storage/spike.ts',
  'test/engines/all/conformance/write-engines-page.ts',
  'test/pages/print-listing.ts',
  'test/catch-up/run.ts',
  'test/mutants/catch-up/search-process.ts',
  'test/mutants/model/search-process.ts',
  'test/mutants/narration/search-process.ts',
  'test/mutants/run.ts',
  'test/compatibility/data/write-blocks-data.ts',
  'test/compatibility/docs/write-docs.ts',
  'test/support/releases/pack-release.ts',
  'test/fuzz/longer.ts',
  'test/fuzz/same-input.ts',
  'test/platforms/imitate.ts',
  'test/tooling/bundler/bundle-programs.ts',
  'test/tooling/suites/real-world-guard.ts',
  'test/tooling/suites/remove-directories.ts',
  'test/tooling/suites/run-directory.ts',
  'test/tooling/bundler/quiet-logger.ts',
  'test/soak/main.ts',
  'test/soak/worker.ts',
  'test/tooling/suites/print-jobs.ts',
  'test/tooling/suites/processor-time.ts',
  'test/tooling/suites/run-tier.ts',
  'bench/storage/storage-bench.ts',
  'vitest.config.ts',
]

export const linesMax = 500
