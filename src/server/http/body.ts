import type { Context } from 'hono'
import { DureError } from '../../foundation/errors.ts'
import type { NodeEnv } from './environment.ts'

/** Reads the whole body. Errors: `aborted` if the client disconnects partway, in which case nothing was applied. */
export async function readBody(c: Context<NodeEnv>): Promise<Uint8Array> {
  try {
    return new Uint8Array(await c.req.arrayBuffer())
  } catch (cause) {
    // Only a client disconnect becomes `aborted`. Other errors are rethrown unchanged, so that the body size middleware
    // can still catch its own error for an oversized request.
    if (!c.env.incoming.destroyed || c.env.incoming.complete) throw cause
    throw new DureError('aborted', 'the request ended before its body was complete: nothing was done', {
      cause,
    })
  }
}
