import type { EventEmitter } from 'node:events'

/**
 * Re-emits the events of `pools` on `to`. Each event is forwarded only once it has a listener, to avoid overhead: some
 * events fire for every statement, and most applications never listen.
 */
export function forwardEvents(
  pools: readonly EventEmitter[],
  to: EventEmitter,
  events: readonly string[],
): void {
  const forwarded = new Set<string | symbol>()
  to.on('newListener', (event: string | symbol) => {
    if (forwarded.has(event) || !events.includes(event as string)) return
    forwarded.add(event)
    for (const pool of pools) pool.on(event, (...onStatus) => to.emit(event, ...onStatus))
  })
}
