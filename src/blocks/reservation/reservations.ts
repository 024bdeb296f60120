import { type Backoff, backoffMs } from '../../foundation/backoff.ts'
import { checkOptions } from '../../foundation/check-names.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { RESERVATION_SAGA } from '../../foundation/internal-sagas.ts'
import { toJson } from '../../foundation/json/to-json.ts'
import { described } from '../../foundation/text/described.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import { inSpan } from '../../tracing/in-span.ts'
import { awaitedTimers, type BlockContext, sleep } from '../core/block-context.ts'
import type { ClaimSession } from '../core/claim/claim-session.ts'
import { hasCode } from '../core/classify-error.ts'
import { errorText } from '../core/error-text.ts'
import { retryDelayMs } from '../core/failure-policy.ts'
import { inFlight, logOf } from '../core/monitor.ts'
import { retry } from '../core/retry.ts'
import { Saga } from '../saga/saga.ts'
import type { SagaRun } from '../saga/saga-run.ts'
import type { Step, Steps } from '../saga/steps.ts'
import { fitKey } from '../saga/storage/derived-ids.ts'
import { sendMessage } from '../saga/storage/send-message.ts'
import { withUnknownOutcome } from '../service/network-error.ts'
import type { Service } from '../service/service.ts'
import { type Address, addressOf, type ServiceParticipant } from './address.ts'
import { describeParticipant, type HoldRequest, requestHold } from './hold-request.ts'
import { type Retention, retentionOf } from './retention.ts'
import { Tries, type TryChain } from './tries.ts'

const TIMEOUT_MS = 30_000
const REQUEST_TIMEOUT_MS = 10_000
const REQUEST_BACKOFF: Backoff = { firstMs: 100, maxMs: 2_000 }
/** An attempt limit that is never reached, so that confirm and cancel requests are retried until they succeed. */
const NO_LIMIT = Number.MAX_SAFE_INTEGER
/** A participant keeps its hold until the decision arrives, so it is retried more often than other steps. */
const RESEND_DELAY_MS_MAX = 60_000
/** The most that a worker allows, so that requests to a hung participant do not keep other reservations waiting. */
const CONCURRENCY = 10_000
/** Concurrent retries of confirm and cancel requests to one URL. This bounds the slots and sockets that a backlog uses. */
const RETRIES_MAX = 32
/** The share of the reservation's timeout for which a try with `.catch` is retried. The rest is left for alternatives. */
const CAUGHT_TRY_SHARE = 0.1
const POLL_MS = 250
/** How long a failed reservation waits for its cancellations. They continue in the background after that. */
const CANCEL_WAIT_MS = 3_000

export interface ReserveOptions extends CallOptions {
  /**
   * How long the ended reservation and the participants' records of its holds are remembered (default a week). After
   * that, the same id makes a new reservation. It must be at least `timeoutMs` plus 4 minutes.
   */
  readonly keepMs?: number | undefined
}

/** The stored input of the coordinating saga. */
interface Terms {
  /** The deadline of the reservation. */
  readonly untilMs: number
  readonly retention?: Retention
}

/** The argument of the function that is passed to `dure.reserve`. */
export interface Reserving {
  /**
   * Asks a participant to place a hold: the try phase of try-confirm-cancel. Name the participant by a URL that
   * outlives its processes, or as `{ service, path }`. `body` is sent as JSON.
   *
   * Transient failures are retried for `timeoutMs`: by default until the reservation times out, or for a tenth of its
   * timeout if `.catch` is attached. A failure that the function does not handle cancels the reservation, even if it
   * is not awaited.
   *
   * Errors: `not-acquired` when the participant declines; `unavailable` when it does not respond in time.
   */
  try(
    participant: string | ServiceParticipant,
    body?: unknown,
    options?: Pick<CallOptions, 'timeoutMs'>,
  ): Promise<void>
}

/**
 * Identifies a `try` call: its sequence number, a dot, and the random number of the reservation. Earlier releases
 * stored only the sequence number.
 */
type Place = number | string

interface Branch extends Address {
  readonly body?: unknown
  /** Sent explicitly, because messages can reach the coordinating saga out of order. */
  readonly place?: Place
}

interface TryRetries {
  /** The deadline of the reservation. */
  readonly untilMs: number
  readonly tryUntilMs: number
  /** Whether to omit a retry at this time, although no deadline has passed. */
  readonly givesUp: (atMs: number) => boolean
  readonly onUnreached: () => void
}

interface Decision {
  readonly decision: 'cancel' | 'confirm'
  /** The tries that succeeded. All others are cancelled, even if the decision is to confirm. */
  readonly taken?: readonly Place[]
  /** The tries of which no request reached a participant's handler. */
  readonly unreached?: readonly Place[]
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
  readonly #saga: Saga<Terms, 'cancel' | 'confirm'>
  readonly #serviceOf: (name: string) => Service
  /** The number of retries in flight, by participant. */
  readonly #retries = new Map<string, number>()
  #worker: AsyncDisposable | undefined

  constructor(context: BlockContext, session: ClaimSession, serviceOf: (name: string) => Service) {
    this.#context = context
    this.#serviceOf = serviceOf
    this.#saga = new Saga(context, session, RESERVATION_SAGA, (steps, terms) =>
      this.#coordinate(steps, terms),
    )
  }

  /** Starts the coordinator's worker, which also finishes the reservations of processes that have died. */
  work(): void {
    this.#worker ??= this.#saga[internal].workInBackground(
      CONCURRENCY,
      (terms) => (terms as Terms | undefined)?.retention?.keepMs,
    )
  }

  /** Stops the worker. Other processes resume its reservations. */
  async close(): Promise<void> {
    await this.#worker?.[Symbol.asyncDispose]()
  }

  run(id: string, body: (parts: Reserving) => unknown, options: ReserveOptions = {}): Promise<void> {
    const reserving = inSpan(this.#context, { name: 'reserve' }, () => this.#run(id, body, options))
    return inFlight(this.#context, 'reserve', reserving)
  }

  async #run(id: string, body: (parts: Reserving) => unknown, options: ReserveOptions): Promise<void> {
    if (typeof body !== 'function')
      refuseArgument(`the body of the reservation is ${described(body)}`, 'pass a function')
    const misplaced = { tx: 'a reservation calls other services, and cannot join a transaction' }
    checkOptions('dure.reserve', options, { ...callNames, keepMs: true }, misplaced)
    const { keepMs, ...call } = options
    validateCallOptions(call)
    const { timeoutMs = TIMEOUT_MS, signal } = options
    const untilMs = this.#nowMs() + timeoutMs
    const terms: Terms = {
      untilMs,
      ...(keepMs !== undefined && { retention: retentionOf(keepMs, { timeoutMs, untilMs }) }),
    }
    this.work()
    const run = await this.#saga.start(terms, { id, timeoutMs, signal })
    const needed = run.isDuplicate ? undefined : await this.#decide(run, body, terms, signal)
    const decision = await this.#decisionOf(run, needed, timeoutMs, signal).catch((error: unknown) => {
      throw withUnknownOutcome(error)
    })
    if (decision === 'confirm') return
    throw new DureError('not-acquired', `the reservation ${id} was cancelled: retry with another id`)
  }

  /** Runs the function and sends the decision. If it does without some parts, returns the others. */
  async #decide(
    run: SagaRun,
    body: (parts: Reserving) => unknown,
    { untilMs, retention }: Terms,
    signal: AbortSignal | undefined,
  ): Promise<readonly Place[] | undefined> {
    const send = (message: CoordinatorMessage, key: string): Promise<void> =>
      this.#send(run, message, key, untilMs)
    const isOver = new AbortController()
    const sends: Promise<unknown>[] = []
    const tries = new Tries(this.#context.runtime)
    const taken: Place[] = []
    const unreached: Place[] = []
    /** The tries that were sent and have not failed. */
    let possibleHolds = 0
    const identity = this.#context.runtime.random.id()
    const caughtTryMs = (untilMs - this.#nowMs()) * CAUGHT_TRY_SHARE
    const request = async (
      participant: string | ServiceParticipant,
      payload: unknown,
      options: Pick<CallOptions, 'timeoutMs'>,
      chain: TryChain,
    ): Promise<void> => {
      const address = addressOf(participant)
      checkOptions('parts.try', options, { timeoutMs: true })
      validateCallOptions(options)
      const { timeoutMs } = options
      const place = `${sends.length + 1}.${identity}`
      const branch: Branch = {
        ...address,
        place,
        ...(payload !== undefined && { body: JSON.parse(toJson(payload)) as unknown }),
      }
      if (isOver.signal.aborted) throw alreadyDecided(run.id)
      // Record the participant in the coordinating saga before sending its try request, so that its hold is cancelled
      // if this process dies. Messages share one row, so concurrent ones would only conflict.
      const message = Promise.resolve(sends.at(-1)).then(() => {
        if (isOver.signal.aborted) throw alreadyDecided(run.id)
        return send(branch, `part ${place}`)
      })
      sends.push(Promise.allSettled([message]))
      await message
      // Do not send the try request once the reservation is decided. The coordinating saga ignores participants
      // recorded after that, so this hold would never be cancelled.
      if (isOver.signal.aborted || (await this.#isLate(run))) throw alreadyDecided(run.id)
      const startMs = this.#nowMs()
      possibleHolds++
      await this.#try(
        { ...this.#resolve(address), body: branch.body, key: holdKey(run.id, place), retention },
        {
          untilMs,
          // A hung participant must leave time for its alternative.
          tryUntilMs: startMs + (timeoutMs ?? (chain.hasCatch ? (untilMs - startMs) / 2 : Infinity)),
          givesUp: (atMs) =>
            isOver.signal.aborted || (chain.hasCatch && atMs > startMs + (timeoutMs ?? caughtTryMs)),
          onUnreached: () => unreached.push(place),
        },
      ).catch((error: unknown) => {
        possibleHolds--
        throw error
      })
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
      try(participant, payload, options = {}) {
        const chain = { hasCatch: false }
        const tried = request(participant, payload, options, chain)
        // Log a failed try here, because an alternative would hide it.
        tried.catch(logFailedTry)
        return tries.watch(tried, chain)
      },
    }
    const stopped = signal === undefined ? isOver.signal : AbortSignal.any([isOver.signal, signal])
    const timedOut = sleep(this.#context.runtime, untilMs - this.#nowMs(), stopped).then(() => {
      throw new DureError('timeout', `the reservation ${run.id} timed out, and is cancelled`)
    })
    const reserving = async (): Promise<void> => {
      await body(parts)
      await tries.finish()
    }
    try {
      await Promise.race([reserving(), timedOut]).finally(() => tries.close())
    } catch (error) {
      isOver.abort()
      await Promise.all(sends)
      // If the decision to cancel cannot be stored, the coordinating saga cancels at the deadline anyway.
      await send({ decision: 'cancel', unreached }, 'decision').catch(logUnstored)
      // The caller may ask for the same resources next, or exit. It needs the original error even if this wait fails.
      const waitMs = Math.min(CANCEL_WAIT_MS, untilMs - this.#nowMs())
      if (possibleHolds > 0 && waitMs > 0)
        await run.result({ waitMs, ...(signal && { signal }) }).catch(() => undefined)
      throw error
    }
    isOver.abort()
    // A failure to store the decision is only logged: `#decisionOf` later reads from the coordinating saga whether it
    // arrived in time.
    await send({ decision: 'confirm', taken, unreached }, 'decision').catch(logUnstored)
    return taken.length < sends.length ? taken : undefined
  }

  /**
   * Sends a message to the coordinating saga. The send time is omitted on purpose: a saga silently ignores a message
   * dated after its deadline, and that participant's hold would then never be cancelled. An undated message is missed
   * only if the saga has already stopped waiting, which `#isLate` detects.
   */
  async #send(run: SagaRun, message: CoordinatorMessage, key: string, untilMs: number): Promise<void> {
    const timeoutMs = Math.max(1, untilMs - this.#nowMs())
    const call = { key, timeoutMs, identity: run[internal].identity }
    if (!(await sendMessage(this.#context, RESERVATION_SAGA, run.id, { name: 'told', data: message }, call)))
      throw alreadyDecided(run.id)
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
   * Waits until the `needed` participants (by default all) have applied the decision, and returns it. If `timeoutMs`
   * passes first, it still returns the decision, provided that the coordinating saga has started to notify the
   * participants.
   */
  async #decisionOf(
    run: SagaRun<'cancel' | 'confirm'>,
    needed: readonly Place[] | undefined,
    timeoutMs: number,
    signal: AbortSignal | undefined,
  ): Promise<'cancel' | 'confirm'> {
    for (let leftMs = timeoutMs; ;) {
      const waitMs = needed === undefined ? leftMs : Math.min(leftMs, POLL_MS)
      leftMs -= waitMs
      try {
        return await run.result({ waitMs, ...(signal && { signal }) })
      } catch (error) {
        const steps = (await run.state())?.steps ?? []
        const message = steps.find(({ name }) => /^(confirm|cancel|give back) /.test(name))
        const confirmed = steps.filter(
          ({ name, state }) => name.startsWith('confirm ') && (state === 'done' || state === 'skipped'),
        )
        const isApplied = message !== undefined && confirmed.length === needed?.length
        if (!isApplied && leftMs > 0 && hasCode(error, 'not-acquired')) continue
        if (message !== undefined) return message.name.startsWith('cancel') ? 'cancel' : 'confirm'
        if (!hasCode(error, 'not-acquired')) throw error
        throw new DureError(
          'timeout',
          `whether the reservation ${run.id} is confirmed or cancelled is not known yet: retry with the same id`,
          { outcome: 'unknown', retryable: true, cause: error },
        )
      }
    }
  }

  async #try(
    hold: Pick<HoldRequest, 'url' | 'service' | 'body' | 'key' | 'retention'>,
    { untilMs, tryUntilMs, givesUp, onUnreached }: TryRetries,
  ): Promise<void> {
    const { runtime } = this.#context
    let unreachedCount = 0
    let leftMs = 0
    const request = () => {
      leftMs = untilMs - this.#nowMs()
      const timeoutMs = Math.max(1, Math.min(REQUEST_TIMEOUT_MS, leftMs, tryUntilMs - this.#nowMs()))
      return requestHold(runtime, {
        ...hold,
        phase: 'try',
        timeoutMs,
        onUnreached: () => unreachedCount++,
      })
    }
    await retry(awaitedTimers(runtime), request, {
      onFailure: (error, attempt) => {
        const delayMs = backoffMs(REQUEST_BACKOFF, attempt - 1)
        const atMs = this.#nowMs() + delayMs
        const hasTime = delayMs < leftMs && atMs < tryUntilMs && !givesUp(atMs)
        if (hasTime && hasCode(error, 'unavailable')) return delayMs
        if (unreachedCount === attempt) onUnreached()
        throw error
      },
    })
  }

  /**
   * The coordinating saga's function: collects the participants and the decision, and then confirms or cancels at each
   * participant.
   */
  async #coordinate(steps: Steps, { untilMs, retention }: Terms): Promise<'cancel' | 'confirm'> {
    const parts = new Map<Place, Branch>()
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
    const { decision, taken, unreached } = decided
    const resendDelayMs = (attempt: number): number =>
      Math.min(retryDelayMs(this.#context.runtime, attempt), RESEND_DELAY_MS_MAX)
    const inOrder = [...parts].sort(([left], [right]) => Number(left) - Number(right))
    await Promise.all(
      inOrder.map(([place, branch]) => {
        const isConfirmed = decision === 'confirm' && (taken?.includes(place) ?? true)
        const phase = isConfirmed ? 'confirm' : 'cancel'
        const request: HoldRequest = {
          phase,
          ...this.#resolve(branch),
          body: branch.body,
          key: holdKey(steps.id, place),
          retention,
          timeoutMs: REQUEST_TIMEOUT_MS,
        }
        const send = ({ attempt }: Step) =>
          (attempt === 1 ? requestHold(this.#context.runtime, request) : this.#resend(request)).catch(
            (error: unknown) => {
              // An unreached participant holds nothing, and a wrong URL would be retried without end.
              if (!unreached?.includes(place)) throw error
            },
          )
        const name = phase === decision ? phase : 'give back'
        return steps.step(`${name} ${place}`, send, { attempts: NO_LIMIT, backoffMs: resendDelayMs })
      }),
    )
    return decision
  }

  async #resend(request: HoldRequest): Promise<void> {
    const target = `${request.service?.name ?? ''} ${request.url}`
    const count = this.#retries.get(target) ?? 0
    if (count >= RETRIES_MAX)
      throw new DureError(
        'unavailable',
        `${describeParticipant(request)} has not responded to ${count} earlier requests`,
      )
    this.#retries.set(target, count + 1)
    try {
      await requestHold(this.#context.runtime, request)
    } finally {
      this.#retries.set(target, this.#retries.get(target)! - 1)
      if (this.#retries.get(target) === 0) this.#retries.delete(target)
    }
  }

  #resolve({ url, service }: Address): Pick<HoldRequest, 'url' | 'service'> {
    return { url, service: service === undefined ? undefined : this.#serviceOf(service) }
  }

  #nowMs(): number {
    return this.#context.runtime.clock.wallMs()
  }
}

const holdKey = (id: string, place: Place): string => fitKey(`${id}/${place}`)

const alreadyDecided = (id: string): DureError =>
  new DureError('timeout', `the reservation ${id} is already decided, so it accepts no further try`)
