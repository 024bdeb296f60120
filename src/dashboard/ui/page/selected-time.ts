import { batch, computed, signal } from '@preact/signals'
import type { TimeRange } from '../common/scale.ts'
import { href } from '../view/address.ts'
import { KEPT_MS } from '../view/histories.ts'
import { windowFor } from '../view/series.ts'
import { address, replaceAddress } from './shell/location.ts'
import { histories, now, selectedAt } from './state.ts'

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

/**
 * Keeps the selection in the address of the cluster page (`#/cluster?at=…&from=…&to=…`), so that a link shows the same
 * time and range. The other sections always show the present.
 */
export function keepTimeInAddress(): void {
  address.subscribe(({ path, query }) => {
    const [at, from, to] = ['at', 'from', 'to'].map((name) => Date.parse(query[name] ?? ''))
    const isAxis = from! <= at! && at! <= to! && to! - from! <= KEPT_MS
    batch(() => {
      if (path[0] !== 'cluster' || !isAxis) return goLive()
      frozen.value = { from: from!, to: to! }
      selectedAt.value = at
    })
  })
  selectedAt.subscribe((at) => {
    const { path, query } = address.value
    const text = (ms: number): string => new Date(ms).toISOString()
    const { from, to } = range.value
    if (at !== undefined) replaceAddress(href(['cluster'], { at: text(at), from: text(from), to: text(to) }))
    else if (query.at !== undefined) replaceAddress(href(path))
  })
}
