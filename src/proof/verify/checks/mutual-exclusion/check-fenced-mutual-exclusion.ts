import { checkOptions } from '../../../../foundation/check-names.ts'
import { counted } from '../../../../foundation/text/counted.ts'
import type { RecordedHistory } from '../../history/recorded-history.ts'
import type { RecordedOperation } from '../../history/recorded-operation.ts'
import type { CheckResult } from '../../verdict/verdict.ts'
import { AnomalyList, conclude } from '../anomaly-list.ts'
import type { CheckOptions } from '../check-options.ts'
import { never, operationsOf, spentOn, wrongShape } from '../client-operations.ts'
import { forEachEnd } from '../for-each-end.ts'
import { type Integer, integerFrom } from '../integer.ts'

export interface FencedMutualExclusionOptions extends CheckOptions {
  /**
   * Whether holds of the lock may overlap in time. The default is `allowed`: a holder that was paused past
   * the end of its lease does not know it, and its fencing token protects the resource. Use `forbidden` for a
   * lock without leases.
   */
  readonly overlap?: 'allowed' | 'forbidden'
}

export interface FencedMutualExclusionResult extends CheckResult {
  readonly statistics: FencedMutualExclusionStatistics
}

export interface FencedMutualExclusionStatistics {
  readonly grants: number
  /** The number of `use` operations whose fencing token the protected resource accepted. */
  readonly accepted: number
  /** The number of `use` operations that the protected resource refused. */
  readonly refused: number
  /** Grants made before an earlier holder had released the lock. */
  readonly overlaps: number
}

type Name =
  'duplicate-token' | 'stale-token-accepted' | 'token-not-growing' | 'ungranted-token' | 'overlapping-holds'

/** An operation, with the fencing token that it acquired or used. */
interface Tokened {
  readonly operation: RecordedOperation
  readonly token: Integer
}

/**
 * Checks that a lock with fencing tokens keeps two holders from using a resource at once.
 *
 * ```ts
 * checkFencedMutualExclusion(history) // acquire answers 33; { f: 'use', value: 33 } is ok or fails; { f: 'release', value: 33 }
 * ```
 *
 * Every grant has a unique token, greater than all earlier ones. Once the resource has accepted a token, it
 * accepts no lower one. Holds may overlap, but uses may not.
 */
export function checkFencedMutualExclusion(
  history: RecordedHistory,
  options: FencedMutualExclusionOptions = {},
): FencedMutualExclusionResult {
  checkOptions('checkFencedMutualExclusion', options, { overlap: 'string', anomaliesMax: 'number' })
  const operations = operationsOf(history, ['acquire', 'use', 'release'])
  const anomalies = new AnomalyList<Name>(
    ['stale-token-accepted', 'duplicate-token', 'token-not-growing', 'ungranted-token', 'overlapping-holds'],
    options,
  )
  const grants = new Map<Integer, RecordedOperation>()
  const releases = new Map<Integer, number>()
  let [accepted, refused, unanswered] = [0, 0, 0]
  for (const operation of operations) {
    const { f, outcome } = operation
    if (f === 'release') {
      const token = tokenOf(history, operation.call, operation.value)
      // Record when the token may first have been released. Ignore failed releases, which had no effect.
      if (outcome !== 'failed') releases.set(token, Math.min(operation.call, releases.get(token) ?? never))
    } else if (f === 'use') {
      if (outcome === 'ok') accepted++
      if (outcome === 'failed') refused++
    } else if (outcome === 'unknown') unanswered++
    else if (outcome === 'ok') {
      const token = tokenOf(history, operation.return!, operation.answer)
      const before = grants.get(token)
      if (before === undefined) grants.set(token, operation)
      else
        anomalies.add('duplicate-token', () => ({
          explanation: `Operations ${before.call} and ${operation.call} were both granted the lock with token ${token}.`,
          events: [before.call, operation.call],
        }))
    }
  }
  findShrinking(history, operations, anomalies)
  for (const operation of operations) {
    if (operation.f !== 'use' || operation.outcome !== 'ok') continue
    const token = tokenOf(history, operation.call, operation.value)
    const grant = grants.get(token)
    // Accept the token if the acquire that obtained it began before this use ended. Also accept an unknown token if
    // some acquire got no response, because that acquire may have obtained it.
    if (grant === undefined ? unanswered > 0 : grant.call < operation.return!) continue
    const because =
      grant === undefined ? 'was never granted' : `was granted only later, to operation ${grant.call}`
    anomalies.add('ungranted-token', () => ({
      explanation: `Operation ${operation.call} was accepted with token ${token}, which ${because}.`,
      events: [operation.call],
    }))
  }
  const overlaps = countOverlaps(grants, releases, options, anomalies)
  return {
    ...conclude(anomalies, {
      subject: 'Mutual exclusion',
      unknown:
        grants.size === 0 ? 'Mutual exclusion cannot be checked: the lock was never granted.' : undefined,
      valid: `The tokens of ${counted(grants.size, 'grant')} increase, and ${counted(accepted, 'use')} of the resource never went back to an older one.`,
      spent: spentOn(2 * operations.length, grants.size + releases.size),
    }),
    statistics: { grants: grants.size, accepted, refused, overlaps },
  }
}

/**
 * Reports fencing tokens that decrease over time. An `acquire` must not get a lower token than any `acquire` that
 * returned before it was called. The same rule applies among the `use` operations that the resource accepted.
 */
function findShrinking(
  history: RecordedHistory,
  operations: readonly RecordedOperation[],
  anomalies: AnomalyList<Name>,
): void {
  const newest: { acquire?: Tokened; use?: Tokened } = {}
  /**
   * For each operation in flight, the highest token among the operations of the same type that had returned when it was
   * called.
   */
  const atCall = new Map<RecordedOperation, Tokened | undefined>()
  forEachEnd(operations, (operation, end) => {
    const { f, outcome } = operation
    if ((f !== 'acquire' && f !== 'use') || outcome !== 'ok') return
    if (end === 'call') {
      atCall.set(operation, newest[f])
      return
    }
    const token =
      f === 'acquire'
        ? tokenOf(history, operation.return!, operation.answer)
        : tokenOf(history, operation.call, operation.value)
    const before = atCall.get(operation)
    atCall.delete(operation)
    if (before !== undefined && before.token > token)
      tellShrinking(f, before, { operation, token }, anomalies)
    if (newest[f] === undefined || newest[f].token < token) newest[f] = { operation, token }
  })
}

function tellShrinking(
  f: 'acquire' | 'use',
  before: Tokened,
  { operation, token }: Tokened,
  anomalies: AnomalyList<Name>,
): void {
  const events = [before.operation.call, operation.call]
  if (f === 'acquire')
    anomalies.add('token-not-growing', () => ({
      explanation: `Operation ${operation.call} was granted token ${token}, after operation ${before.operation.call} had been granted ${before.token}, which is greater.`,
      events,
    }))
  else
    anomalies.add('stale-token-accepted', () => ({
      explanation: `Operation ${operation.call} was accepted with token ${token}, after operation ${before.operation.call} had been accepted with ${before.token}: a stale holder acted after a newer one.`,
      drawing: [
        `  resource  use ${before.token} (${before.operation.call}) ok, returned at ${before.operation.return}`,
        `  resource  use ${token} (${operation.call}) ok   ◀── older token`,
      ].join('\n'),
      events,
    }))
}

/**
 * Counts the grants of the lock that were made while another holder certainly had it. A holder certainly has the lock
 * from the return of its acquire until the call of its release.
 */
function countOverlaps(
  grants: ReadonlyMap<Integer, RecordedOperation>,
  releases: ReadonlyMap<Integer, number>,
  options: FencedMutualExclusionOptions,
  anomalies: AnomalyList<Name>,
): number {
  const holds = [...grants]
    .map(([token, { call, return: start }]) => ({
      token,
      call,
      start: start!,
      end: releases.get(token) ?? never,
    }))
    .sort((a, b) => a.start - b.start)
  let overlaps = 0
  let longest: (typeof holds)[number] | undefined
  for (const hold of holds) {
    const holder = longest
    if (holder !== undefined && holder.end > hold.start) {
      overlaps++
      if (options.overlap === 'forbidden')
        anomalies.add('overlapping-holds', () => ({
          explanation: `Operation ${hold.call} was granted the lock at ${hold.start}, while the holder of operation ${holder.call} had it${holder.end === never ? ' and never released it' : ` until ${holder.end}`}.`,
          events: [holder.call, hold.call],
        }))
    }
    if (longest === undefined || hold.end > longest.end) longest = hold
  }
  return overlaps
}

function tokenOf(history: RecordedHistory, index: number, found: RecordedOperation['answer']): Integer {
  const token = integerFrom(found)
  if (token !== undefined) return token
  throw wrongShape(history, index, found, {
    expected: 'a fencing token, an integer',
    advice: 'An acquire returns its token; a use and a release have it as their value.',
  })
}
