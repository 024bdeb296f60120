export interface IdempotentOptions<Request> {
  /**
   * Identifies the caller, for example by user id. It must return the same value on every attempt, because a stored
   * response is replayed only to the caller that first received it. By default, the `authorization` header identifies
   * the caller. Set this option if you authenticate by cookie, or by a token that may be renewed between attempts.
   *
   * With this option, each caller has its own keys, and `currentCall().idempotencyKey` is a hash of caller and key.
   */
  readonly callerOf?: (request: Request) => string | undefined
  /**
   * Runs the handler again if the process that was handling the request has crashed. By default, such a retry gets a
   * 409. Set it only if every handler stores `currentCall().idempotencyKey` atomically with its effect, as `transact`
   * does: then the effect happens once, and the caller gets a response.
   */
  readonly rerunAfterCrash?: boolean
  /**
   * On Express and Fastify, the largest body that is held in memory for comparison if no parser has read it yet
   * (default 64 MiB). A larger request with an idempotency key gets a 413. On Hono, use `hono/body-limit`.
   */
  readonly bodyBytesMax?: number
}
