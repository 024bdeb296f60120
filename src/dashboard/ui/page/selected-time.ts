import { computed, effect, signal } from '@preact/signals'
import type { TimeRange } from '../common/scale.ts'
import { KEPT_MS } from '../view/histories.ts'
import { windowFor } from '../view/series.ts'
import { histories, now, selectedAt } from './state.ts'

/** The time range when a time was selected. The axis stays frozen until the dashboard is live again. */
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

/** Keeps the selection in the URL as `#at=…&from=…&to=…`, so that a link shows the same time and range. */
export function keepTimeInAddress(): void {
  const read = (): void => {
    const given = new URLSearchParams(location.hash.slice(1))
    const [at, from, to] = ['at', 'from', 'to'].map((name) => Date.parse(given.get(name) ?? ''))
    const isAxis = from! <= at! && at! <= to! && to! - from! <= KEPT_MS
    if (!isAxis) return goLive()
    frozen.value = { from: from!, to: to! }
    selectedAt.value = at
  }
  read()
  addEventListener('hashchange', read)
  effect(() => {
    const text = (ms: number): string => new Date(ms).toISOString()
    const { from, to } = range.value
    const hash =
      selectedAt.value === undefined ? '' : `#at=${text(selectedAt.value)}&from=${text(from)}&to=${text(to)}`
    if (hash !== location.hash) history.replaceState(null, '', hash === '' ? location.pathname : hash)
  })
}
