import type { EventEmitter } from 'node:events'

/**
 * Forwards the events of `pools`, starting when a listener is added. Most applications never listen, and some events
 * fire for every statement.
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
