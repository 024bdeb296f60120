import { messageOf } from '../../../foundation/error-details.ts'
import { Call } from '../../core/call.ts'
import { durableCommitsSql } from '../durability.ts'
import { isPrivilegeError } from '../schema/migration.ts'
import { schemasOf } from '../schema/store-schemas.ts'
import { refusesWritesSql, seal } from '../seal.ts'
import type { Warn } from '../warnings.ts'
import { isMarkedOutdatedSql, markOutdatedSql } from './catalog.ts'
import { storeLockSql } from './store-session.ts'
import type { PlaceOn, Survey } from './survey.ts'

const STATEMENT_MS = 60_000
const CLOSE_MS = 2_000
/** The custom SQLSTATE with which a seal ends that is no longer needed. */
const NOT_NEEDED = 'DU090'

export const outdatedMessageOf = (store: number): string =>
  `store ${store} has moved, and this copy is outdated: dure stores status shows where it is`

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
    const { store, server, generation, peer } = place
    const mustSeal =
      survey.placesOf(store)[0]!.server !== server && survey.copyOn(server, store)?.isSealed === false
    const key = `${store} ${server} ${generation}`
    if (this.#isClosed || (peer !== null && !mustSeal)) return
    if (this.#running.has(key)) return this.#retry()
    const report = (outcome: string): void =>
      this.#warn(
        { event: 'store-copy-outdated' },
        `store ${store} has an outdated copy on ${server}, and a newer one on ${newer.server}. ${outcome}`,
      )
    const fencing = markAndSeal(survey, place, newer.server, mustSeal).then(
      (hasChanged) => {
        if (hasChanged)
          report(`It is now ${mustSeal ? 'sealed' : 'marked as outdated'}: see dure stores status`)
      },
      (error: unknown) => {
        if (this.#isClosed) return
        if (!isPrivilegeError(error)) this.#retry()
        if (!this.#failed.has(key))
          report(`It still accepts writes (${messageOf(error)}): run dure stores rebalance, which seals it`)
        this.#failed.add(key)
      },
    )
    this.#running.set(
      key,
      fencing.finally(() => this.#running.delete(key)),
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
  // The lock excludes commands, which may reopen this copy, and the seals of other processes.
  const firstSql = `select ${durableCommitsSql(true)}, pg_advisory_xact_lock(${storeLockSql('move', schemas.schema)});
    do $needed$ begin
      if not ${isMarkedOutdatedSql(prefix, place)} or exists (select from pg_proc
        where pronamespace = to_regnamespace('"${schemas.schema}"') and proname = 'sealed' and ${refusesWritesSql('pg_proc')})
      then raise sqlstate '${NOT_NEEDED}'; end if;
    end $needed$`
  try {
    await seal(run, { ...schemas, message: outdatedMessageOf(place.store), firstSql })
    return true
  } catch (error) {
    if ((error as { readonly code?: unknown }).code === NOT_NEEDED) return false
    throw error
  }
}
