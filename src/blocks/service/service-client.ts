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
import type { Balancer, Chosen } from './load-balancer.ts'
import { CallContext, currentContext } from './call-context.ts'
import { headers } from './headers.ts'
import { inTime } from './with-deadline.ts'
import type { Instances } from './instance-watcher.ts'
import { didNotArrive, textOf } from './network-error.ts'
import { Bulkhead } from './policy/bulkhead.ts'
import { CALL_BACKOFF } from './policy/call-backoff.ts'
import { RetryBudget } from './policy/retry-budget.ts'
import { isHarmlessTwice, type Outgoing, readRequest, type ServiceRequest } from './request.ts'
import { routeOf } from './route.ts'

const TIMEOUT_MS = 5_000
const ATTEMPTS = 3
/** Statuses with which a service, or a proxy in front of it, reports that it is temporarily unavailable. */
const REFUSALS: ReadonlySet<number> = new Set([502, 503, 504])

type Answer =
  | { readonly response: Response; readonly isFinal: boolean }
  | { readonly error: unknown; readonly isFinal: boolean }

/** Sends requests to the instances of one service, with load balancing, a deadline and retries where they are safe. */
export class Caller {
  readonly #context: BlockContext
  readonly #service: string
  readonly #instances: Instances
  readonly #balancer: Balancer
  readonly #bulkhead = new Bulkhead()
  readonly #budget = new RetryBudget()

  constructor(context: BlockContext, service: string, parts: { instances: Instances; balancer: Balancer }) {
    this.#context = context
    this.#service = service
    this.#instances = parts.instances
    this.#balancer = parts.balancer
  }

  async fetch(input: string | URL | Request, given: ServiceRequest): Promise<Response> {
    const ownMs = this.#context.runtime.clock.monotonicMs() + (given.timeoutMs ?? TIMEOUT_MS)
    const outer = currentContext()
    const request = await readRequest(this.#service, input, given, () => outer?.nextKey())
    const method = request.init.method ?? 'GET'
    const form = requestSpan('CLIENT', method, routeOf(method, request.path), {
      'peer.service': this.#service,
    })
    return inSpan(this.#context, form, async (span) => {
      const response = await this.#fetch(request, ownMs, span)
      recordStatus(span, response.status, 400)
      return response
    })
  }

  async #fetch(request: Outgoing, ownMs: number, span: OptionalSpan): Promise<Response> {
    const { runtime } = this.#context
    const outer = currentContext()
    const context = new CallContext(runtime.clock, {
      untilMs: Math.min(ownMs, outer?.untilMs ?? Number.POSITIVE_INFINITY),
      isRetried: outer?.isRetried === true,
    })
    await this.#begin(context, request.init.signal ?? undefined)
    try {
      return await this.#call(request, context, span)
    } finally {
      this.#bulkhead.leave()
    }
  }

  /** Waits until the instances are loaded and the bulkhead has a free slot. Nothing is sent before that. */
  async #begin(context: CallContext, signal: AbortSignal | undefined): Promise<void> {
    const { runtime } = this.#context
    const found = unlessAborted(this.#instances.known, signal)
    await inTime(runtime, context, `${this.#service} was not found`, found, 'failed')
    if (this.#bulkhead.enter()) return
    // An aborted call leaves the queue synchronously, so that it cannot be granted a slot.
    const leave = (): void => context.end(signal!.reason)
    signal?.addEventListener('abort', leave)
    try {
      const place = this.#bulkhead.wait(context.signal)
      await inTime(runtime, context, `${this.#service} had no place for the call`, place, 'failed')
    } finally {
      signal?.removeEventListener('abort', leave)
    }
  }

  async #call(request: Outgoing, context: CallContext, span: OptionalSpan): Promise<Response> {
    const { runtime } = this.#context
    const attempts = context.isRetried || !request.isRepeatable ? 1 : ATTEMPTS
    const tried = new Set<string>()
    this.#budget.countCall()
    let isUnknown = false
    // If the last instance is deregistered between attempts, its error is more useful than "no instance".
    let lastError: unknown
    for (let attempt = 1; ; attempt++) {
      if (attempt > 1) span?.setAttribute('http.request.resend_count', attempt - 1)
      const chosen = this.#balancer.choose(this.#instances.all, request, tried)
      const answer: Answer =
        chosen === undefined
          ? { error: lastError ?? this.#nobody(), isFinal: false }
          : await this.#send(request, context, {
              chosen,
              span,
              attemptsLeft: attempts - attempt,
              isRetried: attempts > 1,
            })
      if (chosen !== undefined) tried.add(chosen.instance.id)
      const pauseMs = backoffMs(CALL_BACKOFF, attempt - 1, runtime.random.next())
      const isOver = answer.isFinal || attempt >= attempts || context.leftMs <= pauseMs
      if (isOver || !this.#budget.take(runtime.clock.monotonicMs())) {
        if ('response' in answer) return answer.response
        throw isUnknown ? mayHaveHappened(answer.error) : answer.error
      }
      if ('error' in answer) lastError = answer.error
      isUnknown ||= mayHaveHadEffect(answer)
      // An unread body would hold its connection. If cancelling fails, the connection is already closed.
      if ('response' in answer) void answer.response.body?.cancel().catch(() => undefined)
      await sleep(runtime, pauseMs, request.init.signal ?? undefined)
    }
  }

  async #send(
    request: Outgoing,
    context: CallContext,
    {
      chosen,
      span,
      attemptsLeft,
      isRetried,
    }: {
      readonly chosen: Chosen
      readonly span: OptionalSpan
      readonly attemptsLeft: number
      readonly isRetried: boolean
    },
  ): Promise<Answer> {
    const isHarmless = isHarmlessTwice(request)
    // An instance that hangs uses only half of the remaining time, which leaves the rest for a retry on another one.
    const timeoutMs = isHarmless && attemptsLeft > 0 ? context.leftMs / 2 : context.leftMs
    const sent = new Headers(request.init.headers)
    sent.set(headers.timeoutMs, String(Math.ceil(timeoutMs)))
    sent.set(headers.service, this.#service)
    if (context.isRetried || isRetried) sent.set(headers.retried, '1')
    injectTraceHeaders(span, sent)
    const url = chosen.instance.url.replace(/\/$/, '') + request.path
    try {
      const response = await suppressInstrumentation(span, () =>
        this.#transport(url, { ...request.init, headers: sent }, timeoutMs),
      )
      chosen.end(response.status >= 500 ? 'failure' : 'success')
      return { response, isFinal: !(REFUSALS.has(response.status) && isHarmless) }
    } catch (cause) {
      if (request.init.signal?.aborted) {
        chosen.end('neither')
        return { error: request.init.signal.reason, isFinal: true }
      }
      chosen.end('failure')
      return this.#failed(cause, { url: chosen.instance.url, isHarmless })
    }
  }

  #failed(
    cause: unknown,
    { url, isHarmless }: { readonly url: string; readonly isHarmless: boolean },
  ): Answer {
    const certainlyNot = didNotArrive(cause)
    const isTimeout = cause instanceof Error && cause.name === 'TimeoutError'
    const message = isTimeout
      ? `${this.#service} at ${url} did not answer in time`
      : `${this.#service} at ${url} cannot be reached: ${textOf(cause)}`
    const error = new DureError(isTimeout ? 'timeout' : 'unavailable', message, {
      outcome: certainlyNot ? 'failed' : 'unknown',
      retryable: true,
      cause,
    })
    return { error, isFinal: !(certainlyNot || isHarmless) }
  }

  #transport(url: string, init: RequestInit, timeoutMs: number): Promise<Response> {
    const { fetch } = this.#context.runtime
    if (fetch !== undefined) return fetch(url, init, timeoutMs)
    throw new DureError('unsupported', 'this runtime has no network for HTTP: give it a `fetch`')
  }

  #nobody(): DureError {
    const message = `no process serves ${this.#service}: begin one that calls register(), or see "dure service list"`
    return new DureError('unavailable', message, { retryable: true })
  }
}

/** A 503 means that the request was not processed. A 502 or 504 from a proxy gives no such guarantee. */
const mayHaveHadEffect = (answer: Answer): boolean =>
  'response' in answer
    ? answer.response.status !== 503
    : answer.error instanceof DureError && answer.error.outcome === 'unknown'

/** Marks the outcome of the last error as `unknown`, because an earlier attempt may have taken effect. */
function mayHaveHappened(error: unknown): unknown {
  if (!(error instanceof DureError) || error.outcome === 'unknown') return error
  const { code, message, retryable, cause } = error
  return new DureError(code, message, { outcome: 'unknown', retryable, cause })
}
