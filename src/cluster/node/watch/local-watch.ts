import type { OpenWatch, WatchReceiver } from '../../client/transport.ts'
import type { ChangeBatch } from '../../wire/envelope/change-batch.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { WatchHub, WatchRequest } from './watch-hub.ts'

/** Opens a watch for a caller in this process. It works like a remote watch, but its messages are not serialized. */
export function openLocalWatch(
  hub: WatchHub,
  request: WatchRequest,
  received: WatchReceiver,
  ended: (reason: ErrorResponse) => void,
): OpenWatch {
  const outlet = {
    changes: (_id: number, sequence: number, batch: ChangeBatch) => received(sequence, batch),
    ended: (_id: number, reason: ErrorResponse) => ended(reason),
  }
  const watcher = hub.open(outlet, 0, request)
  return {
    allow: (allowedBytes) => watcher && hub.allow(watcher, allowedBytes),
    end: () => watcher && hub.end(watcher),
  }
}
