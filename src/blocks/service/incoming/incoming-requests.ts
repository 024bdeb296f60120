import { DureError } from '../../../foundation/errors.ts'
import type { Timer } from '../../../runtime/runtime.ts'
import { inServerSpan, recordStatus, requestSpan } from '../../../tracing/http-spans.ts'
import type { BlockContext, BlockRuntime } from '../../core/block-context.ts'
import type { ClaimSession } from '../../core/claim/claim-session.ts'
import { CallContext } from '../call-context.ts'
import { headers } from '../headers.ts'
import { idempotencyKeyAdvice, isIdempotencyKey } from '../idempotency-key.ts'
import { routeOf } from '../route.ts'
import { hiddenError, logFailedRequest } from './hidden-error.ts'
import { type KeptAnswer, KeptAnswers, type Verdict } from './response-store.ts'

/** A framework-independent view of an incoming request. */
export interface IncomingRequest {
  header(name: string): string | undefined
  /** The result of `callerOf`. If it is undefined, the `authorization` header identifies the caller. */
  readonly caller?: string | undefined
  /** See `IdempotentOptions`. */
  readonly rerunAfterCrash?: boolean | undefined
  readonly method: string
  /** Includes the query string. */
  readonly path: string
  /** Called only if the request has an idempotency key. */
  body(): Promise<Uint8Array>
}

/** The deadline of a request without `dure-timeout-ms`, and the upper limit for that header. */
const TIMEOUT_MS = 60_000
/** These statuses mean that the request was not processed. They are not stored, so a retry runs the handler. */
const NOTHING_DONE: ReadonlySet<number> = new Set([429, 503])
/** Headers that belong to one transmission of a response, and are therefore not stored. */
const OF_ONE_CONNECTION: ReadonlySet<string> = new Set([
  'connection',
  'content-length',
  'date',
  'keep-alive',
  'transfer-encoding',
])
/** Safe methods ignore the idempotency key, and never get a stored response. */
const READS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'OPTIONS'])

/** Longer keys are replaced by their hash, to fit into the idempotency key of an operation and into a row key. */
const KEY_OF_HANDLER_MAX = 128
const KEY_OF_ROW_MAX = 255

/** The adapter through which a web framework runs its downstream handlers. */
export interface Respond {
  /**
   * Waits for the status of a response that is not stored. Called only for tracing and to cancel the deadline timer.
   */
  status(): number | Promise<number>
  /** Runs the handlers, and settles when the response is complete. If `shouldStore` is set, it must not be sent yet. */
  run(isToBeKept: boolean): unknown
  /** The complete response. Called only if it is to be stored. */
  answer(): KeptAnswer | Promise<KeptAnswer>
}

/** Propagates the caller's deadline to the handler, and handles each request with an idempotency key at most once. */
export class IncomingRequests {
  readonly #context: BlockContext
  readonly #kept: KeptAnswers
  readonly #fingerprintOf: (text: string) => string

  /** `fingerprintOf` must be a collision-resistant hash function. */
  constructor(context: BlockContext, session: ClaimSession, fingerprintOf: (text: string) => string) {
    this.#context = context
    this.#fingerprintOf = fingerprintOf
    this.#kept = new KeptAnswers(context, session)
  }

  /** Returns undefined if `responder` has produced the response. Otherwise returns the response to send instead. */
  async answer(request: IncomingRequest, respond: Respond): Promise<KeptAnswer | undefined> {
    const key = READS.has(request.method) ? undefined : request.header(headers.idempotencyKey)
    const keyOfHandler = key && this.#shortened(key, KEY_OF_HANDLER_MAX)
    const context = contextOf(this.#context.runtime, request, keyOfHandler)
    if (key === undefined) {
      await this.#respond(request, respond, context, false)
      return undefined
    }
    if (!isIdempotencyKey(key)) return problem(400, `the idempotency-key is wrong: ${idempotencyKeyAdvice}`)
    const caller = request.caller ?? request.header('authorization')
    const keyed = {
      key: this.#shortened(key, KEY_OF_ROW_MAX),
      caller: caller === undefined ? '' : this.#fingerprintOf(caller),
      service: this.#shortened(request.header(headers.service) ?? '', KEY_OF_ROW_MAX),
      rerunAfterCrash: request.rerunAfterCrash === true,
      method: request.method,
      path: request.path,
      body: await request.body(),
    }
    let verdict: Verdict
    try {
      verdict = await this.#kept.begin(keyed)
    } catch (error) {
      const { status, text } = hiddenError(error)
      logFailedRequest(this.#context, 'idempotent', status, error)
      return problem(status, text, status === 503 ? 1 : undefined)
    }
    if (verdict.kind !== 'new') return answerTo(verdict)
    await this.#respond(request, respond, context, true)
    const made = await respond.answer()
    const answer = {
      ...made,
      headers: made.headers.filter(([name]) => !OF_ONE_CONNECTION.has(name.toLowerCase())),
    }
    if (NOTHING_DONE.has(answer.status)) await this.#kept.forget(verdict.claim)
    else await this.#kept.keep(verdict.claim, answer)
    return undefined
  }

  /** Logs why a participant could not serve a request. */
  readonly participantFailed = (status: number, error: unknown): void =>
    logFailedRequest(this.#context, 'participant', status, error)

  #shortened(key: string, charactersMax: number): string {
    return key.length <= charactersMax ? key : this.#fingerprintOf(key)
  }

  #respond(
    request: IncomingRequest,
    respond: Respond,
    call: CallContext,
    isToBeKept: boolean,
  ): Promise<void> {
    const { method, path } = request
    const form = requestSpan('SERVER', method, routeOf(method, path))
    return inServerSpan(
      this.#context,
      (name) => request.header(name),
      form,
      async (span) => {
        const answered = endInTime(this.#context.runtime, call, async () => {
          if (!isToBeKept) await respond.status()
        })
        try {
          await call.run(() => respond.run(isToBeKept))
        } finally {
          answered()
        }
        if (span === undefined) return
        recordStatus(span, isToBeKept ? (await respond.answer()).status : await respond.status(), 500)
      },
    )
  }
}

/**
 * Aborts the signal of a call if its deadline passes before the response is sent. The timer starts only when the
 * handler accesses the signal, which most never do. Call the returned function when the handler has returned, which may
 * be before the response is `sent`.
 */
function endInTime(runtime: BlockRuntime, call: CallContext, sent: () => Promise<void>): () => void {
  let hasReturned = false
  let timer: Timer | undefined
  const cancelWhenSent = (): void => {
    const cancel = (): void => timer?.cancel()
    if (timer !== undefined) sent().then(cancel, cancel)
  }
  call.onSignal = () => {
    timer = runtime.timer(call.leftMs, () =>
      call.end(new DureError('timeout', 'nobody waits for the answer to this request any more')),
    )
    if (hasReturned) cancelWhenSent()
  }
  return () => {
    hasReturned = true
    cancelWhenSent()
  }
}

function contextOf(runtime: BlockRuntime, request: IncomingRequest, key: string | undefined): CallContext {
  const asked = Number(request.header(headers.timeoutMs))
  const leftMs = asked > 0 ? Math.min(asked, TIMEOUT_MS) : TIMEOUT_MS
  return new CallContext(runtime.clock, {
    untilMs: runtime.clock.monotonicMs() + leftMs,
    idempotencyKey: key,
    isRetried: request.header(headers.retried) !== undefined,
  })
}

function answerTo(verdict: Exclude<Verdict, { kind: 'new' }>): KeptAnswer {
  switch (verdict.kind) {
    case 'answered':
      return { ...verdict.answer, headers: [...verdict.answer.headers, ['idempotency-replayed', 'true']] }
    case 'running':
      return problem(
        409,
        'a request with this idempotency-key is being answered: ask again for its answer',
        1,
      )
    case 'unknown':
      return problem(
        409,
        'the process that was answering this request died: it may have had its effect. Look, and use another idempotency-key to do it again',
      )
    case 'not-kept':
      return problem(409, 'this request was answered, and the answer was too large to be kept')
    case 'other-request':
      return problem(422, 'this idempotency-key was used for another request: use a new one for each')
    case 'other-caller':
      return problem(422, 'this idempotency-key was used by somebody else: use a new one')
    default:
      return verdict satisfies never
  }
}

function problem(status: number, detail: string, retryAfterSeconds?: number): KeptAnswer {
  return {
    status,
    headers: [
      ['content-type', 'application/problem+json'],
      ...(retryAfterSeconds === undefined ? [] : [['retry-after', String(retryAfterSeconds)] as const]),
    ],
    body: new TextEncoder().encode(JSON.stringify({ status, detail })),
  }
}
