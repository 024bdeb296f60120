import type { Caller } from '../../../foundation/caller.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { OpenWatch, WatchReceiver } from '../../client/transport.ts'
import type { ErrorResponse } from '../../wire/envelope/envelope.ts'
import type { Authorizer } from './authorizer.ts'

type Ended = (reason: ErrorResponse) => void

export type OpenLocalWatch = (received: WatchReceiver, ended: Ended) => OpenWatch

export interface WatchAsUserDependencies {
  readonly runtime: Runtime
  readonly authorizer: Authorizer
  readonly caller: Caller
}

/**
 * Opens a watch for a restricted user whose request did not arrive on a client connection, such as over HTTP. The watch
 * ends when the user's account changes, so that the next watch is authorized again.
 */
export function watchAsUser(
  { runtime, authorizer, caller }: WatchAsUserDependencies,
  open: OpenLocalWatch,
  received: WatchReceiver,
  ended: Ended,
): OpenWatch {
  const id = {}
  const end = (): void => {
    authorizer.release(caller, id)
    watch.end()
  }
  authorizer.hold(caller, id, {
    isConnection: false,
    watches: () => 1,
    end: () => {
      end()
      ended(errorResponse('closed', `the roles of ${caller.name} have changed: watch again`))
    },
  })
  const watch = open(
    (sequence, batch) => {
      authorizer.countBytes(caller, batch.sizeBytes)
      received(sequence, batch)
    },
    (reason) => {
      authorizer.release(caller, id)
      ended(reason)
    },
  )
  return {
    // If the user is over the byte rate limit, delay extending the watch's flow-control window.
    allow: (allowedBytes) => {
      const waitMs = authorizer.waitMs(caller)
      if (waitMs === 0) watch.allow(allowedBytes)
      else runtime.timer(waitMs, () => watch.allow(allowedBytes))
    },
    end,
  }
}
