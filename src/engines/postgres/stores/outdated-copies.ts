import { messageOf } from '../../../foundation/error-details.ts'
import { Call } from '../../core/call.ts'
import { durableCommitsSql } from '../durability.ts'
import { isPrivilegeError } from '../schema/migration.ts'
import { schemasOf } from '../schema/store-schemas.ts'
import { refusesWritesSql, seal, unsealSql } from '../seal.ts'
import type { Warn } from '../warnings.ts'
import { FENCE_WORDS, isFenceSql, isMarkedOutdatedSql, markOutdatedSql } from './catalog.ts'
import { storeLockSql } from './store-session.ts'
import type { PlaceOn, Survey } from './survey.ts'

const STATEMENT_MS = 60_000
const CLOSE_MS = 2_000
/** The custom SQLSTATE with which a change of a seal ends that is no longer needed. */
const NOT_NEEDED = 'DU090'

interface Messages {
  readonly finding: string
  readonly done: string
  readonly failed: (reason: string) => string
}

/** What an application does about the outdated copies that its surveys find. No call waits for it. */
export class OutdatedCopies {
  readonly #warn: Warn
  readonly #retry: () => void
  readonly #running = new Map<string, Promise<void>>()
  /** A failure is reported once for each copy. */
  readonly #failed = new Set<string>()
  #isClosed = false

  /** `retry` asks for another survey. */
  constructor(warn: Warn, retry: () => void) {
    this.#warn = warn
    this.#retry = retry
  }

  /**
   * Marks the copy, for processes that start while `newer` is down. If this survey has reached the newer copy, it also
   * seals the outdated one, for processes that are using it. Otherwise the newer one may turn out to be lost.
   */
  fence(survey: Survey, place: PlaceOn, newer: PlaceOn): void {
    const { store, server, peer } = place
    const mustSeal =
      survey.placesOf(store)[0]!.server !== server && survey.copyOn(server, store)?.isSealed === false
    if (peer !== null && !mustSeal) return
    this.#start(place, () => markAndSeal(survey, place, newer.server, mustSeal), {
      finding: `store ${store} has an outdated copy on ${server}, and a newer one on ${newer.server}`,
      done: `It is now ${mustSeal ? 'sealed' : 'marked as outdated'}: see dure stores status`,
      failed: (reason) => `It still accepts writes (${reason}): run dure stores rebalance, which seals it`,
    })
  }

  /** Takes back the seal of `fence`, once all servers have answered that the newer copy is lost. The mark stays. */
  release(survey: Survey, place: PlaceOn): void {
    const { store, server, peer } = place
    if (survey.hostOf(store) === undefined || !survey.copyOn(server, store)?.isFenced) return
    // A survey is no snapshot, so another one must confirm that no copy was reopened meanwhile.
    this.#start(place, () => unseal(survey, place).finally(this.#retry), {
      finding: `store ${store} was sealed on ${server}, because ${peer} had a newer copy, which is lost`,
      done: 'It accepts writes again: see dure stores status',
      failed: (reason) => `It is still sealed (${reason}): run dure stores rebalance, which opens it`,
    })
  }

  #start(place: PlaceOn, change: () => Promise<boolean>, { finding, done, failed }: Messages): void {
    const key = `${place.store} ${place.server} ${place.generation}`
    if (this.#isClosed) return
    if (this.#running.has(key)) return this.#retry()
    const report = (outcome: string): void =>
      this.#warn({ event: 'store-copy-outdated' }, `${finding}. ${outcome}`)
    const changing = change().then(
      (hasChanged) => {
        this.#failed.delete(key)
        if (hasChanged) report(done)
      },
      (error: unknown) => {
        if (this.#isClosed) return
        if (!isPrivilegeError(error)) this.#retry()
        if (!this.#failed.has(key)) report(failed(messageOf(error)))
        this.#failed.add(key)
      },
    )
    this.#running.set(
      key,
      changing.finally(() => this.#running.delete(key)),
    )
  }

  /** It waits briefly, so that a short-lived process also finishes its seals. */
  async close(): Promise<void> {
    this.#isClosed = true
    if (this.#running.size > 0) await new Call(CLOSE_MS).waitForShared(Promise.all(this.#running.values()))
  }
}

/** Returns false if another process was first, or the survey was stale, as one that overlaps a move can be. */
async function markAndSeal(
  survey: Survey,
  place: PlaceOn,
  newer: string,
  mustSeal: boolean,
): Promise<boolean> {
  const { prefix } = survey
  const run = survey.answers.get(place.server)!.host.runner(STATEMENT_MS)
  const marked = await run(markOutdatedSql(prefix, place, newer))
  if (!mustSeal) return marked.length > 0
  const schemas = schemasOf(prefix, place.store)
  const firstSql = requireMarkSql(prefix, place, `not ${hasSealSql(schemas.schema, refusesWritesSql)}`)
  const message = `store ${place.store} has moved, and ${FENCE_WORDS}: dure stores status shows where it is`
  return wasNeeded(seal(run, { ...schemas, message, firstSql }))
}

function unseal({ prefix, answers }: Survey, place: PlaceOn): Promise<boolean> {
  const { schema } = schemasOf(prefix, place.store)
  const run = answers.get(place.server)!.host.runner(STATEMENT_MS)
  return wasNeeded(
    run(`set transaction isolation level read committed;
      ${requireMarkSql(prefix, place, hasSealSql(schema, isFenceSql))}; ${unsealSql(schema)}`),
  )
}

const hasSealSql = (
  schema: string,
  conditionOn: (row: string) => string,
): string => `exists (select from pg_proc
  where pronamespace = to_regnamespace('"${schema}"') and proname = 'sealed' and ${conditionOn('pg_proc')})`

/** The lock excludes commands, which may reopen this copy, and other processes. */
const requireMarkSql = (prefix: string, place: PlaceOn, conditionSql: string): string =>
  `select ${durableCommitsSql(true)}, pg_advisory_xact_lock(${storeLockSql('move', schemasOf(prefix, place.store).schema)});
    do $needed$ begin
      if not (${isMarkedOutdatedSql(prefix, place)} and ${conditionSql}) then raise sqlstate '${NOT_NEEDED}'; end if;
    end $needed$`

async function wasNeeded(change: Promise<unknown>): Promise<boolean> {
  try {
    await change
    return true
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === NOT_NEEDED) return false
    throw error
  }
}
