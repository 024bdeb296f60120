import { computed, effect } from '@preact/signals'
import { hasNodes, lostSince, picture } from './state.ts'

/** A server shares an answer for up to ten seconds, so an earlier answer may be from before the last write. */
const QUIET_AFTER_MS = 10_000

/** Changes with each entry in the log of any node, and when a node or the server comes or goes. */
export const logEnds = computed(() =>
  [
    lostSince.value,
    picture.value?.nodes.map(({ status, lives }) => [status?.last_index, lives.length]),
  ].join(),
)

let changedAt = 0
effect(() => {
  void logEnds.value
  changedAt = performance.now()
})

/** Whether the rows of that log have been the same for a while. A store on PostgreSQL or etcd does not tell. */
export const isLogQuiet = (): boolean =>
  hasNodes.value && lostSince.value === undefined && performance.now() - changedAt > QUIET_AFTER_MS
