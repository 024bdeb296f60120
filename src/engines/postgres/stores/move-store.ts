import { randomUUID } from 'node:crypto'
import { addAbortListener } from 'node:events'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { aborted } from '../../core/call.ts'
import type { Warn } from '../warnings.ts'
import { createCatalogSql, requireArrivingSql } from './catalog.ts'
import { checkMove } from './checks/check-move.ts'
import { obstaclesError } from './checks/obstacles.ts'
import { compareChecksums, readChecksums } from './checksums.ts'
import { type CopyOptions, prepareCopy, rehearseCopy } from './copy-schemas.ts'
import { keptSchemaOf, markKeptSql } from './kept-copy.ts'
import { obstaclesOfOldCopy, readStoreStatus } from './lineage.ts'
import { LockedStore } from './locked-store.ts'
import { cleanUp, keptBecause, pruneCopy, type ReopenResult, reopenCopy } from './old-copies.ts'
import { watchForSilence } from './silence.ts'
import type { StoreDirectory } from './store-directory.ts'
import type { PlaceOn, Survey } from './survey.ts'

export interface MoveProgress {
  readonly store: number
  readonly from: string
  readonly to: string
  /** The store is paused from `sealing` until `cleaning` begins. */
  readonly step: 'checking' | 'sealing' | 'copying' | 'verifying' | 'opening' | 'cleaning'
  readonly copiedBytes: number
}

export interface MoveOptions {
  /**
   * Moves a store although the target differs in a way that can change results, such as its time zone. Each difference is
   * then logged.
   */
  readonly acceptDifferences?: boolean | undefined
  /** Called at each step, and often while copying. */
  readonly onProgress?: ((progress: MoveProgress) => void) | undefined
  /** Undoes the move that is in progress, or finishes it if its copy has been verified. The error says where the store is. */
  readonly signal?: AbortSignal | undefined
}

/** A finished move. */
export interface StoreMove {
  readonly store: number
  readonly from: string
  readonly to: string
  /** The rows that were verified, in Dure's tables and yours. */
  readonly rows: number
  readonly copiedBytes: number
  readonly pausedMs: number
}

/** Moves stores between servers. DESIGN.md describes the steps, and what a crash leaves after each. */
export class Mover {
  readonly #directory: StoreDirectory
  readonly #warn: Warn

  constructor(directory: StoreDirectory, warn: Warn) {
    this.#directory = directory
    this.#warn = warn
  }

  /** Finishes or undoes every interrupted move, and returns the server of each store. */
  async settleAll(count: number, { signal }: MoveOptions): Promise<string[]> {
    const survey = await this.#directory.survey()
    const results: PromiseSettledResult<string>[] = []
    for (let number = 0; number < count; number++) {
      const home = survey.hostOf(number)?.server
      const isSettled =
        home !== undefined &&
        survey
          .placesOf(number)
          .every(
            ({ state, server, peer, move }) =>
              move === null && (state !== 'open' || (server === home && peer === null)),
          )
      // A store that cannot be settled must not keep the later ones paused.
      results.push(
        ...(await Promise.allSettled([isSettled ? home : this.#settleOne(this.#lock(number, signal))])),
      )
    }
    return results.map((result) => {
      if (result.status === 'rejected') throw result.reason
      return result.value
    })
  }

  /** Returns undefined if the store is already there. */
  async move(number: number, to: string, options: MoveOptions): Promise<StoreMove | undefined> {
    let { signal } = options
    let isSealing = false
    try {
      signal?.throwIfAborted()
      await using store = await this.#lock(number, signal)
      const open = await this.#settle(store)
      if (open.server === to) return undefined
      const [source, target] = [store.sessionOn(open.server), store.sessionOn(to)]
      using silence = watchForSilence([source.host, target.host])
      signal = signal === undefined ? silence.signal : AbortSignal.any([signal, silence.signal])
      using _severing = addAbortListener(signal, () => store.sever())
      const copying = { ...store.schemas, source, target, signal }
      const report: Report = (step, copiedBytes) =>
        options.onProgress?.({ store: number, from: open.server, to, step, copiedBytes })
      report('checking', 0)
      await this.#check(store, copying, options)
      const searchPath = await rehearseCopy(copying)
      isSealing = true
      return await this.#move(store, open, { ...copying, searchPath }, report)
    } catch (cause) {
      const error = options.signal?.aborted ? aborted(options.signal) : (signal?.reason ?? cause)
      // This mover's own session may linger on a target that hangs, and undoing needs only the source.
      const outcome = isSealing
        ? await this.#settleOne(LockedStore.lock(this.#directory, number, { skipsBusy: true })).then(
            (server) => ({ server, note: `Store ${number} is open on ${server}` }),
            (failure: unknown) => ({
              server: to,
              note: `The move could not be finished or undone: ${messageOf(failure)}`,
            }),
          )
        : { server: undefined, note: `Store ${number} was not moved` }
      if (!(error instanceof DureError)) throw error
      const { code, message, retryable } = error
      throw new DureError(code, `${message}\n${outcome.note}`, {
        cause,
        retryable,
        outcome: outcome.server === to ? 'unknown' : 'failed',
      })
    }
  }

  /**
   * Removes the kept and outdated copies of stores that are open elsewhere. It warns of each copy that stays, and uses
   * `notify` for one that only lacks a proof.
   */
  async prune(
    count: number,
    signal?: AbortSignal,
    notify: Warn = this.#warn,
  ): Promise<{ readonly store: number; readonly server: string }[]> {
    const survey = await this.#directory.survey()
    const warn = (message: string): void => this.#warn({ event: 'store-copy-kept' }, message)
    for (const server of survey.silentServers) warn(`${survey.problemOf(server)}, so it was not pruned`)
    const pruned = []
    for (let store = 0; store < count; store++) {
      for (const { server } of prunablePlacesOf(survey, store)) {
        if (signal?.aborted) throw aborted(signal)
        try {
          const { isPruned, notice } = await this.#pruneOne(store, server, survey, signal)
          if (isPruned) pruned.push({ store, server })
          if (notice !== undefined)
            notify({ event: 'store-copy-kept' }, keptBecause({ store, server }, notice))
        } catch (error) {
          warn(keptBecause({ store, server }, messageOf(error)))
        }
      }
    }
    return pruned
  }

  async reopen(number: number, server: string, signal?: AbortSignal): Promise<ReopenResult> {
    await using store = await this.#lock(number, signal)
    return await reopenCopy(store, server)
  }

  async #pruneOne(
    number: number,
    server: string,
    before: Survey,
    signal?: AbortSignal,
  ): Promise<{ readonly isPruned: boolean; readonly notice?: string | undefined }> {
    if (before.hostOf(number) === undefined)
      throw new DureError('unavailable', before.statusOf(number).problem!)
    await using store = await this.#lock(number, signal)
    const open = await store.settle()
    if (open === undefined) throw new DureError('unavailable', store.survey.statusOf(number).problem!)
    // The backup on which the operator relies cannot have the new copy.
    if (open.generation !== before.placesOf(number)[0]!.generation)
      throw new DureError('unavailable', 'the store has moved just now')
    const place = prunablePlacesOf(store.survey, number).find((each) => each.server === server)
    // Another process has removed or replaced the copy.
    if (place === undefined) return { isPruned: false }
    const notice = await pruneCopy(store, place, open)
    return { isPruned: notice === undefined, notice }
  }

  #lock(number: number, signal?: AbortSignal): Promise<LockedStore> {
    const onMigration = (): void =>
      this.#warn(
        { event: 'store-move-waiting' },
        `store ${number} is being migrated: waiting for that to end`,
      )
    return LockedStore.lock(this.#directory, number, { signal, onMigration })
  }

  async #check(store: LockedStore, copying: CopyOptions, { acceptDifferences }: MoveOptions): Promise<void> {
    const { source, target, schema, applicationSchema } = copying
    const to = target.host.server
    const findings = await checkMove(source, target, copying)
    const obstacles = [...findings.obstacles, ...(await obstaclesOfOldCopy(store.survey, store.number, to))]
    if (!store.survey.placesOf(store.number).some(({ server }) => server === to)) {
      const names = [schema, applicationSchema, keptSchemaOf(schema)]
      const taken = await target.query('select nspname from pg_namespace where nspname = any($1)', [names])
      obstacles.push(...taken.map(({ nspname }) => `${to} has a schema ${nspname} that no move has created`))
    }
    if (obstacles.length > 0) throw obstaclesError(`store ${store.number} cannot move to ${to}`, obstacles)
    if (findings.differences.length > 0 && !acceptDifferences)
      throw obstaclesError(
        `store ${store.number} would behave differently on ${to}. Remove these differences, or accept them with acceptDifferences or --accept-differences`,
        findings.differences,
      )
    for (const warning of [...findings.differences, ...findings.warnings])
      this.#warn(
        { event: 'store-move-differs' },
        `store ${store.number} may behave differently on ${to}: ${warning}`,
      )
    // A store that was restored must notice that before it is adopted.
    await source.query(`select "${schema}".check_origin()`)
  }

  async #move(store: LockedStore, open: PlaceOn, copying: Copying, report: Report): Promise<StoreMove> {
    const { prefix } = this.#directory
    const { source, target, signal, searchPath } = copying
    const [from, to, move] = [open.server, target.host.server, randomUUID()]
    await target.query(createCatalogSql(prefix, { ...store.catalogOf(from).layout!, server: to, plan: null }))

    report('sealing', 0)
    const startMs = performance.now()
    const sealed = { ...open, state: 'sealed', peer: to, move } as const
    await store.seal(sealed, signal)

    report('copying', 0)
    const arriving = { ...sealed, server: to, state: 'arriving', peer: from } as const
    await store.put(arriving)
    let copiedBytes = 0
    const copy = await prepareCopy(copying, { first: requireArrivingSql(prefix, arriving), searchPath })
    const original = readChecksums(source, store.schemas)
    // It is awaited below, unless the copy fails first.
    original.catch(() => undefined)
    await copy((count) => report('copying', (copiedBytes += count)))

    report('verifying', copiedBytes)
    const rows = compareChecksums(await original, await readChecksums(target, store.schemas))
    signal?.throwIfAborted()
    const generation = await store.nextGeneration(from)
    // This commit decides the move.
    await store.put({ ...sealed, state: 'left', generation }, markKeptSql(store.schemas))

    report('opening', copiedBytes)
    await store.settle()
    const pausedMs = Math.round(performance.now() - startMs)

    report('cleaning', copiedBytes)
    await this.#settle(store)
    return { store: store.number, from, to, rows, copiedBytes, pausedMs }
  }

  async #settleOne(locking: Promise<LockedStore>): Promise<string> {
    await using store = await locking
    return (await this.#settle(store)).server
  }

  async #settle(store: LockedStore): Promise<PlaceOn> {
    const open = await store.settle()
    // A kept copy with rows of its own stops no move, but the advice on an outdated one depends on its lineage.
    if (open === undefined || store.survey.statusOf(store.number).problem !== undefined) {
      const { problem } = await readStoreStatus(store.survey, store.number)
      throw new DureError('unavailable', problem!, { retryable: true })
    }
    const hasMoved = store.survey
      .placesOf(store.number)
      .some(({ state, move }) => state === 'left' && move !== null)
    if (hasMoved) await store.sessionOn(open.server).query(analyzeSql(store))
    await cleanUp(store, open, this.#warn)
    return open
  }
}

type Report = (step: MoveProgress['step'], copiedBytes: number) => void

interface Copying extends CopyOptions {
  readonly searchPath: string
}

/** The open place is among them if a mover of 0.6.0 has brought the store back, and left the remains of a kept copy. */
const prunablePlacesOf = (survey: Survey, store: number): PlaceOn[] => [
  ...survey.placesOf(store).filter(({ server }) => survey.copyOn(server, store)?.isKept),
  ...survey.outdatedPlacesOf(store),
]

/** A restore leaves the planner without statistics. */
const analyzeSql = ({ schemas: { schema, applicationSchema } }: LockedStore): string => `do $analyze$ begin
  execute (select 'analyze (skip_locked) ' || string_agg(oid::regclass::text, ', ') from pg_class
    where relnamespace in (to_regnamespace('"${schema}"'), to_regnamespace('"${applicationSchema}"')) and relkind in ('r', 'p', 'm')
      -- A partitioned table includes its partitions.
      and not relispartition);
end $analyze$`
