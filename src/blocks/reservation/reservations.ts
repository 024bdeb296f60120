import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { described } from '../../foundation/described.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { toJson } from '../../foundation/to-json.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { type BlockContext, sleep } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { logOf } from '../core/monitor.ts'
import { retry } from '../core/retry.ts'
import { Saga } from '../saga/saga.ts'
import type { SagaRun } from '../saga/saga-run.ts'
import type { Steps } from '../saga/steps.ts'
import { fitKey } from '../saga/storage/saga-rows.ts'
import { sendMessage } from '../saga/storage/update-saga.ts'
import { networkErrorMessage } from '../service/network-error.ts'
import { holdHeaders, type Phase } from './hold-handler.ts'

const SAGA = 'dure-reserve'
const TIMEOUT_MS = 30_000
const REQUEST_TIMEOUT_MS = 10_000
const REQUEST_BACKOFF: Backoff = { firstMs: 100, maxMs: 2_000 }
/** An attempt limit that is never reached, so that confirm and cancel requests are retried until they succeed. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER
/** These 4xx statuses mean that the participant is busy, not that it declines. */
const RETRYABLE_STATUSES: ReadonlySet<number> = new Set([408, 425, 429])

/** The argument of the function that is passed to `dure.reserve`. */
export interface Reserving {
  /**
   * Asks a participant to place a hold: the try phase of try-confirm-cancel. Transient failures are retried until the
   * reservation times out. `body` is sent as JSON.
   *
   * Errors: `not-acquired` when the participant declines.
   */
  try(url: string, body?: unknown): Promise<void>
}

interface Branch {
  readonly url: string
  readonly body?: unknown
  /**
   * The sequence number of this participant's `try` call, starting at 1. It is sent explicitly because messages can
   * reach the coordinating saga out of order.
   */
  readonly place?: number
}

interface Decision {
  readonly decision: 'cancel' | 'confirm'
  /**
   * The sequence numbers of the `try` calls that succeeded. All others are cancelled, even if the decision is to
   * confirm.
   */
  readonly taken?: readonly number[]
}

/**
 * A message to the coordinator saga. Do not rename its fields, the message name `told` or the saga's steps, because all
 * are stored.
 */
type CoordinatorMessage = Branch | Decision

/**
 * Coordinates try-confirm-cancel (TCC) across HTTP services. A saga records each participant before its try request,
 * and sends the decision to all of them, even if this process dies. It cancels them if no decision arrives before the
 * deadline.
 */
export class Reservations {
  readonly #context: BlockContext
  readonly #saga: Saga<{ readonly untilMs: number }, 'cancel' | 'confirm'>
  #worker: AsyncDisposable | undefined

  constructor(context: BlockContext, session: ClaimSession) {
    this.#context = context
    this.#saga = new Saga(context, session, SAGA, (steps, { untilMs }) => this.#coordinate(steps, untilMs))
  }

  /** Starts the coordinator's worker, which also finishes the reservations of processes that have died. */
  work(): void {
    this.#worker ??= this.#saga[internal].workInBackground()
  }

  /** Stops the worker. Other processes resume its reservations. */
  async close(): Promise<void> {
    await this.#worker?.[Symbol.asyncDispose]()
  }

  run(id: string, body: (parts: Reserving) => unknown, options: CallOptions = {}): Promise<void> {
    return inSpan(this.#context, { name: 'reserve' }, () => this.#run(id, body, options))
  }

  async #run(id: string, body: (parts: Reserving) => unknown, options: CallOptions): Promise<void> {
    if (typeof body !== 'function')
      refuseArgument(`the body of the reservation is ${described(body)}`, 'pass a function')
    const misplaced = { tx: 'a reservation calls other services, and cannot join a transaction' }
    checkOptionNames(this.#context, options, { call: 'dure.reserve', names: callNames, misplaced })
    validateCallOptions(options)
    const { timeoutMs = TIMEOUT_MS, signal } = options
    this.work()
    const untilMs = this.#nowMs() + timeoutMs
    const run = await this.#saga.start({ untilMs }, { id, timeoutMs, signal })
    if (!run.isDuplicate) await this.#decide(run, body, untilMs, signal)
    if ((await this.#decisionOf(run, { waitMs: timeoutMs, ...(signal && { signal }) })) === 'confirm') return
    throw new DureError('not-acquired', `the reservation ${id} was cancelled: retry with another id`)
  }

  async #decide(
    run: SagaRun,
    body: (parts: Reserving) => unknown,
    untilMs: number,
    signal: AbortSignal | undefined,
  ): Promise<void> {
    const send = (message: CoordinatorMessage, key: string): Promise<void> =>
      this.#send(run.id, message, key, untilMs)
    const isOver = new AbortController()
    const sends: Promise<unknown>[] = []
    const tries: Promise<unknown>[] = []
    const taken: number[] = []
    const request = async (url: string, payload: unknown): Promise<void> => {
      checkUrl(url)
      const place = sends.length + 1
      const branch: Branch = {
        url,
        place,
        ...(payload !== undefined && { body: JSON.parse(toJson(payload)) as unknown }),
      }
      if (isOver.signal.aborted) throw alreadyDecided(run.id)
      // Record the participant in the coordinating saga before sending its try request, so that its hold is cancelled
      // if this process dies.
      const message = send(branch, `part ${place}`)
      sends.push(Promise.allSettled([message]))
      await message
      // Do not send the try request once the reservation is decided. The coordinating saga ignores participants
      // recorded after that, so this hold would never be cancelled.
      if (isOver.signal.aborted || (await this.#isLate(run))) throw alreadyDecided(run.id)
      await this.#try(branch, fitKey(`${run.id}/${place}`), untilMs)
      taken.push(place)
    }
    const where = `reservation ${run.id}`
    const logFailedTry = (err: unknown): void => {
      const level = hasCode(err, 'not-acquired') ? 'debug' : 'warn'
      logOf(this.#context)[level](
        { event: 'hold-failed', where, err },
        `${where}: a try request failed: ${errorText(err)}`,
      )
    }
    const logUnstored = (err: unknown): void =>
      logOf(this.#context).warn(
        { event: 'decision-not-stored', where, err },
        `${where}: its decision may not be stored, in which case it is cancelled at its timeout: ${errorText(err)}`,
      )
    const parts: Reserving = {
      try(url, payload) {
        const tried = request(url, payload)
        // Log a failed try here, because the application may await it late or never. That participant is cancelled
        // either way.
        tries.push(tried.catch((err: unknown) => logFailedTry(err)))
        return tried
      },
    }
    const stopped = signal === undefined ? isOver.signal : AbortSignal.any([isOver.signal, signal])
    const timedOut = sleep(this.#context.runtime, untilMs - this.#nowMs(), stopped).then(() => {
      throw new DureError('timeout', `the reservation ${run.id} timed out, and is cancelled`)
    })
    const reserving = async (): Promise<void> => {
      await body(parts)
      // Wait for all try requests, because the application's function may return without awaiting them.
      for (const tried of tries) await tried
    }
    try {
      await Promise.race([reserving(), timedOut])
    } catch (error) {
      isOver.abort()
      await Promise.all(sends)
      // If the decision to cancel cannot be stored, the coordinating saga cancels at the deadline anyway.
      await send({ decision: 'cancel' }, 'decision').catch(logUnstored)
      throw error
    }
    isOver.abort()
    // A failure to store the decision is only logged: `#decisionOf` later reads from the coordinating saga whether it
    // arrived in time.
    await send({ decision: 'confirm', taken }, 'decision').catch(logUnstored)
  }

  /**
   * Sends a message to the coordinating saga. The send time is omitted on purpose: a saga silently ignores a message
   * dated after its deadline, and that participant's hold would then never be cancelled. An undated message is missed
   * only if the saga has already stopped waiting, which `#isLate` detects.
   */
  async #send(id: string, message: CoordinatorMessage, key: string, untilMs: number): Promise<void> {
    const timeoutMs = Math.max(1, untilMs - this.#nowMs())
    if (!(await sendMessage(this.#context, SAGA, id, { name: 'told', data: message }, { key, timeoutMs })))
      throw alreadyDecided(id)
  }

  /**
   * Whether the coordinating saga has stopped waiting for messages, because the deadline has passed by the clock of its
   * worker.
   */
  async #isLate(run: SagaRun): Promise<boolean> {
    const state = await run.state()
    return state?.steps.some(({ name, state }) => name.startsWith('told ') && state === 'failed') ?? true
  }

  /**
   * Waits until all participants have applied the decision (confirm or cancel), and returns the decision. If `waitMs`
   * passes first, it still returns the decision, provided that the coordinating saga has started to notify the
   * participants.
   */
  async #decisionOf(
    run: SagaRun<'cancel' | 'confirm'>,
    options: { readonly waitMs: number; readonly signal?: AbortSignal },
  ): Promise<'cancel' | 'confirm'> {
    try {
      return await run.result(options)
    } catch (error) {
      const state = await run.state()
      const message = state?.steps.find(({ name }) => /^(confirm|cancel|give back) /.test(name))
      if (message !== undefined) return message.name.startsWith('cancel') ? 'cancel' : 'confirm'
      if (!(error instanceof DureError && error.code === 'not-acquired')) throw error
      throw new DureError(
        'timeout',
        `whether the reservation ${run.id} is confirmed or cancelled is not known yet: retry with the same id`,
        { outcome: 'unknown', retryable: true, cause: error },
      )
    }
  }

  async #try(branch: Branch, key: string, untilMs: number): Promise<void> {
    let leftMs = 0
    const request = () => {
      leftMs = untilMs - this.#nowMs()
      return this.#request('try', branch, key, Math.min(REQUEST_TIMEOUT_MS, Math.max(1, leftMs)))
    }
    await retry(this.#context.runtime, request, {
      onFailure(error, attempt) {
        const delayMs = backoffMs(REQUEST_BACKOFF, attempt - 1)
        if (leftMs <= delayMs || (error instanceof DureError && error.code !== 'unavailable')) throw error
        return delayMs
      },
    })
  }

  /**
   * The coordinating saga's function: collects the participants and the decision, and then confirms or cancels at each
   * participant.
   */
  async #coordinate(steps: Steps, untilMs: number): Promise<'cancel' | 'confirm'> {
    const parts = new Map<number, Branch>()
    let decided: Decision | undefined
    for (let count = 1; decided === undefined; count++) {
      const waitMs = Math.max(0, untilMs - this.#nowMs())
      const message = await steps
        .receive<CoordinatorMessage>(`told ${count}`, { sentAs: 'told', waitMs })
        .catch((error: unknown): CoordinatorMessage => {
          if (error instanceof DureError && error.code === 'not-acquired') return { decision: 'cancel' }
          throw error
        })
      if ('decision' in message) decided = message
      else parts.set(message.place ?? count, message)
    }
    const { decision, taken } = decided
    const inOrder = [...parts].sort(([left], [right]) => left - right)
    await Promise.all(
      inOrder.map(([place, branch]) => {
        const isConfirmed = decision === 'confirm' && (taken?.includes(place) ?? true)
        const phase = isConfirmed ? 'confirm' : 'cancel'
        const send = () => this.#request(phase, branch, fitKey(`${steps.id}/${place}`), REQUEST_TIMEOUT_MS)
        const name = phase === decision ? phase : 'give back'
        return steps.step(`${name} ${place}`, send, { attempts: NO_LIMIT })
      }),
    )
    return decision
  }

  async #request(phase: Phase, { url, body }: Branch, key: string, timeoutMs: number): Promise<void> {
    const { fetch } = this.#context.runtime
    if (fetch === undefined) {
      throw new DureError('unsupported', 'this runtime cannot send HTTP requests: provide a `fetch` function')
    }
    const headers = {
      'content-type': 'application/json',
      [holdHeaders.key]: encodeURIComponent(key),
      [holdHeaders.phase]: phase,
    }
    const init = { method: 'POST', headers, body: JSON.stringify(body ?? null) }
    let status: number
    let text: string
    try {
      const response = await fetch(url, init, timeoutMs)
      status = response.status
      text = (await response.text()).slice(0, 500)
    } catch (cause) {
      throw new DureError('unavailable', `${url} did not respond: ${networkErrorMessage(cause)}`, { cause })
    }
    if (status >= 200 && status < 300) return
    const isDeclined = status >= 400 && status < 500 && !RETRYABLE_STATUSES.has(status)
    throw new DureError(
      isDeclined ? 'not-acquired' : 'unavailable',
      `${url} responded with ${status}: ${text}`,
    )
  }

  #nowMs(): number {
    return this.#context.runtime.clock.wallMs()
  }
}

const alreadyDecided = (id: string): DureError =>
  new DureError('timeout', `the reservation ${id} is already decided, so it accepts no further try`)

function checkUrl(url: string): void {
  if (typeof url === 'string' && URL.canParse(url) && /^https?:$/.test(new URL(url).protocol)) return
  refuseArgument(
    `the URL of the participant is ${described(url)}`,
    'use a URL that begins with http:// or https://',
  )
}
