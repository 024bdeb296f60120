import { isDeepStrictEqual } from 'node:util'
import { DureError } from '../../../foundation/errors.ts'
import type { LogEventName } from '../../../foundation/log-events.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { inServerSpan, recordStatus, requestSpan } from '../../../tracing/http-spans.ts'
import type { BlockContext, BlockRuntime } from '../../core/block-context.ts'
import type { ClaimSession } from '../../core/claim/claim-session.ts'
import { inFlight, logOf } from '../../core/monitor.ts'
import { CallContext } from '../call-context.ts'
import { keysOfRequest } from '../derived-keys.ts'
import { headers } from '../headers.ts'
import { idempotencyKeyAdvice, isIdempotencyKey } from '../idempotency-key.ts'
import { routeOf } from '../route.ts'
import { hiddenError, logFailedRequest } from './hidden-error.ts'
import { callerIdOf, type IdempotentOptions } from './idempotent-options.ts'
import type { IncomingBody } from './incoming-body.ts'
import { type ClaimResult, type KeyClaim, ResponseStore } from './response-store.ts'
import {
  type HandlerResponse,
  type HeaderList,
  type StoredResponse,
  unreplayableBecause,
  withEarlierHeaders,
  withoutEarlierHeaders,
} from './stored-response.ts'

/** A framework-independent view of an incoming request. */
export interface IncomingRequest<Native extends object = object> {
  header(name: string): string | undefined
  /** The framework's own object for the request, which is passed to `callerOf`. */
  readonly native: Native
  readonly options: IdempotentOptions<Native>
  readonly method: string
  /** Includes the query string. */
  readonly path: string
  /** Reads and fingerprints the body. Called only if the request has an idempotency key. */
  body(): Promise<IncomingBody | 'too-large'>
}

/** The parts of `IncomingRequest` that are available without the body or the framework's own request object. */
type RequestHead = Pick<IncomingRequest, 'header' | 'method' | 'path'>

/**
 * The requests whose idempotency key has been claimed. If the middleware is mounted twice on a route, the second
 * instance finds the request here and does not claim the key again.
 */
const claimedRequests = new WeakMap<object, object>()

/** Returns the `idempotency-key` header of a request. Undefined for GET, HEAD and OPTIONS, which ignore it. */
export const idempotencyKeyOf = (request: RequestHead): string | undefined =>
  SAFE_METHODS.has(request.method) ? undefined : request.header(headers.idempotencyKey)

/** The deadline of a request without `dure-timeout-ms`. */
const TIMEOUT_MS = 60_000
const TIMEOUT_MS_MAX = 24 * 60 * 60_000
/**
 * Statuses that mean that the request was not processed. Such responses are not stored, so a retry runs the handler.
 */
const UNPROCESSED_STATUSES: ReadonlySet<number> = new Set([429, 503])
/** Safe methods ignore the idempotency key, and never get a stored response. */
const SAFE_METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

const ROW_KEY_LENGTH_MAX = 255
const NAME_LENGTH_MAX = 64

/** The adapter through which a web framework runs its downstream handlers. */
export interface Responder {
  /**
   * Waits for the HTTP status of a response that is sent without being stored. Used for tracing, and to know when
   * the request has ended.
   */
  status(): number | Promise<number>
  /** Whether the handler has ended its response. */
  hasEnded(): boolean
  /**
   * Runs the route's handlers, and finishes when their response is complete. If `shouldStore` is set, the response must
   * be held back instead of sent, so that it can be stored first.
   */
  run(shouldStore: boolean): unknown
  /**
   * Returns the handler's complete response. Called at most once, and only if the response is to be stored for replay.
   */
  response(): Promise<HandlerResponse>
  /** The response headers that earlier middleware has set. Called before `run`. */
  earlierHeaders(): HeaderList
}

/** A response to send instead of running the handler. Its headers include those of earlier middleware. */
export interface Replacement extends StoredResponse {
  /**
   * Whether this is a stored response that already includes the effects of all Fastify `onSend` hooks. False for error
   * responses that Dure generates.
   */
  readonly isFinal: boolean
}

/** Propagates the caller's deadline to the handler, and handles each request with an idempotency key at most once. */
export class IncomingRequests {
  readonly #context: BlockContext
  readonly #responses: ResponseStore
  readonly #fingerprintOf: (text: string) => string

  /** `fingerprintOf` must be a collision-resistant hash function. */
  constructor(context: BlockContext, session: ClaimSession, fingerprintOf: (text: string) => string) {
    this.#context = context
    this.#fingerprintOf = fingerprintOf
    this.#responses = new ResponseStore(context, session)
  }

  /**
   * Handles one request. Returns undefined if the route's handlers have produced the response. Otherwise returns the
   * response to send instead: a stored one, or an error.
   */
  handle<Native extends object>(
    request: IncomingRequest<Native>,
    responder: Responder,
  ): Promise<Replacement | undefined> {
    return inFlight(this.#context, 'incoming request', this.#handle(request, responder))
  }

  async #handle<Native extends object>(
    request: IncomingRequest<Native>,
    responder: Responder,
  ): Promise<Replacement | undefined> {
    let key = idempotencyKeyOf(request)
    const deadline = deadlineOf(this.#context.runtime, request)
    if (key === undefined) {
      await this.#respond(request, responder, deadline)
      // Express and Fastify return before their handlers have responded.
      void inFlight(this.#context, 'incoming request', Promise.resolve(responder.status()))
      return undefined
    }
    const { native, options } = request
    const caller = callerIdOf(await options.callerOf(native))
    const settings = { ...options, callerOf: caller }
    const outer = claimedRequests.get(native)
    if (outer !== undefined) {
      // The outer instance stores the response. With another caller, such as 'public', it would replay it to other users.
      if (!isDeepStrictEqual(settings, outer))
        throw new DureError(
          'invalid',
          'idempotent() is mounted twice on this route, with different options or callers, and only the first would apply: mount it once per route',
        )
      await responder.run(false)
      return undefined
    }
    if (caller === undefined) {
      this.#warnOnce(
        'caller-not-identified',
        'callerOf returned no id for a request with an idempotency-key, so its response is not replayed, and retries get 409; run authentication before idempotent()',
      )
    }
    const refusal = (status: number, detail: string): Replacement => ({
      ...withEarlierHeaders(problem(status, detail), responder.earlierHeaders()),
      isFinal: false,
    })
    if (!isIdempotencyKey(key)) return refusal(400, `the idempotency-key is invalid: ${idempotencyKeyAdvice}`)
    const body = await request.body()
    if (body === 'too-large')
      return refusal(413, 'the body is too large for a request with an idempotency-key: send a smaller one')
    let result = await this.#claim(request, key, caller, body)
    // A redirecting handler may have had effects, so it keeps its record, and each hop gets a key of its own.
    while ('isRedirected' in result && result.isRedirected) {
      key = this.#fingerprintOf(`${key}\0redirected`)
      result = await this.#claim(request, key, caller, body)
    }
    const earlier = responder.earlierHeaders()
    if ('status' in result) return { ...withEarlierHeaders(result, earlier), isFinal: false }
    if (result.kind !== 'new')
      return { ...withEarlierHeaders(responseFor(result), earlier), isFinal: result.kind === 'stored' }
    const { claim } = result
    claimedRequests.set(native, settings)
    const idempotencyKey = this.#handlerKey(claim, key)
    let response: HandlerResponse = { status: 500, reason: unreplayableBecause.missing }
    try {
      await this.#respond(request, responder, { ...outlastingCaller(deadline), idempotencyKey }, async () => {
        response = await responder.response()
        return response.status
      })
    } finally {
      claimedRequests.delete(native)
      if (caller === undefined)
        response = { status: response.status, reason: unreplayableBecause.unidentified }
      await this.#record(claim, response, earlier)
    }
    return undefined
  }

  /**
   * Runs `run` in a call context with the deadline from the request's headers. It is for middleware that runs before
   * the request's idempotency key is claimed.
   */
  withDeadline(
    request: RequestHead,
    run: () => void,
    { status, hasEnded }: Pick<Responder, 'status' | 'hasEnded'>,
  ): void {
    const { runtime } = this.#context
    const call = new CallContext(runtime.clock, { ...deadlineOf(runtime, request), hasEnded })
    abortAtDeadline(runtime, call, async () => status())()
    call.run(run)
  }

  /**
   * Derives the idempotency key that the handler sees in `currentCall()`. The caller's identity and the service name
   * are hashed into the key. This keeps the keys of different callers or services from colliding when
   * handlers pass them to transactions and other services.
   */
  #handlerKey({ header }: KeyClaim, key: string): string {
    const ownKey = this.#fingerprintOf(`${header.caller} ${key}`)
    return header.name === undefined ? ownKey : this.#fingerprintOf(`${header.name}\0${ownKey}`)
  }

  #warnOnce(event: LogEventName, message: string): void {
    logOf(this.#context).warnOnce({ event, where: 'idempotent' }, `idempotent: ${message}`)
  }

  /**
   * Tries to claim the request's idempotency key in the store. Returns an error response instead of a `ClaimResult` if
   * the store fails.
   */
  async #claim<Native extends object>(
    request: IncomingRequest<Native>,
    key: string,
    caller: string | undefined,
    body: IncomingBody,
  ): Promise<ClaimResult | StoredResponse> {
    if (body.digest === undefined) {
      logOf(this.#context).warn(
        { event: 'response-not-replayable', where: 'idempotent' },
        'idempotent: other middleware has consumed the body of a request, so its retries cannot be compared and get 409; mount idempotent() before that middleware',
      )
    }
    const { name, rerunAfterCrash } = request.options
    const keyed = {
      key: this.#shorten(key, ROW_KEY_LENGTH_MAX),
      caller: caller === undefined ? '' : this.#fingerprintOf(caller),
      credentials: this.#fingerprintOf(
        JSON.stringify([request.header('cookie'), request.header('authorization')]),
      ),
      service: this.#shorten(request.header(headers.service) ?? '', ROW_KEY_LENGTH_MAX),
      name: name === undefined ? undefined : this.#shorten(name, NAME_LENGTH_MAX),
      rerunAfterCrash: rerunAfterCrash === true,
      method: request.method,
      path: request.path,
      body,
    }
    try {
      return await this.#responses.claim(keyed)
    } catch (error) {
      const { status, text } = hiddenError(error)
      logFailedRequest(this.#context, 'idempotent', status, error)
      return problem(status, text, status === 503 ? 1 : undefined)
    }
  }

  #record(claim: KeyClaim, response: HandlerResponse, earlier: HeaderList): Promise<void> {
    if (UNPROCESSED_STATUSES.has(response.status)) return this.#responses.release(claim)
    return this.#responses.save(
      claim,
      'reason' in response ? response : withoutEarlierHeaders(response, earlier),
    )
  }

  /** Logs why a transaction participant's HTTP endpoint could not serve a request. */
  readonly participantFailed = (status: number, error: unknown): void =>
    logFailedRequest(this.#context, 'participant', status, error)

  #shorten(key: string, charactersMax: number): string {
    return key.length <= charactersMax ? key : this.#fingerprintOf(key)
  }

  /**
   * Runs the route's handlers with the request's deadline and trace span. `collect` is provided if the response is to
   * be stored: it reads the response, and returns its status.
   */
  #respond(
    request: RequestHead,
    responder: Responder,
    options: Deadline & { readonly idempotencyKey?: string },
    collect?: () => Promise<number>,
  ): Promise<void> {
    const shouldStore = collect !== undefined
    const { hasEnded } = responder
    const deriveKey = options.idempotencyKey === undefined ? undefined : keysOfRequest(options.idempotencyKey)
    const call = new CallContext(this.#context.runtime.clock, { ...options, deriveKey, hasEnded })
    const { method, path } = request
    const form = requestSpan('SERVER', method, routeOf(method, path))
    return inServerSpan(
      this.#context,
      (name) => request.header(name),
      form,
      async (span) => {
        const onReturned = abortAtDeadline(this.#context.runtime, call, async () => {
          if (!shouldStore) await responder.status()
        })
        try {
          await call.run(() => responder.run(shouldStore))
        } finally {
          onReturned()
        }
        const status = await collect?.()
        if (span !== undefined) recordStatus(span, status ?? (await responder.status()), 500)
      },
    )
  }
}

/**
 * Aborts `call.signal` if the deadline passes before the response is sent. The timer starts on the first access to the
 * signal, because most handlers never use it.
 *
 * Call the returned function after the handler returns. It cancels the timer once `sent()` settles.
 */
function abortAtDeadline(runtime: BlockRuntime, call: CallContext, sent: () => Promise<unknown>): () => void {
  let hasReturned = false
  let timer: Timer | undefined
  const cancelWhenSent = (): void => {
    const cancel = (): void => timer?.cancel()
    if (timer !== undefined) sent().then(cancel, cancel)
  }
  call.onSignal = () => {
    timer = runtime.timer(call.leftMs, () =>
      call.abort(new DureError('timeout', 'the deadline of this request has passed')),
    )
    if (hasReturned) cancelWhenSent()
  }
  return () => {
    hasReturned = true
    cancelWhenSent()
  }
}

interface Deadline {
  readonly deadlineMs: number
  readonly isAssumed: boolean
  readonly callerDeadlineMs?: number
}

/**
 * The deadline of a request whose response is stored. The caller's retry will want that response, so the handler must
 * not fail because the first attempt has timed out.
 */
const outlastingCaller = ({ deadlineMs, isAssumed }: Deadline): Deadline => ({
  deadlineMs: isAssumed ? deadlineMs : deadlineMs + TIMEOUT_MS,
  isAssumed: true,
  callerDeadlineMs: deadlineMs,
})

function deadlineOf(runtime: BlockRuntime, request: RequestHead): Deadline {
  const requestedMs = Number(request.header(headers.timeoutMs))
  const isAssumed = !(requestedMs > 0)
  const timeoutMs = isAssumed ? TIMEOUT_MS : Math.min(requestedMs, TIMEOUT_MS_MAX)
  return { deadlineMs: runtime.clock.monotonicMs() + timeoutMs, isAssumed }
}

function responseFor(result: Exclude<ClaimResult, { kind: 'new' }>): StoredResponse {
  switch (result.kind) {
    case 'stored':
      return { ...result.response, headers: [...result.response.headers, ['idempotency-replayed', 'true']] }
    case 'running':
      return problem(
        409,
        'a request with this idempotency-key is in progress: retry later to get its response',
        1,
      )
    case 'unknown':
      return problem(
        409,
        'the process that was handling this request crashed, and the request may have taken effect: check its result, and use a new idempotency-key to repeat it',
      )
    case 'unattributed':
      return problem(
        409,
        'this idempotency-key was used before the server was upgraded, and that request may have taken effect: check its result, and use a new idempotency-key to repeat it',
      )
    case 'unreplayable':
      return problem(
        409,
        `this request was processed, but its response cannot be replayed, because ${result.reason}: check its result`,
      )
    case 'incomparable':
      return problem(
        409,
        'this idempotency-key was used before, and the server cannot compare the bodies of the two requests: check the result of the first',
      )
    case 'other-request':
      return problem(422, 'this idempotency-key was used for another request: use a new key for each request')
    default:
      return result satisfies never
  }
}

function problem(status: number, detail: string, retryAfterSeconds?: number): StoredResponse {
  return {
    status,
    headers: [
      ['content-type', 'application/problem+json'],
      ...(retryAfterSeconds === undefined ? [] : [['retry-after', String(retryAfterSeconds)] as const]),
    ],
    body: new TextEncoder().encode(JSON.stringify({ status, detail })),
  }
}
