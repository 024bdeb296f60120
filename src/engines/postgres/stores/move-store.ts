import { randomUUID } from 'node:crypto'
import { addAbortListener } from 'node:events'
import { messageOf } from '../../../foundation/error-details.ts'
import { DureError } from '../../../foundation/errors.ts'
import { aborted } from '../../core/call.ts'
import type { Warn } from '../warnings.ts'
import { createCatalogSql, requireArrivingSql } from './catalog.ts'
import { compareChecksums, readChecksums } from './checksums.ts'
import { type CopyOptions, copySchemas, rehearseCopy } from './copy-schemas.ts'
import { LockedStore } from './locked-store.ts'
import { findDifferences, findObstacles, obstaclesError } from './obstacles.ts'
import { watchForSilence } from './silence.ts'
import type { StoreDirectory } from './store-directory.ts'
import type { PlaceOn } from './survey.ts'

export interface MoveProgress {
  readonly store: number
  readonly from: string
  readonly to: string
  /** The store is paused from `sealing` until `cleaning` begins. */
  readonly step: 'checking' | 'sealing' | 'copying' | 'verifying' | 'opening' | 'cleaning'
  readonly copiedBytes: number
}

export interface MoveOptions {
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
  async settleAll(count: number): Promise<string[]> {
    const survey = await this.#directory.survey()
    const results: PromiseSettledResult<string>[] = []
    for (let number = 0; number < count; number++) {
      const home = survey.hostOf(number)?.server
      const isSettled =
        home !== undefined &&
        survey
          .placesOf(number)
          .every(({ state, server, move }) => move === null && (state !== 'open' || server === home))
      // A store that cannot be settled must not keep the later ones paused.
      results.push(...(await Promise.allSettled([isSettled ? home : this.#settleOne(number)])))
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
      await using store = await LockedStore.lock(this.#directory, number)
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
      await check(store, copying)
      isSealing = true
      return await this.#move(store, open, copying, report)
    } catch (cause) {
      const error = options.signal?.aborted ? aborted(options.signal) : (signal?.reason ?? cause)
      // This mover's own session may linger on a target that hangs, and undoing needs only the source.
      const outcome = isSealing
        ? await this.#settleOne(number, { skipsBusy: true }).then(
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

  async #move(store: LockedStore, open: PlaceOn, copying: CopyOptions, report: Report): Promise<StoreMove> {
    const { prefix } = this.#directory
    const { source, target, signal } = copying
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
    const original = readChecksums(source, store.schemas)
    // It is awaited below, unless the copy fails first.
    original.catch(() => undefined)
    await copySchemas(copying, requireArrivingSql(prefix, arriving), (count) =>
      report('copying', (copiedBytes += count)),
    )

    report('verifying', copiedBytes)
    const rows = compareChecksums(await original, await readChecksums(target, store.schemas))
    signal?.throwIfAborted()
    // This commit decides the move.
    await store.put({ ...sealed, state: 'left', generation: open.generation + 1 })

    report('opening', copiedBytes)
    await store.settle()
    const pausedMs = Math.round(performance.now() - startMs)

    report('cleaning', copiedBytes)
    await target.query(analyzeSql(store))
    await this.#settle(store)
    return { store: store.number, from, to, rows, copiedBytes, pausedMs }
  }

  async #settleOne(number: number, locking?: { readonly skipsBusy: boolean }): Promise<string> {
    await using store = await LockedStore.lock(this.#directory, number, locking)
    return (await this.#settle(store)).server
  }

  async #settle(store: LockedStore): Promise<PlaceOn> {
    const open = await store.settle()
    const { problem } = store.survey.statusOf(store.number)
    if (open === undefined || problem !== undefined)
      throw new DureError('unavailable', problem!, { retryable: true })
    for (const leftover of await store.removeLeftovers(open))
      this.#warn({ event: 'store-copy-left' }, leftover)
    return open
  }
}

type Report = (step: MoveProgress['step'], copiedBytes: number) => void

async function check(store: LockedStore, copying: CopyOptions): Promise<void> {
  const { source, target, schema, applicationSchema } = copying
  const to = target.host.server
  const obstacles = [...(await findObstacles(source, copying)), ...(await findDifferences(source, target))]
  if (!store.survey.placesOf(store.number).some(({ server }) => server === to)) {
    const taken = await target.query('select nspname from pg_namespace where nspname in ($1, $2)', [
      schema,
      applicationSchema,
    ])
    obstacles.push(...taken.map(({ nspname }) => `${to} has a schema ${nspname} that no move has created`))
  }
  if (obstacles.length > 0) throw obstaclesError(`store ${store.number} cannot move to ${to}`, obstacles)
  // A store that was restored must notice that before it is adopted.
  await source.query(`select "${schema}".check_origin()`)
  await rehearseCopy(copying)
}

/** A restore leaves the planner without statistics. */
const analyzeSql = ({ schemas: { schema, applicationSchema } }: LockedStore): string => `do $analyze$ begin
  execute (select 'analyze (skip_locked) ' || string_agg(oid::regclass::text, ', ') from pg_class
    where relnamespace in (to_regnamespace('"${schema}"'), to_regnamespace('"${applicationSchema}"')) and relkind = 'r');
end $analyze$`
