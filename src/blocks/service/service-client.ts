import { backoffMs } from '../../foundation/backoff.ts'
import { DureError } from '../../foundation/errors.ts'
import {
  injectTraceHeaders,
  recordStatus,
  requestSpan,
  suppressInstrumentation,
} from '../../tracing/http-spans.ts'
import { inSpan, type OptionalSpan } from '../../tracing/in-span.ts'
import { type BlockContext, sleep, unlessAborted } from '../core/block-context.ts'
import { CallContext, currentContext } from './call-context.ts'
import { headers } from './headers.ts'
import type { InstanceWatcher } from './instance-watcher.ts'
import type { LoadBalancer, SelectedInstance } from './load-balancer.ts'
import { networkErrorMessage, wasNotSent } from './network-error.ts'
import { Bulkhead } from './policy/bulkhead.ts'
import { CALL_BACKOFF } from './policy/call-backoff.ts'
import { RetryBudget } from './policy/retry-budget.ts'
import { isSafeToResend, type OutgoingRequest, readRequest, type ServiceRequest } from './request.ts'
import { routeOf } from './route.ts'
import { withDeadline } from './with-deadline.ts'

const TIMEOUT_MS = 5_000
const ATTEMPTS = 3
/** Statuses with which a service, or a proxy in front of it, reports that it is temporarily unavailable. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([502, 503, 504])

type AttemptResult =
  | { readonly response: Response; readonly isFinal: boolean }
  | { readonly error: unknown; readonly isFinal: boolean }

/** Sends requests to the instances of one service, with load balancing, a deadline and retries where they are safe. */
export class ServiceClient {
  readonly #context: BlockContext
  readonly #service: string
  readonly #instances: InstanceWatcher
  readonly #balancer: LoadBalancer
  readonly #bulkhead = new Bulkhead()
  readonly #budget = new RetryBudget()

  constructor(
    context: BlockContext,
    service: string,
    dependencies: { instances: InstanceWatcher; balancer: LoadBalancer },
  ) {
    this.#context = context
    this.#service = service
    this.#instances = dependencies.instances
    this.#balancer = dependencies.balancer
  }

  async fetch(input: string | URL | Request, options: ServiceRequest): Promise<Response> {
    const deadlineMs = this.#context.runtime.clock.monotonicMs() + (options.timeoutMs ?? TIMEOUT_MS)
    const outer = currentContext()
    const request = await readRequest(this.#service, input, options, () => outer?.nextKey())
    const method = request.init.method ?? 'GET'
    const descriptor = requestSpan('CLIENT', method, routeOf(method, request.path), {
      'peer.service': this.#service,
    })
    return inSpan(this.#context, descriptor, async (span) => {
      const response = await this.#fetch(request, deadlineMs, span)
      recordStatus(span, response.status, 400)
      return response
    })
  }

  async #fetch(request: OutgoingRequest, deadlineMs: number, span: OptionalSpan): Promise<Response> {
    const { runtime } = this.#context
    const outer = currentContext()
    const context = new CallContext(runtime.clock, {
      deadlineMs: Math.min(deadlineMs, outer?.deadlineMs ?? Number.POSITIVE_INFINITY),
      isRetried: outer?.isRetried === true,
    })
    await this.#admit(context, request.init.signal ?? undefined)
    try {
      return await this.#sendWithRetries(request, context, span)
    } finally {
      this.#bulkhead.leave()
    }
  }

  /** Waits until the instances are loaded and the bulkhead has a free slot. Nothing is sent before that. */
  async #admit(context: CallContext, signal: AbortSignal | undefined): Promise<void> {
    const { runtime } = this.#context
    const found = unlessAborted(this.#instances.loaded, signal)
    await withDeadline(runtime, context, `the instances of ${this.#service} were not loaded`, found, 'failed')
    if (this.#bulkhead.enter()) return
    // When the caller aborts, remove the call from the bulkhead's queue synchronously, so that it cannot still be
    // admitted.
    const onAbort = (): void => context.abort(signal!.reason)
    signal?.addEventListener('abort', onAbort)
    try {
      const slot = this.#bulkhead.wait(context.signal)
      await withDeadline(
        runtime,
        context,
        `the call to ${this.#service} did not get a concurrency slot`,
        slot,
        'failed',
      )
    } finally {
      signal?.removeEventListener('abort', onAbort)
    }
  }

  async #sendWithRetries(
    request: OutgoingRequest,
    context: CallContext,
    span: OptionalSpan,
  ): Promise<Response> {
    const { runtime } = this.#context
    const attempts = context.isRetried || !request.isRepeatable ? 1 : ATTEMPTS
    const tried = new Set<string>()
    this.#budget.countCall()
    let isUnknown = false
    // If the last instance is deregistered between attempts, the previous error is more useful than "no instance".
    let lastError: unknown
    for (let attempt = 1; ; attempt++) {
      if (attempt > 1) span?.setAttribute('http.request.resend_count', attempt - 1)
      const selected = this.#balancer.choose(this.#instances.all, request, tried)
      const result: AttemptResult =
        selected === undefined
          ? { error: lastError ?? this.#noInstanceError(), isFinal: false }
          : await this.#send(request, context, {
              selected,
              span,
              attemptsLeft: attempts - attempt,
              isRetried: attempts > 1,
            })
      if (selected !== undefined) tried.add(selected.instance.id)
      const delayMs = backoffMs(CALL_BACKOFF, attempt - 1, runtime.random.next())
      const isLast = result.isFinal || attempt >= attempts || context.leftMs <= delayMs
      if (isLast || !this.#budget.take(runtime.clock.monotonicMs())) {
        if ('response' in result) return result.response
        throw isUnknown ? withUnknownOutcome(result.error) : result.error
      }
      if ('error' in result) lastError = result.error
      isUnknown ||= mayHaveHadEffect(result)
      // Discard the response body before retrying, because an unread body keeps its connection busy. An error here only
      // means that the connection is already closed.
      if ('response' in result) void result.response.body?.cancel().catch(() => undefined)
      await sleep(runtime, delayMs, request.init.signal ?? undefined)
    }
  }

  async #send(
    request: OutgoingRequest,
    context: CallContext,
    {
      selected,
      span,
      attemptsLeft,
      isRetried,
    }: {
      readonly selected: SelectedInstance
      readonly span: OptionalSpan
      readonly attemptsLeft: number
      readonly isRetried: boolean
    },
  ): Promise<AttemptResult> {
    const isRetrySafe = isSafeToResend(request)
    // If the request can be retried, this attempt gets only half of the remaining time. Should the instance hang, the
    // other half is left for a retry on another instance.
    const timeoutMs = isRetrySafe && attemptsLeft > 0 ? context.leftMs / 2 : context.leftMs
    const sentHeaders = new Headers(request.init.headers)
    sentHeaders.set(headers.timeoutMs, String(Math.ceil(timeoutMs)))
    sentHeaders.set(headers.service, this.#service)
    if (context.isRetried || isRetried) sentHeaders.set(headers.retried, '1')
    injectTraceHeaders(span, sentHeaders)
    const url = selected.instance.url.replace(/\/$/, '') + request.path
    try {
      const response = await suppressInstrumentation(span, () =>
        this.#transport(url, { ...request.init, headers: sentHeaders }, timeoutMs),
      )
      selected.end(response.status >= 500 ? 'failure' : 'success')
      return { response, isFinal: !(RETRYABLE_STATUSES.has(response.status) && isRetrySafe) }
    } catch (cause) {
      if (request.init.signal?.aborted) {
        selected.end('aborted')
        return { error: request.init.signal.reason, isFinal: true }
      }
      selected.end('failure')
      return this.#failed(cause, { url: selected.instance.url, isRetrySafe })
    }
  }

  #failed(
    cause: unknown,
    { url, isRetrySafe }: { readonly url: string; readonly isRetrySafe: boolean },
  ): AttemptResult {
    const isUnsent = wasNotSent(cause)
    const isTimeout = cause instanceof Error && cause.name === 'TimeoutError'
    const message = isTimeout
      ? `${this.#service} at ${url} did not respond in time`
      : `${this.#service} at ${url} cannot be reached: ${networkErrorMessage(cause)}`
    const error = new DureError(isTimeout ? 'timeout' : 'unavailable', message, {
      outcome: isUnsent ? 'failed' : 'unknown',
      retryable: true,
      cause,
    })
    return { error, isFinal: !(isUnsent || isRetrySafe) }
  }

  #transport(url: string, init: RequestInit, timeoutMs: number): Promise<Response> {
    const { fetch } = this.#context.runtime
    if (fetch !== undefined) return fetch(url, init, timeoutMs)
    throw new DureError('unsupported', 'this runtime cannot send HTTP requests: provide it with a `fetch`')
  }

  #noInstanceError(): DureError {
    const message = `no process serves ${this.#service}: start one that calls register(), or see "dure service list"`
    return new DureError('unavailable', message, { retryable: true })
  }
}

/** A 503 means that the request was not processed. A 502 or 504 from a proxy gives no such guarantee. */
const mayHaveHadEffect = (result: AttemptResult): boolean =>
  'response' in result
    ? result.response.status !== 503
    : result.error instanceof DureError && result.error.outcome === 'unknown'

/** Marks the outcome of the last error as `unknown`, because an earlier attempt may have taken effect. */
function withUnknownOutcome(error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'unknown') return error
  const { code, message, retryable, cause } = error
  return new DureError(code, message, { outcome: 'unknown', retryable, cause })
}
