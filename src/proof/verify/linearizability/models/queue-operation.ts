import type { HistoryValue } from '../../history/event.ts'

/** A call on a queue. `key` is set if the history has several queues. */
export type QueueInput =
  | { readonly kind: 'enqueue'; readonly element: HistoryValue; readonly key?: string }
  | { readonly kind: 'dequeue'; readonly key?: string }

/** For a dequeue, the element, or null if the queue was empty. Ignored for an enqueue. */
export type QueueOutput = HistoryValue | undefined
