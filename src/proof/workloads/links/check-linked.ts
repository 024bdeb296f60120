import { counted } from '../../../foundation/text/counted.ts'
import { AnomalyList, conclude } from '../../verify/checks/anomaly-list.ts'
import { operationsOf, spentOn } from '../../verify/checks/client-operations.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import type { RecordedOperation } from '../../verify/history/recorded-operation.ts'
import type { CheckResult } from '../../verify/verdict/verdict.ts'

/**
 * The arguments of a call: which of the two linked keyspaces it uses, the key, and a number that a write stores as the
 * value.
 */
export type LinkedCall = readonly [side: number, key: string, number: number]
/** The final value of each key in each of the two linked keyspaces; null where it is absent. */
export type Ends = ReadonlyMap<string, readonly (number | null)[]>

/** What the check needs in order to judge which write of a conflict wins. */
export interface ConflictRule {
  /** The link that replicates a key. An operation `link` has it as its value, and returns whether it orders writes. */
  readonly linkOf: (key: string) => number
  readonly clockSkewMs: number
  readonly preferredSideOf: (link: number) => number | undefined
}

type Call = RecordedOperation & { readonly side: number }

const names = ['diverged', 'lost-write', 'failed-write', 'replaced-value', 'earlier-write-won'] as const

/**
 * Checks that two linked (replicated) keyspaces converge on the same final value for each key. That value must come
 * from a client's write, and must not be one that a client saw and then overwrote. With a `rule`, it must not
 * come from a write that is certainly earlier than another one either.
 */
export function checkLinked(history: RecordedHistory, rule?: ConflictRule): CheckResult {
  const anomalies = new AnomalyList(names, {})
  const drain = operationsOf(history, ['drain']).find(({ outcome }) => outcome === 'ok')
  const ends = (drain?.answer ?? new Map()) as HistoryValue as Ends
  const calls = (drain === undefined ? [] : operationsOf(history, ['write', 'read', 'delete'])).map(
    (each) => {
      const [side, key, number] = each.value as LinkedCall
      return { ...each, side, key, shown: each.f === 'write' ? number : each.answer }
    },
  )
  const linkCalls = operationsOf(history, ['link'])
  const byKey = new Map<string, typeof calls>()
  for (const each of calls) byKey.getOrInsert(each.key, []).push(each)

  for (const [key, ofKey] of byKey) {
    const add = (name: (typeof names)[number], what: string, ...events: number[]): void =>
      anomalies.add(name, () => ({ explanation: `Key ${key} ${what}.`, events: [...events, drain!.call] }))
    const [end = null, other = null] = ends.get(key) ?? []
    const done = ofKey.filter(({ outcome }) => outcome === 'ok')
    const possible = ofKey.filter(({ outcome }) => outcome !== 'failed')
    if (end !== other) add('diverged', `ends as ${end} on one side, and as ${other} on the other`)
    else if (end === null) {
      const write = done.find(({ f }) => f === 'write')
      if (write !== undefined && !possible.some(({ f }) => f === 'delete'))
        add(
          'lost-write',
          `was written by operation ${write.call} and never deleted, but is missing`,
          write.call,
        )
    } else if (!possible.some(({ f, shown }) => f === 'write' && shown === end)) {
      add('failed-write', `ends as ${end}, which no write can have stored`)
    } else {
      const seen = done.filter(({ shown }) => shown === end)
      const later = done.find(
        ({ f, side, call }) => f !== 'read' && seen.some((each) => each.side === side && each.return! < call),
      )
      if (later !== undefined)
        add('replaced-value', `ends as ${end}, which operation ${later.call} had replaced`, later.call)
    }
    if (rule === undefined || end !== other) continue
    const sources = possible.filter(({ f, shown }) =>
      end === null ? f === 'delete' : f === 'write' && shown === end,
    )
    const ofLink = linkCalls.filter(({ value }) => value === rule.linkOf(key))
    const later = laterWrite(sources, done, ofLink, rule.clockSkewMs, rule.preferredSideOf(rule.linkOf(key)))
    if (later !== undefined) {
      const what = `ends as ${end}, although operation ${later.call} came after operation ${sources.at(-1)!.call}`
      add('earlier-write-won', what, sources.at(-1)!.call, later.call)
    }
  }
  return conclude(anomalies, {
    subject: 'The link',
    unknown: drain === undefined ? 'The link cannot be checked: it never caught up.' : undefined,
    valid: `${counted(byKey.size, 'key')}, each with the same value on both sides, which no client had overwritten.`,
    spent: spentOn(calls.length, byKey.size),
  })
}

/** Finds an acknowledged write or deletion that must win against all `sources`, which could explain the final value. */
function laterWrite(
  sources: readonly Call[],
  done: readonly Call[],
  linkCalls: readonly RecordedOperation[],
  clockSkewMs: number,
  preferredSide: number | undefined,
): Call | undefined {
  const linked = Math.min(...linkCalls.filter(({ answer }) => answer === true).map((each) => each.return!))
  const firstAttempt = Math.min(...linkCalls.map(({ call }) => call))
  const losesTo = (later: Call, source: Call): boolean => {
    // An operation with an unknown outcome can take effect at any later time.
    if (source.outcome !== 'ok') return false
    if (source.return! < firstAttempt) return true
    if (source.side === preferredSide && later.side !== preferredSide) return false
    return (later.callTimeNs! - source.returnTimeNs!) / 1e6 > clockSkewMs
  }
  if (sources.length === 0) return undefined
  return done.find(
    (each) => each.f !== 'read' && each.call > linked && sources.every((source) => losesTo(each, source)),
  )
}
