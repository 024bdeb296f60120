import type { HistoryValue } from '../../history/event.ts'

/** `key` where there are several queues. */
export type QueueInput =
  | { readonly kind: 'enqueue'; readonly element: HistoryValue; readonly key?: string }
  | { readonly kind: 'dequeue'; readonly key?: string }

/** Of a dequeue: what it took, null for "the queue was empty". Of an enqueue: not looked at. */
export type QueueOutput = HistoryValue | undefined
