import { BackgroundTask } from '../blocks/core/background-task.ts'
import { hasCode, isTransient } from '../blocks/core/classify-error.ts'
import { Limiter } from '../blocks/limiter/limiter.ts'
import { KEY_CHARACTERS_MAX } from '../blocks/limiter/limiter-rows.ts'
import { checkNames, type Names } from '../foundation/check-names.ts'
import { internal } from '../foundation/internal.ts'
import { described } from '../foundation/text/described.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { validateCallOptions } from '../ports/key-value/validation.ts'
import { fingerprintOf } from '../runtime/node/network/fingerprint.ts'

export interface RateLimitOptions<Request> {
  /**
   * Returns the key by which a request is rate-limited, such as its user or IP address. Choose something that the
   * client cannot change freely. All requests without a key share one limit, so a client cannot avoid rate limiting by
   * omitting the header that the key comes from.
   */
  readonly key: (request: Request) => string | null | undefined | Promise<string | null | undefined>
  /**
   * Returns how many units of the rate limit a request uses (default 1). A request that costs 0 is not limited. One
   * that costs more than the limiter's `count` gets 429 without `Retry-After`.
   */
  readonly cost?: ((request: Request) => number | Promise<number>) | undefined
  /** Lets requests through while the store cannot be reached. By default they get 503. The outage is logged either way. */
  readonly failOpen?: boolean | undefined
  /** How long the rate limit check waits for the store, in milliseconds (default 5,000). */
  readonly timeoutMs?: number | undefined
}

/** The error response that is sent instead of running the handler. */
interface Refusal {
  readonly status: 429 | 500 | 503
  readonly headers: Readonly<Record<string, string>>
  readonly text: string
}

const optionNames: Names<RateLimitOptions<unknown>> = {
  key: true,
  cost: true,
  failOpen: true,
  timeoutMs: true,
}
const NO_KEY = '(no key)'

/**
 * The part of the `rateLimit` middleware that all frameworks share. The returned function resolves to an error
 * response, or to undefined if the request may proceed. If `onNoKey` is given, a request without a rate limit key is
 * passed to `onNoKey` and allowed to proceed; that callback must arrange a later check.
 */
export function rateLimitCheck<Request>(
  limiter: Limiter,
  options: RateLimitOptions<Request>,
): (request: Request, onNoKey?: (request: Request) => void) => Promise<Refusal | undefined> {
  if (!(limiter instanceof Limiter))
    refuseArgument(
      `rateLimit expects a limiter first, but got ${described(limiter)}`,
      'pass what `dure.limiter` returns',
    )
  const { context, rate } = limiter[internal]
  checkNames('the options of rateLimit', options, optionNames)
  const { key: keyOf, cost: costOf = () => 1, failOpen = false, timeoutMs } = options
  if (typeof keyOf !== 'function')
    refuseArgument(`key is ${described(keyOf)}`, 'pass a function from the request to its user or address')
  if (typeof costOf !== 'function')
    refuseArgument(`cost is ${described(costOf)}`, 'pass a function from the request to a number')
  if (typeof failOpen !== 'boolean') refuseArgument(`failOpen is ${described(failOpen)}`, 'use true or false')
  validateCallOptions({ timeoutMs })
  // Tracks store failures, so that an outage is logged only when it starts and ends instead of on every request.
  const task = new BackgroundTask(context, { where: `limiter ${limiter.name}`, action: 'check requests' })
  return async (request, onNoKey) => {
    const cost = await costOf(request)
    if (cost === 0) return undefined
    const key = storedKeyOf(await keyOf(request))
    if (key === NO_KEY && onNoKey !== undefined) {
      onNoKey(request)
      return undefined
    }
    // The client often determines the cost. No wait would help it, so the response has no Retry-After.
    if (Number.isInteger(cost) && cost > rate.count)
      return refusal(429, `The request costs ${cost} units, but the rate limit is ${rate.count}: split it`)
    try {
      const { isAllowed, retryAfterMs } = await limiter.take(key, { cost, timeoutMs })
      task.succeeded()
      return isAllowed ? undefined : refusal(429, 'Too Many Requests', retryAfterMs)
    } catch (error) {
      // Rethrow an invalid key or cost to the framework's error handler, because it is a bug in the application and not
      // an outage.
      if (hasCode(error, 'invalid')) throw error
      task.failed(error)
      if (!isTransient(error) && !hasCode(error, 'closed')) return refusal(500, 'Internal Server Error')
      return failOpen ? undefined : refusal(503, 'Service Unavailable', 1_000)
    }
  }
}

/**
 * Converts a rate limit key to one that the store accepts: long keys are hashed and malformed Unicode is repaired. The
 * key usually comes from the client, so no string may cause an error.
 */
function storedKeyOf(key: string | null | undefined): string {
  if (typeof key !== 'string') return key ?? NO_KEY
  return key.length > KEY_CHARACTERS_MAX ? fingerprintOf(key) : key.toWellFormed() || NO_KEY
}

const refusal = (status: Refusal['status'], text: string, retryAfterMs?: number): Refusal => ({
  status,
  text,
  headers: {
    'content-type': 'text/plain; charset=utf-8',
    ...(retryAfterMs !== undefined && { 'retry-after': String(Math.ceil(retryAfterMs / 1_000)) }),
  },
})
