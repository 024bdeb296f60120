import type { PoolClient, QueryConfig, QueryResult, Submittable } from 'pg'

/** A statement that Dure adds before or after the application's query, in the same round trip. */
export interface ExtraStatement {
  readonly text: string
  readonly values?: string[]
  /** If the statement has a name, each connection parses and plans it only once. A name must always refer to the same text. */
  readonly name?: string | undefined
}

export interface Pipeline {
  /**
   * Statements to send before the application's query. Must be empty if that query is a named prepared statement,
   * because pg would mistake their ParseComplete messages for the query's.
   */
  readonly before: readonly ExtraStatement[]
  readonly config: string | QueryConfig
  readonly values: unknown[] | undefined
  readonly after: readonly ExtraStatement[]
}

interface DataRow {
  readonly fields: readonly (string | null)[]
}

interface Progress {
  /** How many statements have succeeded. The server skips all that follow an error. */
  completed: number
  /** The last row of each extra statement that returned rows, indexed by its position among all statements. */
  readonly rows: (DataRow['fields'] | undefined)[]
}

type PipelineCallback = (
  error: unknown,
  result: QueryResult | undefined,
  progress: Readonly<Progress>,
) => void

/** The methods of pg's low-level connection that send the messages of PostgreSQL's extended query protocol. */
type Wire = Record<'close' | 'parse' | 'bind' | 'execute' | 'sync', (message?: object) => void>

/** The methods of pg's `Query` that its types leave out. */
interface Query extends Submittable {
  requiresPreparation(): boolean
  prepare(wire: Wire): void
  /** pg calls this after it has bound the query's parameters. */
  _getRows(wire: Wire): void
  handleRowDescription(message: unknown): void
  handleDataRow(message: DataRow): void
  handleCommandComplete(message: unknown, wire: Wire): void
}

type QueryClass = new (config: unknown, values: unknown, done: unknown) => Query

const METHODS = [
  'requiresPreparation',
  'prepare',
  '_getRows',
  'handleRowDescription',
  'handleDataRow',
  'handleCommandComplete',
]
const UNSUPPORTED_OPTIONS = ['rows', 'portal', 'query_timeout', 'binary']

const classByDriver = new WeakMap<QueryClass, ReturnType<typeof extend>>()
const namesByClient = new WeakMap<PoolClient, Set<string>>()

/**
 * Whether a query can be pipelined with other statements. False for drivers with other internals, such as pg-native,
 * and for query options that pg would treat differently in a pipeline.
 */
export const canPipeline = (client: PoolClient, config: string | QueryConfig = ''): boolean =>
  classOf(client) !== undefined &&
  !(client as { readonly binary?: boolean }).binary &&
  (typeof config === 'string' || !UNSUPPORTED_OPTIONS.some((option) => option in config))

/**
 * Sends all statements in one round trip, and returns the result of the application's query, which must be a single
 * statement.
 */
export function sendPipeline(client: PoolClient, pipeline: Pipeline, done: PipelineCallback): void {
  let prepared = namesByClient.get(client)
  if (prepared === undefined) namesByClient.set(client, (prepared = new Set()))
  client.query(new (classOf(client)!)(pipeline, prepared, done))
}

function classOf(client: PoolClient) {
  const Base = (client.constructor as { readonly Query?: QueryClass }).Query
  if (Base === undefined) return undefined
  if (!classByDriver.has(Base) && METHODS.every((method) => method in Base.prototype))
    classByDriver.set(Base, extend(Base))
  return classByDriver.get(Base)
}

/**
 * Joins all statements into one simple-protocol query, if the application's query has no values and Dure's statements
 * are already prepared. That is cheaper for the server than a pipeline.
 */
function joinedSql({ before, config, values, after }: Pipeline, prepared: Set<string>): string | undefined {
  if (before.length > 0 || typeof config !== 'string' || values?.length) return undefined
  let text = config
  for (const { name, values: given = [] } of after) {
    const list = given.join()
    if (name === undefined || !prepared.has(name) || !/^[\d,]+$/.test(list)) return undefined
    // Start on a new line, in case the application's SQL ends with a `--` comment.
    text += `\n;execute ${name}(${list})`
  }
  return text
}

const extend = (Base: QueryClass) =>
  class PipelinedQuery extends Base {
    readonly #pipeline: Pipeline
    readonly #prepared: Set<string>
    readonly #progress: Progress
    readonly #isJoined: boolean

    constructor(pipeline: Pipeline, prepared: Set<string>, done: PipelineCallback) {
      const { config, values } = pipeline
      const progress = { completed: 0, rows: [] }
      const joined = joinedSql(pipeline, prepared)
      let isAnswered = false
      // Older releases of pg store the callback on the config object. `Object.create` keeps the caller's object
      // unchanged.
      super(
        typeof config === 'string' ? (joined ?? config) : Object.create(config),
        values,
        (error: unknown, result?: QueryResult) => {
          // Ignore a second call: pg calls back twice when it cannot serialize a value.
          if (isAnswered) return
          isAnswered = true
          // Forget which statements are prepared, because after an error the server may have skipped preparing them.
          if (error) prepared.clear()
          done(error, result, progress)
        },
      )
      this.#pipeline = pipeline
      this.#prepared = prepared
      this.#progress = progress
      this.#isJoined = joined !== undefined
    }

    override requiresPreparation(): boolean {
      return !this.#isJoined
    }

    override prepare(wire: Wire): void {
      for (const extra of this.#pipeline.before) this.#send(wire, extra)
      super.prepare(wire)
    }

    override _getRows(wire: Wire): void {
      wire.execute()
      for (const extra of this.#pipeline.after) this.#send(wire, extra)
      wire.sync()
    }

    override handleRowDescription(message: unknown): void {
      if (this.#progress.completed === this.#pipeline.before.length) super.handleRowDescription(message)
    }

    override handleDataRow(message: DataRow): void {
      if (this.#progress.completed === this.#pipeline.before.length) super.handleDataRow(message)
      else this.#progress.rows[this.#progress.completed] = message.fields
    }

    override handleCommandComplete(message: unknown, wire: Wire): void {
      if (this.#progress.completed++ === this.#pipeline.before.length)
        super.handleCommandComplete(message, wire)
    }

    #send(wire: Wire, { name, text, values }: ExtraStatement): void {
      if (name === undefined) wire.parse({ text })
      else if (!this.#prepared.has(name)) {
        // First deallocate any prepared statement with this name, because behind a connection pooler another client may
        // have created one. It is not an error if none exists.
        wire.close({ type: 'S', name })
        wire.parse({ name, text })
        this.#prepared.add(name)
      }
      wire.bind({ statement: name, values })
      wire.execute()
    }
  }
