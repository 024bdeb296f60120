import type { Client } from 'cassandra-driver'
import type { Logger } from '../../foundation/logger.ts'
import { withoutSpans } from '../../tracing/own-io.ts'
import { keyspaceOf } from './entities.ts'
import { TOMBSTONE_ADVICE } from './failures.ts'
import type { Settings } from './options.ts'

export type EngineLog = Pick<Logger, 'warn'>

/** The code of each process warning, by the name of its log event. */
const CODES = {
  'bucket-too-large': 'DURE_BUCKET_TOO_LARGE',
  'too-many-tombstones': 'DURE_TOO_MANY_TOMBSTONES',
} as const

const TOMBSTONES_INTERVAL_MS = 10 * 60_000
const SIZE_INTERVAL_MS = 60 * 60_000
const PARTITION_BYTES_MAX = 100e6
/** A node refreshes these estimates of its own token ranges every five minutes. Every role may read them. */
const FIND_SIZE =
  "select max(mean_partition_size) as bytes from system.size_estimates where keyspace_name = ? and table_name = 'items'"

/** Announces that a store's table approaches a limit of Cassandra. It has no timer: an idle store does nothing. */
export class LimitWarnings {
  readonly #settings: Settings
  readonly #log: EngineLog | undefined
  #tombstonesDueMs = 0
  #sizeDueMs = 0

  constructor(settings: Settings, log: EngineLog | undefined) {
    this.#settings = settings
    this.#log = log
  }

  /** Forwards the tombstone warning that Cassandra attached to a response, if there is one. */
  forwardTombstones(warnings: readonly string[] | undefined, values: readonly unknown[]): void {
    const warning = warnings?.find((each) => each.includes('tombstone'))
    if (warning === undefined || performance.now() < this.#tombstonesDueMs) return
    this.#tombstonesDueMs = performance.now() + TOMBSTONES_INTERVAL_MS
    // The rest of the warning repeats the query, with keys that may be personal data.
    const [finding] = warning.split(' for query ')
    // A statement's first binary parameter is a key, or the beginning of one.
    const key = values.find((value) => Buffer.isBuffer(value))
    const keyspace = key && keyspaceOf(key)
    const scan = keyspace === undefined ? 'a scan' : `a scan of the keyspace ${keyspace}`
    this.#warn(
      { event: 'too-many-tombstones', ...(keyspace && { keyspace }) },
      `Cassandra warns of ${scan} in ${this.#settings.table}: "${finding}". Lists fail once they pass tombstone_failure_threshold, 100,000 by default: ${TOMBSTONE_ADVICE}`,
    )
  }

  /** Reads one node's estimate of the size of a partition in the background, if that is due. */
  checkSize(client: Client): void {
    if (performance.now() < this.#sizeDueMs) return
    this.#sizeDueMs = performance.now() + SIZE_INTERVAL_MS
    withoutSpans(() => client.execute(FIND_SIZE, [this.#settings.keyspace])).then(
      ({ rows }) => this.#warnOfSize(rows[0]?.bytes?.toNumber() ?? 0),
      // The estimate is only advice, and some hosted services lack it. The store's calls report an outage.
      () => undefined,
    )
  }

  #warnOfSize(sizeBytes: number): void {
    if (sizeBytes <= PARTITION_BYTES_MAX) return
    const remedy =
      this.#settings.partitionAt === undefined
        ? 'use dure keyspace copy to move the data to a table with partitionAt, or with more buckets'
        : 'divide the entities, for example by putting a date before the separator of their keys'
    this.#warn(
      { event: 'bucket-too-large', sizeBytes },
      `Cassandra estimates that a partition of ${this.#settings.table} holds ${Math.round(sizeBytes / 1e6)} MB, and reads, compaction and repair slow down above ${PARTITION_BYTES_MAX / 1e6} MB: ${remedy}`,
    )
  }

  #warn(fields: { readonly event: keyof typeof CODES; readonly [name: string]: unknown }, message: string) {
    this.#log?.warn({ ...fields, where: 'cassandra', table: this.#settings.table }, message)
    process.emitWarning(message, { type: 'DureWarning', code: CODES[fields.event] })
  }
}
