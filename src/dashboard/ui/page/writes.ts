import { computed, effect } from '@preact/signals'
import { hasNodes, histories, lostSince } from './state.ts'

/** Nodes tell of their logs once a second, so a shorter silence does not mean that the writes have ended. */
const QUIET_AFTER_MS = 1_500

/** Changes with each entry that any node appends or applies, and when a node or the server comes or goes. */
export const logEnds = computed(() =>
  [
    lostSince.value,
    histories.value.map(({ status, seconds, lives }) => [
      status?.last_index,
      seconds.at(-1)?.applied_index,
      lives.at(-1)?.at_ms,
    ]),
  ].join(),
)

let changedAt = 0
effect(() => {
  void logEnds.value
  changedAt = performance.now()
})

/** Whether an answer of this age was read after the last write. A store on PostgreSQL or etcd does not tell. */
export const isLogQuiet = (ageMs: number): boolean =>
  hasNodes.value && lostSince.value === undefined && performance.now() - ageMs - changedAt > QUIET_AFTER_MS
