import { isStatementAborted } from '../../../drivers/postgres/server-errors.ts'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { type StoreSchemas, schemasOf } from '../schema/store-schemas.ts'
import { seal, sealSql, unsealSql } from '../seal.ts'
import { type Catalog, type Place, putPlaceSql, readCatalog } from './catalog.ts'
import type { StoreDirectory } from './store-directory.ts'
import { StoreSession } from './store-session.ts'
import { type PlaceOn, Survey } from './survey.ts'

/** The session of a killed mover keeps its lock until its statement ends. */
const LOCK_MS = 10_000
/** Emptying a copy can deadlock with the last statements of its clients, so it yields before the server would cancel one. */
const REMOVAL_LOCK_MS = 400
const REMOVAL_ATTEMPTS = 5

/**
 * One store, locked on every server that responds. Only the holder of these locks changes the store's places, each on
 * the session that has the lock, so a mover that has lost a lock can change nothing there.
 */
export class LockedStore implements AsyncDisposable {
  readonly number: number
  readonly schemas: StoreSchemas
  /** It stays current, because every change passes through this object. */
  readonly survey: Survey
  readonly #prefix: string
  readonly #sessions = new Map<string, StoreSession>()

  private constructor({ prefix, servers }: StoreDirectory, number: number) {
    this.number = number
    this.#prefix = prefix
    this.schemas = schemasOf(prefix, number)
    this.survey = new Survey(servers)
  }

  /** With `skipsBusy`, a server on which the lock is taken counts as one that does not respond. */
  static async lock(
    directory: StoreDirectory,
    number: number,
    { skipsBusy = false } = {},
  ): Promise<LockedStore> {
    const { answers, errors } = await directory.survey()
    const store = new LockedStore(directory, number)
    // All processes lock in the same order.
    for (const server of directory.servers) {
      const host = answers.get(server)?.host
      store.survey.errors.set(server, errors.get(server))
      if (host === undefined) continue
      try {
        const session = await StoreSession.open(host, store.schemas.schema)
        store.#sessions.set(server, session)
        await session.lock(LOCK_MS)
        const catalog = await readCatalog(session.run, directory.prefix)
        if (catalog !== undefined) store.survey.answers.set(server, { host, catalog })
      } catch (error) {
        store.survey.errors.set(server, error)
        if (!(error instanceof DureError) || skipsBusy) continue
        await store[Symbol.asyncDispose]()
        throw error
      }
    }
    return store
  }

  /** Errors: `unavailable` if the server did not respond. */
  sessionOn(server: string): StoreSession {
    if (this.survey.answers.has(server)) return this.#sessions.get(server)!
    throw new DureError('unavailable', this.survey.problemOf(server), { retryable: true })
  }

  catalogOf(server: string): Catalog {
    return this.survey.answers.get(server)!.catalog
  }

  /** Writes a place, in one transaction with the statements `firstSql`. */
  async put(place: PlaceOn, firstSql = ''): Promise<void> {
    await this.sessionOn(place.server).query(`${firstSql}; ${putPlaceSql(this.#prefix, place)}`)
    this.#remember(place)
  }

  async seal(place: PlaceOn, signal: AbortSignal | undefined): Promise<void> {
    const session = this.sessionOn(place.server)
    await seal(session.run, this.#sealing, putPlaceSql(this.#prefix, place), signal).catch(
      (cause: unknown) => {
        throw signal?.aborted ? cause : session.errorOf(cause)
      },
    )
    this.#remember(place)
  }

  /** Finishes a move that was decided, and undoes one that was not. Returns the place of the open store, if there is one. */
  async settle(): Promise<PlaceOn | undefined> {
    const places = this.survey.placesOf(this.number)
    const [newest] = places
    const opened = { state: 'open', peer: null, move: null } as const
    const { schema } = this.schemas
    if (newest?.state === 'sealed') await this.put({ ...newest, ...opened }, unsealSql(schema))
    const arriving = places.find(({ state, move }) => state === 'arriving' && move === newest!.move)
    if (newest?.state === 'left' && arriving !== undefined) {
      // The store keeps its identity, so it does not take itself for a restored backup.
      const adopt = `select "${schema}".record_origin((select id from "${schema}".origin))`
      await this.put(
        { ...arriving, ...opened, generation: newest.generation },
        `${unsealSql(schema)}; ${adopt}`,
      )
    }
    // A server that was restored from an older backup has a second open copy. Its data stays, for an operator.
    for (const place of places.slice(1))
      if (place.state === 'open' && place.generation < newest!.generation) await this.seal(place, undefined)
    const [current] = this.survey.placesOf(this.number)
    return current?.state === 'open' ? current : undefined
  }

  /** Removes the data that moves have left on other servers than that of `open`. Returns what it could not remove. */
  async removeLeftovers(open: PlaceOn): Promise<string[]> {
    const problems: string[] = []
    for (const place of this.survey.placesOf(this.number)) {
      if (place.move === null) continue
      const emptied = { ...place, state: 'left', peer: open.server, move: null } as const
      await this.#empty(emptied).catch((error: unknown) => {
        problems.push(
          `store ${this.number} has left a sealed copy on ${place.server} (${messageOf(error)}): the next rebalance removes it`,
        )
      })
    }
    return problems
  }

  sever(): void {
    for (const session of this.#sessions.values()) session.sever()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#sessions.values()].map((session) => session[Symbol.asyncDispose]()))
  }

  get #sealing() {
    return {
      ...this.schemas,
      message: `store ${this.number} is moving or has moved: dure stores status shows where it is`,
    }
  }

  async #empty(place: PlaceOn): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.put(place, this.#emptySql())
      } catch (error) {
        if (attempt === REMOVAL_ATTEMPTS || !isStatementAborted((error as Error).cause)) throw error
      }
    }
  }

  /** The store's own schema stays, sealed and empty, so that no client takes it for a new store. */
  #emptySql(): string {
    const { schema, applicationSchema } = this.schemas
    const script = `drop schema if exists "${applicationSchema}" cascade; drop function if exists "${schema}".sealed cascade;
      do $truncate$ begin
        execute (select 'truncate ' || string_agg(oid::regclass::text, ', ') from pg_class where relnamespace = '"${schema}"'::regnamespace and relkind = 'r');
      end $truncate$;
      ${sealSql(this.#sealing, REMOVAL_LOCK_MS)}`
    return `set local lock_timeout = ${REMOVAL_LOCK_MS};
      do $empty$ begin if to_regnamespace('"${schema}"') is not null then execute $script$${script}$script$; end if; end $empty$`
  }

  #remember({ server, ...place }: PlaceOn): void {
    const { host, catalog } = this.survey.answers.get(server)!
    const places: Place[] = [...catalog.places.filter(({ store }) => store !== place.store), place]
    this.survey.answers.set(server, { host, catalog: { ...catalog, places } })
  }
}
