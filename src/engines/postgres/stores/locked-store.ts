import { isStatementAborted } from '../../../drivers/postgres/server-errors.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { RunSql } from '../schema/migration.ts'
import { type StoreSchemas, schemasOf } from '../schema/store-schemas.ts'
import { type Sealing, seal, unsealSql } from '../seal.ts'
import { type Catalog, putPlaceSql, readCatalog } from './catalog.ts'
import { adoptSealSql, recordSealSql } from './history.ts'
import { dropKeptSchemaSql, emptySql, isHiddenSql } from './kept-copy.ts'
import { Standbys } from './standbys.ts'
import type { StoreDirectory } from './store-directory.ts'
import { type LockOptions, StoreSession } from './store-session.ts'
import { type PlaceOn, Survey } from './survey.ts'

/** The session of a killed mover keeps its lock until its statement ends. */
const LOCK_MS = 10_000
const ATTEMPTS_MAX = 5
const EPOCH = '2026-01-01Z'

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
  readonly #standbys = new Map<string, Standbys>()

  private constructor({ prefix, servers }: StoreDirectory, number: number) {
    this.number = number
    this.#prefix = prefix
    this.schemas = schemasOf(prefix, number)
    this.survey = new Survey(servers, prefix)
  }

  /** With `skipsBusy`, a server on which the lock is taken counts as one that does not respond. */
  static async lock(
    directory: StoreDirectory,
    number: number,
    { skipsBusy = false, ...waiting }: LockOptions & { readonly skipsBusy?: boolean } = {},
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
        store.#standbys.set(server, new Standbys(session, directory.hostsOf(server)))
        await session.lock(LOCK_MS, waiting)
        await store.#readCatalog(session, session.run)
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

  standbysOf(server: string): Standbys {
    return this.#standbys.get(server)!
  }

  /** It follows the clock, so that it also exceeds the generations that a lost server has issued. */
  async nextGeneration(server: string): Promise<number> {
    const [row] = await this.sessionOn(server).query(
      `select extract(epoch from now() - '${EPOCH}')::int as seconds`,
    )
    return Math.max(Number(row!.seconds), (this.survey.placesOf(this.number)[0]?.generation ?? 0) + 1)
  }

  catalogOf(server: string): Catalog {
    return this.survey.answers.get(server)!.catalog
  }

  /** Writes a place, in one transaction with the statements `firstSql`. */
  async put(place: PlaceOn, firstSql = ''): Promise<void> {
    const session = this.sessionOn(place.server)
    await session.query(`${firstSql}; ${putPlaceSql(this.#prefix, place)}`)
    await this.#readCatalog(session)
  }

  /** Like `put`, for statements that yield to the last readers of a sealed copy. */
  async putWhenUnused(place: PlaceOn, firstSql: string): Promise<void> {
    for (let attempt = 1; ; attempt++) {
      try {
        return await this.put(place, firstSql)
      } catch (error) {
        if (attempt === ATTEMPTS_MAX || !isStatementAborted((error as Error).cause)) throw error
      }
    }
  }

  /** Seals the source of a move. */
  seal(place: PlaceOn, signal: AbortSignal | undefined): Promise<void> {
    const { schema } = this.schemas
    // A mover of 0.6.0 that has brought the store back here has left the remains of a kept copy.
    return this.#seal(
      place,
      this.#sealing,
      `${dropKeptSchemaSql(schema)}; ${recordSealSql(schema, place)}`,
      signal,
    )
  }

  /** Unseals a copy. */
  open(place: PlaceOn, { firstSql = '', lastSql = '' } = {}): Promise<void> {
    const { schema } = this.schemas
    return this.putWhenUnused(
      { ...place, state: 'open', peer: null, move: null },
      `${firstSql}; ${dropKeptSchemaSql(schema)}; ${unsealSql(schema)}; ${lastSql}`,
    )
  }

  empty(place: PlaceOn): Promise<void> {
    return this.putWhenUnused(place, emptySql(this.#sealing))
  }

  /** Finishes a move that was decided, and undoes one that was not. Returns the place of the open store, if there is one. */
  async settle(): Promise<PlaceOn | undefined> {
    const { survey, number } = this
    const [newest, ...older] = survey.placesOf(number)
    if (newest === undefined) return undefined
    const isNoLongerOutdated = newest.peer !== null && survey.hostOf(number) !== undefined
    // The seal proves later that the copy on the target has nothing of its own.
    if (newest.state === 'sealed')
      await this.open(newest, { firstSql: adoptSealSql(this.schemas.schema, newest) })
    else if (isNoLongerOutdated) await this.open(newest)
    const arriving = older.find(({ state, move }) => state === 'arriving' && move === newest.move)
    if (newest.state === 'left' && arriving !== undefined) await this.#finishMove(arriving, newest.generation)
    const [current] = survey.placesOf(number)
    // The data of an outdated copy stays, for an operator.
    const message = `store ${number} has moved, and this copy is outdated: dure stores status shows where it is`
    const sealing = { ...this.schemas, message }
    for (const place of survey.outdatedPlacesOf(number)) {
      if (place.peer !== null && survey.copyOn(place.server, number)?.isSealed) continue
      await this.#seal({ ...place, peer: current!.server }, sealing, dropKeptSchemaSql(this.schemas.schema))
    }
    return survey.hostOf(number) && current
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

  async #seal(place: PlaceOn, sealing: Sealing, alsoSql: string, signal?: AbortSignal): Promise<void> {
    const session = this.sessionOn(place.server)
    await seal(session.run, sealing, `${alsoSql}; ${putPlaceSql(this.#prefix, place)}`, signal).catch(
      (cause: unknown) => {
        throw signal?.aborted ? cause : session.errorOf(cause)
      },
    )
    await this.#readCatalog(session)
  }

  async #finishMove(arriving: PlaceOn, generation: number): Promise<void> {
    const { schema } = this.schemas
    const target = this.sessionOn(arriving.server)
    // The copy was committed on another session.
    await this.#readCatalog(target)
    const hidden = await target.query(`select where ${isHiddenSql(schema)}`)
    // A failover of the target has lost the copy, and perhaps later commits. Only an operator may reopen the source.
    if (hidden.length > 0 || this.survey.copyOn(arriving.server, this.number) === undefined)
      return this.put({ ...arriving, state: 'left', move: null })
    // The store keeps its identity, so it does not take itself for a restored backup.
    const lastSql = `select "${schema}".record_origin((select id from "${schema}".origin))`
    await this.open({ ...arriving, generation }, { lastSql })
  }

  async #readCatalog(session: StoreSession, run: RunSql = (text) => session.query(text)): Promise<void> {
    const { host } = session
    const catalog = await readCatalog(run, this.#prefix)
    if (catalog !== undefined) this.survey.answers.set(host.server, { host, catalog })
  }
}
