/** The plan of the house, as data: what each folder of `src/` may import, and the only doors to the outside. */
export interface Folder {
  readonly path: string
  /** Folders it may import besides itself; `*` for all. */
  readonly may: readonly string[]
  /** Folders of which it may import types only. */
  readonly mayTypes?: readonly string[]
}

/** The longest path that matches decides. */
export const folders: readonly Folder[] = [
  { path: 'src/foundation', may: [] },
  { path: 'src/runtime', may: ['src/foundation'] },
  // What the pages have in common that we make: arithmetic of charts, colours, type.
  { path: 'src/dashboard/ui/common', may: [] },
  { path: 'src/protocols', may: ['src/foundation'] },
  {
    path: 'src/cluster/wire',
    // Limits and argument checks are the port's own, so that every engine and the wire refuse the same.
    may: ['src/foundation', 'src/ports/*/limits.ts', 'src/ports/*/version.ts', 'src/ports/*/validation.ts'],
    // It implements the framing that the network of the Node runtime asks for.
    mayTypes: ['src/protocols', 'src/ports', 'src/runtime/node/framing.ts'],
  },
  { path: 'src/cluster/storage', may: ['src/foundation', 'src/runtime'], mayTypes: ['src/protocols'] },
  { path: 'src/ports', may: ['src/foundation'] },
  {
    path: 'src/cluster/node',
    may: [
      ...[
        'src/foundation',
        'src/runtime',
        'src/protocols',
        'src/cluster/wire',
        'src/cluster/storage',
        'src/ports',
      ],
      'src/cluster/client',
    ],
  },
  {
    path: 'src/cluster/client/remote',
    may: ['src/foundation', 'src/runtime', 'src/cluster/wire', 'src/ports', 'src/cluster/client'],
  },
  // What the embedded engine and the remote client share: the client's half of the protocol, without storage.
  {
    path: 'src/cluster/client',
    may: ['src/foundation', 'src/runtime', 'src/cluster/wire', 'src/ports', 'src/protocols/partitions'],
  },
  // What engines for outside systems have in common.
  { path: 'src/engines/core', may: ['src/foundation', 'src/ports', 'src/protocols/placement'] },
  // An engine for an outside system; engines never import one another.
  { path: 'src/engines/*', may: ['src/foundation', 'src/ports', 'src/engines/core'] },
  // Spans for OpenTelemetry, and the header that ties them together.
  { path: 'src/tracing', may: ['src/foundation'] },
  // Blocks know the runtime's interface, never what implements it.
  { path: 'src/blocks', may: ['src/foundation', 'src/ports', 'src/runtime/*.ts', 'src/tracing'] },
  { path: 'src/proof/verify', may: ['src/foundation'] },
  // What starts clusters for tests, ours and users': real processes, and simulated ones.
  {
    path: 'src/proof/clusters',
    may: [
      ...[
        'src/foundation',
        'src/runtime',
        'src/cluster/storage',
        'src/ports',
        'src/engines',
        'src/blocks',
        'src/proof',
      ],
      ...['src/app/dure.ts', 'src/server/main.ts', 'src/cluster/supervisor'],
    ],
  },
  // It uses every block as an application does.
  {
    path: 'src/proof/operations',
    may: [
      ...['src/foundation', 'src/runtime', 'src/protocols', 'src/cluster/storage', 'src/ports'],
      ...['src/engines', 'src/blocks', 'src/proof', 'src/app/dure.ts'],
    ],
  },
  {
    path: 'src/proof',
    may: [
      ...[
        'src/foundation',
        'src/runtime',
        'src/protocols',
        'src/cluster/wire',
        'src/cluster/storage',
        'src/ports',
      ],
      ...['src/engines', 'src/blocks', 'src/proof', 'src/dashboard/ui/common'],
    ],
  },
  // Nodes as child processes; it knows of a node what its process says.
  { path: 'src/cluster/supervisor', may: ['src/foundation'] },
  { path: 'src/server', may: ['*'] },
  { path: 'src/cli', may: ['*'] },
  // The package's own entries, `src/entries/index.ts` and its like.
  { path: 'src', may: ['*'] },
]

/** Where the outside may be touched directly. */
export const doors: readonly string[] = [
  'src/runtime/node',
  'src/server',
  'src/cli',
  'src/proof/clusters',
  'src/proof/runs',
  'src/proof/threads',
  'src/cluster/storage/table/lmdb',
  'bench',
  'examples',
]

/** Engines without a driver of their own: they live on a `Runtime`. */
export const enginesOnRuntime: readonly string[] = [
  'src/cluster/node',
  'src/cluster/client/remote',
  'src/cluster/client',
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
  // It only hashes.
  'src/blocks/saga/saga-rows.ts': 'node:crypto',
  // It only follows promises, as `node:async_hooks` does.
  'src/blocks/saga/late-awaits.ts': 'node:v8',
}

/** Where texts become dates, which is a pure function; the time of now is not to be had there either. */
export const readersOfDates: readonly string[] = [
  'src/blocks/event-store/copy-state.ts',
  'src/blocks/event-store/state-classes.ts',
  'src/blocks/event-store/state-json.ts',
  'src/blocks/keyspace/read-by-schema.ts',
  'src/blocks/saga/steps.ts',
  'src/blocks/schedule/due-times.ts',
  'src/blocks/schedule/schedule.ts',
]

/** Packages with one home. */
export const packageHomes: Readonly<Record<string, readonly string[]>> = {
  '@bomb.sh/tab': ['src/cli'],
  '@hono/node-server': ['src/server'],
  '@opentelemetry/api': ['src/tracing'],
  'cassandra-driver': ['src/engines/cassandra'],
  commander: ['src/cli', 'src/server'],
  croner: ['src/blocks/schedule'],
  hono: ['src/server', 'src/integrations/hono.ts'],
  koffi: ['src/runtime/node'],
  lmdb: ['src/cluster/storage/table/lmdb'],
  '@platformatic/kafka': ['src/engines/kafka'],
  mysql2: ['src/sql/dialects/mariadb'],
  pg: ['src/engines/postgres'],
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
].map((name) => `src/${name}.ts`)

/** What starts by itself besides tests. */
export const programs: readonly string[] = [
  'src/cli/main.ts',
  'src/cli/maelstrom/testing/program-process.ts',
  'src/server/main.ts',
  'bench/main.ts',
  'bench/storage/spike.ts',
  'test/conformance/write-engines-page.ts',
  'test/mutants/run.ts',
  'test/promises/data/write-blocks-data.ts',
  'test/promises/data/write-data.ts',
  'test/promises/release/pack-release.ts',
  'test/promises/surface/write-surface.ts',
  'test/fuzz/longer.ts',
  'test/fuzz/same-input.ts',
  'test/programs/bundle-programs.ts',
  'test/programs/quiet-logger.ts',
  'test/proof/write-runs.ts',
  'bench/storage/storage-bench.ts',
  'vitest.config.ts',
]

export const linesMax = 500
