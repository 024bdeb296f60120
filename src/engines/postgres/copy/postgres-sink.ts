import { setTimeout as sleep } from 'node:timers/promises'
import { compareBytes } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import {
  formatError,
  isCurrentFormat,
  STORE_FORMAT,
  type StoredFormat,
} from '../../../ports/key-value/store-format.ts'
import type { StoreRecord } from '../../../ports/key-value/store-records.ts'
import { UNFINISHED_FORMAT } from '../schema/format.ts'
import { lockKeySql } from '../schema/lock-function.ts'
import { readSchemaState, setUpSchema } from '../schema/migration.ts'
import { formatValueOf, storedFormatOf } from '../schema/stored-format.ts'
import { CopySession, type SchemaAddress, serverError } from './copy-session.ts'

/**
 * How long to wait for other clients of the target schema to disconnect. A client can still appear connected for 3
 * seconds after it closes, until its row in the table `expirer` times out.
 */
const DISCONNECT_MS = 4_000
const POLL_MS = 100

/**
 * Writes a copy of a store into an empty schema. Records must arrive in the order of `RecordSnapshot.records`. They are
 * inserted directly into the tables, so rows keep their versions and the change feed stays empty.
 *
 * During the copy, a special value in the column `state.format` keeps applications from opening the schema, and
 * `state.history` holds a fingerprint of the source data. Each batch commits separately, so an interrupted copy can
 * resume after the largest stored key.
 */
export class PostgresSink {
  readonly #session: CopySession
  readonly #schemaName: string
  /** When an interrupted copy is resumed, the last key that it wrote. Rows without a TTL up to this key are skipped. */
  #resumeAfter: Uint8Array | undefined
  #commitsAtBegin = 0

  private constructor(session: CopySession, schemaName: string) {
    this.#session = session
    this.#schemaName = schemaName
  }

  /**
   * Connects to the schema that a copy will fill, without writing to it. Errors: `invalid` if the schema has data, or
   * another copy is filling it.
   */
  static async open(address: SchemaAddress): Promise<PostgresSink> {
    const session = await CopySession.open(address)
    const sink = new PostgresSink(session, address.schema)
    try {
      const lock = `select pg_try_advisory_lock(${lockKeySql(`'copy ${address.schema}'`)})::int`
      if ((await session.number(lock)) === 0)
        throw new DureError(
          'invalid',
          `another copy or restore is writing to ${session.name}: wait for it to end`,
        )
      if (await session.hasTable('state')) await sink.#requireEmpty()
      return sink
    } catch (error) {
      await session.close()
      throw error
    }
  }

  /** Creates the schema, and checks that this role may fill it. */
  async prepare(): Promise<void> {
    const session = this.#session
    const { schema } = session
    await readSchemaState(session.run, this.#schemaName)
      .then((found) => setUpSchema(session.run, this.#schemaName, found))
      .catch((cause: unknown) => {
        throw serverError(session.name, cause)
      })
    await session.query(`select ${schema}.check_origin()`)
    await session.query(`insert into ${schema}.entry select * from ${schema}.entry where false`)
  }

  /**
   * Prepares the schema for a copy of the data that `fingerprint` identifies. Rows left by an interrupted copy are kept
   * if they are from the same data, and removed otherwise. Returns the number of rows kept.
   */
  async begin(fingerprint: string): Promise<number> {
    const session = this.#session
    const { schema } = session
    await this.prepare()
    await this.#locked(async () => {
      await this.#requireEmpty()
      const [state] = await session.query(`select history, commits from ${schema}.state`)
      this.#commitsAtBegin = Number(state!.commits)
      // When resuming a copy, remove the rows with a TTL so that they are copied again: some may have expired in the
      // source since. Remove all rows if they came from other data.
      await this.#remove(state!.history === fingerprint ? 'due is not null' : 'true')
      await session.query(`update ${schema}.state set format = ${UNFINISHED_FORMAT}, history = $1`, [
        fingerprint,
      ])
    })
    const [last] = await session.query(`select key from ${schema}.entry order by key desc limit 1`)
    this.#resumeAfter = last?.key as Uint8Array | undefined
    return session.count('entry')
  }

  async write(records: readonly StoreRecord[]): Promise<void> {
    const session = this.#session
    const after = this.#resumeAfter
    const sequences = records.filter((record) => record.kind === 'sequence')
    const rows = records
      .filter((record) => record.kind === 'row')
      .filter(({ key, ttlMs }) => after === undefined || ttlMs !== undefined || compareBytes(key, after) > 0)
    if (sequences.length > 0) {
      await session.query(
        `insert into ${session.schema}.sequence (key, last) select * from unnest($1::bytea[], $2::bigint[])`,
        [sequences.map(({ key }) => bufferOf(key)), sequences.map(({ last }) => last)],
      )
    }
    if (rows.length === 0) return
    await session.query(
      `insert into ${session.schema}.entry (key, value, version, due)
        select key, value, version, now() + ttl_ms * interval '1 millisecond'
        from unnest($1::bytea[], $2::bytea[], $3::bigint[], $4::float8[]) as copied (key, value, version, ttl_ms)`,
      [
        rows.map(({ key }) => bufferOf(key)),
        rows.map(({ value }) => bufferOf(value)),
        rows.map(({ version }) => version),
        rows.map(({ ttlMs }) => ttlMs ?? null),
      ],
    )
  }

  /** Reads back all copied records, including rows whose TTL has passed since they were copied. */
  records(): AsyncIterable<readonly StoreRecord[]> {
    return this.#session.records('true')
  }

  /**
   * Marks the copy as complete, so that programs can open the schema. New versions and fencing tokens start above
   * `counter`. A restored backup keeps its format, and so may need a migration first.
   */
  async finish(counter: number, format: StoredFormat): Promise<void> {
    const session = this.#session
    const { schema } = session
    await session.query(`analyze ${schema}.entry`)
    await this.#locked(async () => {
      await this.#requireNoCommits()
      await session.query(
        `select setval('${schema}.lease_id_seq', greatest($1, nextval('${schema}.lease_id_seq')))`,
        [counter],
      )
      await session.query(
        `update ${schema}.state set commits = greatest(commits, $1), compacted = greatest(commits, $1)`,
        [counter],
      )
      // The rows were inserted without regard to the watermarks of expiry.
      await session.query(`delete from ${schema}.swept`)
      await this.#unmark(formatValueOf(format))
    })
  }

  /** Discards what was copied, leaving an empty store. Refuses if a program has written rows of its own. */
  discard(): Promise<void> {
    return this.#locked(async () => {
      await this.#requireNoCommits()
      await this.#remove('true')
      await this.#unmark(STORE_FORMAT)
    })
  }

  close(): Promise<void> {
    return this.#session.close()
  }

  async #requireNoCommits(): Promise<void> {
    const session = this.#session
    const { schema } = session
    if ((await session.number(`select commits from ${schema}.state`)) !== this.#commitsAtBegin) {
      const advice = 'stop the programs that use it, drop the schema, and run the command again'
      throw new DureError(
        'comparison-failed',
        `a program wrote to ${session.name} while it was being filled: ${advice}`,
      )
    }
  }

  async #unmark(format: number): Promise<void> {
    const { schema } = this.#session
    await this.#session.query(
      `update ${schema}.state set format = ${format}, history = gen_random_uuid()::text`,
    )
  }

  async #remove(condition: string): Promise<void> {
    const { schema } = this.#session
    await this.#session.query(
      `delete from ${schema}.entry where ${condition}; delete from ${schema}.sequence`,
    )
  }

  async #requireEmpty(): Promise<void> {
    const session = this.#session
    const { schema, name } = session
    const format = await session.number(`select format from ${schema}.state`)
    if (format === UNFINISHED_FORMAT) return
    const rows =
      (await session.count('entry')) + (await session.count('sequence')) + (await session.count('staged'))
    if (rows > 0) {
      const advice = 'name an empty database, or a new schema with --to-schema'
      throw new DureError(
        'invalid',
        `${name} is not empty (rows: ${rows}), and is never overwritten: ${advice}`,
      )
    }
    if (!isCurrentFormat(storedFormatOf(format))) throw formatError(name, storedFormatOf(format))
    const deadlineMs = performance.now() + DISCONNECT_MS
    while ((await session.count('expirer', 'due > clock_timestamp()')) > 0) {
      if (performance.now() > deadlineMs)
        throw new DureError(
          'invalid',
          `a program is connected to ${name}: stop it, and run the command again`,
        )
      await sleep(POLL_MS)
    }
  }

  /**
   * Calls `run` in a transaction that holds the schema's commit lock. If it fails, the transaction is rolled back by
   * `close`.
   */
  async #locked(run: () => Promise<void>): Promise<void> {
    const lockKey = lockKeySql(`'${this.#schemaName}'`)
    await this.#session.query(
      `begin isolation level read committed; select pg_advisory_xact_lock(${lockKey})`,
    )
    await run()
    await this.#session.query('commit')
  }
}

const bufferOf = (bytes: Uint8Array): Buffer => Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength)
