import type { EventEmitter } from 'node:events'

/** Passes on events of pools, from the moment when somebody listens: most programs never do, and some events come with each statement. */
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
