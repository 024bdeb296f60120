import { LinkedList } from '../../foundation/collections/linked-list.ts'

const listenersOf = new WeakMap<AbortSignal, LinkedList<() => void>>()

/**
 * Calls `listener` when the signal aborts, or now if it has. Returns the function that stops listening. All handlers of a
 * process listen to its lease, and `addEventListener` takes longer with each listener that a signal has.
 */
export function whenAborted(signal: AbortSignal, listener: () => void): () => void {
  if (signal.aborted) {
    listener()
    return () => {}
  }
  const listeners = listenersOf.get(signal) ?? listenTo(signal)
  const link = listeners.add(listener)
  return () => listeners.delete(link)
}

function listenTo(signal: AbortSignal): LinkedList<() => void> {
  const listeners = new LinkedList<() => void>()
  listenersOf.set(signal, listeners)
  signal.addEventListener(
    'abort',
    () => {
      for (const listener of listeners) listener()
    },
    { once: true },
  )
  return listeners
}
