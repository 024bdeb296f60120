import type { BlockStatistics } from '../../../server/timeline/timeline-json.ts'
import type { TimeRange } from '../common/scale.ts'
import { entriesBehind, type NodeHistory, segmentsOf } from './histories.ts'

/** A figure of the whole cluster over time. */
export interface Series {
  /** Ends of seconds, in order. */
  readonly at: readonly number[]
  readonly values: readonly number[]
}

/** A node that has told nothing for so long is not waited for. */
const LATE_MS = 5_000

/** A node's figures of one second stand until its next ones: nodes count their seconds from different moments. */
const HOLD_MS = 1_900

interface Second {
  requests: number
  failed: number
  p99: number
  behind: number
}

/** Requests of all nodes together, the slowest p99 of them, and how far the last one is behind: in the time that is shown. */
export function secondSeries(histories: readonly NodeHistory[], { from, to }: TimeRange) {
  // A second is whole once every running node has told of it.
  const reported = histories
    .filter(({ lives }) => lives.at(-1)?.life === 'running')
    .flatMap(({ seconds }) => seconds.at(-1)?.at_ms ?? [])
    .filter((ms) => to - ms < LATE_MS)
  const end = Math.min(to, ...reported)
  const known = Math.min(end, ...histories.flatMap(({ seconds }) => seconds[0]?.at_ms ?? []))
  // One second more, so that the line begins at the edge.
  const first = Math.max(known, from - 1_000)
  const all: Second[] = []
  const at: number[] = []
  const places = histories.map(() => 0)
  for (let ms = 1_000 * Math.ceil(first / 1_000); ms <= end; ms += 1_000) {
    const sum: Second = { requests: 0, failed: 0, p99: 0, behind: 0 }
    for (const [i, { seconds }] of histories.entries()) {
      while ((seconds[places[i]! + 1]?.at_ms ?? Number.POSITIVE_INFINITY) <= ms) places[i]!++
      const statistics = seconds[places[i]!]
      if (statistics === undefined || statistics.at_ms > ms || ms - statistics.at_ms > HOLD_MS) continue
      sum.requests += statistics.requests
      sum.failed += statistics.failed
      sum.p99 = Math.max(sum.p99, statistics.p99_ms)
      sum.behind = Math.max(sum.behind, entriesBehind(histories, statistics))
    }
    at.push(ms)
    all.push(sum)
  }
  const series = (name: keyof Second): Series => ({ at, values: all.map((second) => second[name]) })
  return {
    requests: series('requests'),
    failed: series('failed'),
    p99: series('p99'),
    behind: series('behind'),
  }
}

/** What leaders told, one after another. */
export function blockSeries(
  histories: readonly NodeHistory[],
  name: Exclude<keyof BlockStatistics, 'at_ms'>,
): Series {
  const all = histories.flatMap(({ blocks }) => blocks).toSorted((a, b) => a.at_ms - b.at_ms)
  return { at: all.map(({ at_ms }) => at_ms), values: all.map((statistics) => statistics[name] ?? 0) }
}

/** The last value that is not later and not too old; undefined when there is none. */
export function valueAt({ at, values }: Series, ms: number, holdMs: number): number | undefined {
  const index = at.findLastIndex((each) => each <= ms)
  return index === -1 || ms - at[index]! > holdMs ? undefined : values[index]
}

/** When any node was not as it should be, as few spans of time. */
export function troubledTimes(histories: readonly NodeHistory[], fromMs: number, toMs: number) {
  const spans: { begin: number; end: number }[] = []
  const troubled = histories
    .flatMap((history) => segmentsOf(history, fromMs, toMs))
    .filter(({ role }) => role !== 'leader' && role !== 'follower')
    .toSorted((a, b) => a.begin - b.begin)
  for (const { begin, end } of troubled) {
    const last = spans.at(-1)
    if (last !== undefined && begin <= last.end) last.end = Math.max(last.end, end)
    else spans.push({ begin, end })
  }
  return spans
}

const windowsMs = [30, 60, 120, 300, 900].map((seconds) => seconds * 1_000)

/** The shortest that holds all that is known, so that its scale changes a few times and not all the time. */
export function windowFor(histories: readonly NodeHistory[], nowMs: number): number {
  const first = Math.min(nowMs, ...histories.flatMap(({ lives }) => lives[0]?.at_ms ?? []))
  return windowsMs.find((windowMs) => nowMs - first < windowMs) ?? windowsMs.at(-1)!
}

const stepsMs = [5, 10, 15, 30, 60, 120, 300].map((seconds) => seconds * 1_000)

/** Round times of the clock to label, at most so many. */
export function clockMarks(fromMs: number, toMs: number, most: number): number[] {
  const stepMs = stepsMs.find((step) => (toMs - fromMs) / step <= most) ?? stepsMs.at(-1)!
  const first = Math.ceil(fromMs / stepMs) * stepMs
  return Array.from(
    { length: Math.max(0, Math.floor((toMs - first) / stepMs) + 1) },
    (_, i) => first + i * stepMs,
  )
}
