import type { BlockTotal } from '../../../server/timeline/timeline-json.ts'
import type { TimeRange } from '../common/scale.ts'
import { entriesBehind, type NodeHistory, segmentsOf } from './histories.ts'

/** A time series of the whole cluster. */
export interface Series {
  /** The timestamp of each sample, in order. */
  readonly at: readonly number[]
  readonly values: readonly number[]
  /** For each sample, whether the true value may be higher. */
  readonly isLowerBound?: readonly boolean[]
}

/**
 * The charts end at the last second that all nodes have reported. They stop waiting for a node once it has been silent
 * for this long.
 */
const LATE_MS = 5_000

/**
 * How long a node's per-second sample still counts towards the cluster's totals. It exceeds a second, because nodes
 * take their samples at different instants.
 */
const HOLD_MS = 1_900

interface Second {
  requests: number
  failed: number
  p99: number
  behind: number
}

/** The per-second series for a time range: total requests and failures, the highest p99, and the highest lag. */
export function secondSeries(histories: readonly NodeHistory[], { from, to }: TimeRange) {
  // A second is complete once every running node has reported it.
  const reported = histories
    .filter(({ lives }) => lives.at(-1)?.life === 'running')
    .flatMap(({ seconds }) => seconds.at(-1)?.at_ms ?? [])
    .filter((ms) => to - ms < LATE_MS)
  const end = Math.min(to, ...reported)
  const known = Math.min(end, ...histories.flatMap(({ seconds }) => seconds[0]?.at_ms ?? []))
  // Start one second before the visible range, so that the line reaches the chart's left edge.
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

/**
 * A time series of a statistic about building blocks, such as queues. Only leaders take these samples, so those of
 * successive leaders are merged in time order.
 */
export function blockSeries(histories: readonly NodeHistory[], name: BlockTotal): Series {
  const all = histories.flatMap(({ blocks }) => blocks).toSorted((a, b) => a.at_ms - b.at_ms)
  return {
    at: all.map(({ at_ms }) => at_ms),
    values: all.map((statistics) => statistics[name] ?? 0),
    isLowerBound: all.map(({ lower_bounds = [] }) => lower_bounds.includes(name)),
  }
}

/** The last value at or before `ms`. Undefined if there is none, or it is older than `holdMs`. */
export function valueAt({ at, values }: Series, ms: number, holdMs: number): number | undefined {
  const index = at.findLastIndex((each) => each <= ms)
  return index === -1 || ms - at[index]! > holdMs ? undefined : values[index]
}

/** Whether the last value at or before `ms` is only a lower bound. */
export const isLowerBoundAt = ({ at, isLowerBound }: Series, ms: number): boolean =>
  isLowerBound?.[at.findLastIndex((each) => each <= ms)] ?? false

/** The periods in which any node was neither leader nor follower, with overlapping ones merged. */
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

const windowsMs = [30, 60, 120, 180, 300, 600, 900].map((seconds) => seconds * 1_000)

/**
 * Chooses the length of the time axis: the shortest of `windowsMs` that covers all known data. Using fixed steps keeps
 * the axis from rescaling constantly.
 */
export function windowFor(histories: readonly NodeHistory[], nowMs: number): number {
  const first = Math.min(nowMs, ...histories.flatMap(({ lives }) => lives[0]?.at_ms ?? []))
  return windowsMs.find((windowMs) => nowMs - first < windowMs) ?? windowsMs.at(-1)!
}

const stepsMs = [5, 10, 15, 30, 60, 120, 300].map((seconds) => seconds * 1_000)

/** Returns up to about `most` timestamps for axis labels, at round times such as full minutes. */
export function clockMarks(fromMs: number, toMs: number, most: number): number[] {
  const stepMs = stepsMs.find((step) => (toMs - fromMs) / step <= most) ?? stepsMs.at(-1)!
  const first = Math.ceil(fromMs / stepMs) * stepMs
  return Array.from(
    { length: Math.max(0, Math.floor((toMs - first) / stepMs) + 1) },
    (_, i) => first + i * stepMs,
  )
}
