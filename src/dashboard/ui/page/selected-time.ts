import { batch, computed, signal } from '@preact/signals'
import type { TimeRange } from '../common/scale.ts'
import { href, type Query } from '../view/address.ts'
import { KEPT_MS } from '../view/histories.ts'
import { windowFor } from '../view/series.ts'
import { address, replaceAddress } from './shell/location.ts'
import { hasNodes, histories, now, selectedAt } from './state.ts'

/**
 * The timeline's visible range at the moment the user selected a time. The axis stays there until the view is live
 * again.
 */
const frozen = signal<TimeRange | undefined>(undefined)
/** The time under the pointer. */
export const pointed = signal<number | undefined>(undefined)

export const range = computed<TimeRange>(
  () => frozen.value ?? { from: now.value - windowFor(histories.value, now.value), to: now.value },
)

export function choose(ms: number): void {
  frozen.value = range.value
  selectedAt.value = Math.round(Math.min(range.value.to, Math.max(range.value.from, ms)))
}

export function goLive(): void {
  selectedAt.value = undefined
  frozen.value = undefined
}

/** The sections that can show a past time. The others always show the present. */
const SECTIONS_WITH_HISTORY = ['cluster', 'data', 'services', 'traces']

/** Like `href`, but the link keeps the selected time and the timeline's range, if a time is selected. */
export function hrefAtSelectedTime(path: readonly string[], query: Query = {}): string {
  const at = selectedAt.value
  if (at === undefined) return href(path, query)
  const text = (ms: number): string => new Date(ms).toISOString()
  return href(path, { ...query, at: text(at), from: text(range.value.from), to: text(range.value.to) })
}

/** Keeps the selection in the address (`#/cluster?at=…&from=…&to=…`), so that a link shows the same time and range. */
export function keepTimeInAddress(): void {
  address.subscribe(({ path, query }) => {
    const [at, from, to] = ['at', 'from', 'to'].map((name) => Date.parse(query[name] ?? ''))
    const isAxis = from! <= at! && at! <= to! && to! - from! <= KEPT_MS
    const hasHistory = hasNodes.value && SECTIONS_WITH_HISTORY.includes(path[0] ?? '')
    batch(() => {
      if (!hasHistory || !isAxis) return goLive()
      frozen.value = { from: from!, to: to! }
      selectedAt.value = at
    })
  })
  selectedAt.subscribe((at) => {
    const { path, query } = address.value
    if (at !== undefined) replaceAddress(hrefAtSelectedTime(path.length === 0 ? ['cluster'] : path, query))
    else if (query.at !== undefined)
      replaceAddress(href(path, { ...query, at: undefined, from: undefined, to: undefined }))
  })
}
