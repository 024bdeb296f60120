import { AsyncResource } from 'node:async_hooks'
import type { IncomingMessage } from 'node:http'

const originalEmits = new WeakMap<IncomingMessage, IncomingMessage['emit']>()

/**
 * Emits the request's `data` and `end` events in the current asynchronous context. Body parsers call `next` from these
 * events, and some, such as that of Express 4.16, do not restore the context. The handler would then silently run
 * outside its session or call.
 */
export function keepContext(request: IncomingMessage): void {
  // Replace an earlier binding instead of wrapping it, because the current context is the more complete one.
  const emit = originalEmits.getOrInsert(request, request.emit)
  const emitInContext = AsyncResource.bind(emit, 'dure.request', request)
  request.emit = (event: string | symbol, ...args: unknown[]): boolean =>
    Reflect.apply(event === 'data' || event === 'end' ? emitInContext : emit, request, [event, ...args])
}
