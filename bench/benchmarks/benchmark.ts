/** The parts of the `workers` benchmark. */
export const WORKER_ROWS = ['postgres', 'scaling', 'slow-jobs', 'cluster', 'backlog', 'keys', 'http'] as const
export type WorkerRow = (typeof WORKER_ROWS)[number]

/** The loads of the `postgres-steady` benchmark. */
export const STEADY_ROWS = [
  'arrivals',
  'keyed-arrivals',
  'many-workers',
  'snapshot',
  'high-rate',
  'busy-keys',
  'adjacent-keys',
  'defaults',
  'short-jobs',
] as const
export type SteadyRow = (typeof STEADY_ROWS)[number]

/** The stores and the parts of the `indexes` benchmark. */
export const INDEX_STORES = ['directory', 'cluster', 'postgres'] as const
export const INDEX_PARTS = ['puts', 'pages'] as const

/** The parts of the summary, in the order in which they run. */
export const SUMMARY_PARTS = [
  'postgres-arrivals',
  'postgres-keyed-arrivals',
  'postgres-many-workers',
  'postgres-snapshot',
  'postgres-busy-keys',
  'postgres-adjacent-keys',
  'postgres-defaults',
  'postgres-short-jobs',
  'speed',
  'processes',
  'locks',
  'contended-lock',
  'counter',
  'partitions',
  'search',
  'replica-reads',
  'feature-store',
  'failover',
  'stall',
  'rebuild',
  'idle-groups',
  'node-costs',
  'queue',
  'workers',
  'saga-sizes',
  'postgres-jobs',
  'postgres-backlog',
  'postgres-history',
  'postgres-locks-sagas',
  'postgres-clients',
  'blob-memory',
  'blob-writes',
  'blob-cluster',
  'blob-postgres',
] as const
export type SummaryPart = (typeof SUMMARY_PARTS)[number]

/** The settings passed to every benchmark. */
export interface Settings {
  /** The parent of all data directories. It is removed at the end. */
  readonly directory: string
  /** The run length: `full` as the goals specify, or shorter for a first look. */
  readonly mode: 'full' | 'normal' | 'quick'
  readonly contenders: readonly ('etcd' | 'dure')[]
  readonly inFlight: readonly number[]
  readonly operations: readonly ('put' | 'get')[]
  readonly rows: readonly WorkerRow[]
  readonly steadyRows: readonly SteadyRow[]
  readonly indexStores: readonly (typeof INDEX_STORES)[number][]
  readonly indexParts: readonly (typeof INDEX_PARTS)[number][]
  readonly summaryParts: readonly SummaryPart[]
  /** The `--output` file of an earlier summary. */
  readonly baseline: string | undefined
  readonly rounds: number | undefined
  readonly seconds: number | undefined
  /** Replaces the length of the warm-up before the first round. The summary shortens it. */
  readonly warmUpSeconds?: number
  readonly etcdConnections: number
  /** Prints one line of progress. */
  readonly progress: (line: string) => void
}

/** The results of a benchmark. */
export interface Report<Data = unknown> {
  readonly benchmark: string
  /** Plain data, for `--json`. */
  readonly data: Data
  /** The same results as Markdown. */
  readonly text: string
  /** Why the command must not exit with 0, although there are results. */
  readonly problem?: 'failed' | 'unavailable' | 'regressed' | undefined
}

/** One benchmark. It rejects with `CannotRun` if a prerequisite is missing. */
export type Benchmark = (settings: Settings) => Promise<Report>

/** Names a missing prerequisite and how to install it. The other benchmarks still run. */
export class CannotRun extends Error {
  override readonly name = 'CannotRun'
}
