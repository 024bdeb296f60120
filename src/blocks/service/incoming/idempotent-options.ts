import { checkOptions } from '../../../foundation/check-names.ts'
import { described } from '../../../foundation/text/described.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'

export interface IdempotentOptions<Request> {
  /**
   * Identifies the caller, for example by user id: a string or a number, or a promise of one. Each caller has its own
   * keys, and gets only its own responses. Return the same id on every attempt. If two tenants can have the same user
   * id, return `[tenantId, userId]`. If all callers may see each other's responses, return a constant, such as `'public'`.
   *
   * Authentication must run first. If the result or a part of it is `undefined`, `null` or `''`, the handler still runs
   * once per key, but its response is never replayed, and retries get a 409.
   */
  readonly callerOf: (
    request: Request,
  ) =>
    | string
    | number
    | null
    | undefined
    | readonly (string | number | null | undefined)[]
    | Promise<string | number | null | undefined | readonly (string | number | null | undefined)[]>
  /**
   * Keeps this service's idempotency keys apart from those of other services that share the store. Give each service
   * its own name, and never change it. Responses that were stored before the name was set are still replayed until they
   * expire.
   */
  readonly name?: string
  /**
   * Runs the handler again if its process has crashed, or if it has responded with a 5xx status. By default, such a
   * retry gets a 409 or the stored response. Set it only if every handler stores `currentCall().idempotencyKey`
   * atomically with its effect, as `transact` does: then the effect happens once, and the caller gets a response.
   */
  readonly rerunAfterCrash?: boolean
  /**
   * On Express and Fastify, the largest body that is held in memory for comparison if no parser has read it yet
   * (default 64 MiB). A larger request with an idempotency key gets a 413. On Hono, use `hono/body-limit`.
   */
  readonly bodyBytesMax?: number
}

/**
 * Validates the options of the `idempotent` middleware. Returns a copy, so that later changes to the caller's object
 * have no effect. `example` is a `callerOf` for the framework, which the error of a missing one shows.
 */
export function checkedIdempotentOptions<Request>(
  options: IdempotentOptions<Request>,
  example: string,
): IdempotentOptions<Request> {
  const { callerOf, name } = options ?? {}
  if (typeof callerOf !== 'function') {
    refuseArgument(
      `idempotent needs callerOf, so that a stored response is replayed only to its caller, but callerOf is ${described(callerOf)}`,
      `write idempotent(dure, { callerOf: ${example} }) after your authentication, ` +
        "or idempotent(dure, { callerOf: () => 'public' }) on a route whose responses any caller may see",
    )
  }
  checkOptions<object>('idempotent', options, {
    callerOf: true,
    name: true,
    rerunAfterCrash: 'boolean',
    bodyBytesMax: 'number',
  })
  if (name !== undefined && (typeof name !== 'string' || name === ''))
    refuseArgument(`the name of idempotent is ${described(name)}`, 'use a string such as "payments"')
  return { ...options }
}

/** Converts a result of `callerOf` to a string. Returns undefined if it does not identify a caller. */
export function callerIdOf(result: unknown): string | undefined {
  if (Array.isArray(result)) {
    const parts = result.map(callerIdOf)
    return parts.length === 0 || parts.includes(undefined) ? undefined : JSON.stringify(parts)
  }
  if (result === undefined || result === null || result === '') return undefined
  if (typeof result === 'string' || typeof result === 'bigint' || Number.isFinite(result)) return `${result}`
  return refuseArgument(`callerOf returned ${described(result)}`, 'return a user id: a string or a number')
}
