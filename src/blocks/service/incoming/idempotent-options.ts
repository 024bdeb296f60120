export interface IdempotentOptions<Request> {
  /**
   * Identifies the caller, for example by user id. It must return the same value on every attempt, because a stored
   * response is replayed only to the caller that first received it. By default, the `authorization` header identifies
   * the caller. Set this option if you authenticate by cookie, or by a token that may be renewed between attempts.
   */
  readonly callerOf?: (request: Request) => string | undefined
  /**
   * Runs the handler again if the process that was handling the request has crashed. By default, such a retry gets a
   * 409. Set it only if every handler stores `currentCall().idempotencyKey` atomically with its effect, as `transact`
   * does: then the effect happens once, and the caller gets a response.
   */
  readonly rerunAfterCrash?: boolean
}
