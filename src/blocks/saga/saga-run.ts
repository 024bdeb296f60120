import { checkOptions, type Names } from '../../foundation/check-names.ts'
import { errorFromDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { internal } from '../../foundation/internal.ts'
import { described } from '../../foundation/text/described.ts'
import { getMany } from '../../ports/key-value/get-many.ts'
import type { CallOptions, Operation } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { validateCallOptions } from '../../ports/key-value/validation.ts'
import type { BlockContext } from '../core/block-context.ts'
import { errorText } from '../core/error-text.ts'
import { scopedMessageKey } from '../core/key-scope.ts'
import { inFlight, logOf } from '../core/monitor.ts'
import { isDureTx } from '../core/orm-adapters/open-transaction.ts'
import {
  type AwaitOptions,
  awaitRange,
  checkWaitMs,
  type Failure,
  rangeOfRow,
} from '../core/rows/await-row.ts'
import { joinAttempt } from '../transaction/attempt.ts'
import { Creations } from '../transaction/creations.ts'
import { createInSql, type JoinOptions } from '../transaction/join.ts'
import { type AskOptions, ask } from './ask.ts'
import { findFailure } from './awaited-failure.ts'
import { readSaga, type SagaState, type SagaStateOptions } from './inspect.ts'
import { lendingSlot } from './lend-slot.ts'
import { newMessage } from './messages.ts'
import { foreignSendOptions } from './option-advice.ts'
import { cancelSaga } from './storage/cancel-run.ts'
import { readRun } from './storage/decode-rows.ts'
import { deliveryOf, putIncoming } from './storage/incoming.ts'
import { encodeResult } from './storage/journal.ts'
import type { Repeat } from './storage/remaining-effects.ts'
import { checkRepeat, restartSaga, warnOfAssumptions } from './storage/restart-saga.ts'
import { retrySaga } from './storage/retry-saga.ts'
import { readEnd, rowKey } from './storage/saga-rows.ts'
import { sendMessage } from './storage/send-message.ts'
import { putStopRequest } from './storage/stop-request.ts'
import { stopSaga } from './storage/stop-run.ts'
import { type RunCall, skipStep } from './storage/update-saga.ts'
import { noteEnded } from './taken-id.ts'
import type { EagerStart } from './worker/eager-start.ts'

export interface SendOptions extends CallOptions, Partial<JoinOptions> {
  /** Deduplicates the message. A saga remembers the last 1,000 keys. */
  readonly idempotencyKey?: string | undefined
}

export interface RetrySagaOptions extends CallOptions {
  /** Compensates this step and those that began after it, and repeats them with new keys. */
  readonly from?: string | undefined
  /**
   * Required if the steps that `from` repeats, or their children, have received messages. `true` delivers these again, in
   * order, and `false` drops them.
   */
  readonly keepMessages?: boolean | undefined
  /**
   * Required if `from` repeats later steps or jobs that were confirmed and have no `undo`: `'all'`, or the names of those
   * that may run again. A step of a child is `call/step`.
   */
  readonly repeat?: Repeat | undefined
  /**
   * Lets changed code fail the run, end it or begin a new step before it is back where the run had stopped, and skip the
   * handled messages that its loops no longer list.
   */
  readonly acceptChanges?: boolean | undefined
}

export interface RestartSagaOptions extends CallOptions {
  /**
   * The steps that start afresh although they were not compensated, because their effects are gone: `'all'`, or their
   * names. A step of a child is `call/step`. The others keep their keys and confirmed results. Without this option, the
   * restart warns of them.
   */
  readonly repeat?: Repeat | undefined
}

const sendOptionNames: Names<SendOptions> = { idempotencyKey: true, tx: true, ...callNames }
const withoutTx = {
  tx: 'only start, send, cancel and stop can join a transaction: make this call after the commit',
}
const REASON_CHARACTERS_MAX = 2_000
const MISSING_WARNING_MS = 30_000

/** A handle to a saga. One from `start` stays with its run; one from `saga.get(id)` refers to whichever run has the id. */
export class SagaRun<Result = unknown> {
  readonly id: string
  /** Whether the saga existed before the call that returned this handle. */
  readonly isDuplicate: boolean
  readonly #context: BlockContext
  readonly #saga: string
  readonly #identity: string | undefined
  readonly #released: (() => EagerStart['released']) | undefined

  constructor(
    context: BlockContext,
    saga: string,
    id: string,
    isDuplicate: boolean,
    identity?: string,
    released?: () => EagerStart['released'],
  ) {
    this.#identity = identity
    this.#released = released
    this.#context = context
    this.#saga = saga
    this.id = id
    this.isDuplicate = isDuplicate
  }

  /** @internal Lets reservations address this run, and not a later one with the same id. */
  get [internal](): { readonly identity: string | undefined } {
    return { identity: this.#identity }
  }

  /**
   * Waits for the saga to end, and returns the result of its function.
   *
   * Errors: `undone` when the saga failed or was cancelled, with the stored error as its cause; `stopped` after `stop`;
   * `not-acquired` when it has not ended within `waitMs`, with its current state in the message and the last error of a
   * failing step, child or job as its cause, or was removed after its retention.
   */
  async result(options?: AwaitOptions): Promise<Result> {
    const name = `${this.#saga}/${this.id}`
    const read = (value: Uint8Array | undefined) => value && readEnd({ value }, name)
    const { store, runtime } = this.#context
    const key = rowKey(this.#saga, 'end', this.id)
    const warnAtMs = runtime.clock.monotonicMs() + MISSING_WARNING_MS
    let identity = this.#identity
    let cause: unknown
    const end = await awaitRange(this.#context, rangeOfRow(key), options, {
      localValue: this.#released?.()?.then(read),
      poll: async (call) => {
        const [run, stored] = await getMany(store, [rowKey(this.#saga, 'run', this.id), key], call)
        const found = run!.exists ? readRun(run!, `the saga ${name}`).runId : undefined
        identity ??= found
        if (found !== identity)
          throw new DureError(
            'not-acquired',
            `the saga ${name} was removed with its result: raise its keepMs`,
          )
        if (found === undefined && runtime.clock.monotonicMs() > warnAtMs)
          logOf(this.#context).warnOnce(
            { event: 'saga-missing', where: `saga ${this.#saga}` },
            `saga ${name}: does not exist or was removed, so result() waits until it is started: set waitMs to limit the wait`,
          )
        return read(stored!.value)
      },
      timeoutMessage: async (waitMs) => {
        const state = await this.state()
        const failure = await findFailure(this.#context, state)
        cause = failure?.error ?? (state?.errorDetails && errorFromDetails(state.errorDetails))
        const found = state === undefined ? 'it does not exist, or was removed' : describeState(state)
        return `the saga ${name} has not ended within ${waitMs} ms: ${found}${describeAwaited(failure)}`
      },
      timeoutCause: () => cause,
      findFailure: async () => findFailure(this.#context, await this.state()),
    })
    if (!('failed' in end)) return end.result as Result
    const { message, details, code } = end.failed
    if (code === 'stopped') throw new DureError(code, message)
    throw new DureError(
      'undone',
      `the saga ${name} was undone: ${message}`,
      details && { cause: errorFromDetails(details) },
    )
  }

  /**
   * Sends a message to `steps.receive(name)`. The message is buffered until the saga calls `receive`. With an
   * `idempotencyKey`, it is received once, however often it is sent, and a repeat succeeds even after the saga has ended.
   * The concurrent sends of one process share a commit, and keep the order of their calls.
   *
   * Errors: `ended` if the run has ended, and `not-found` if it does not exist. With `tx`, a worker logs that instead.
   */
  send(name: string, message?: unknown, options: SendOptions = {}): Promise<void> {
    return inFlight(this.#context, 'run.send', this.#send(name, message, options))
  }

  async #send(name: string, message: unknown, options: SendOptions): Promise<void> {
    checkOptions('run.send', options, sendOptionNames, foreignSendOptions)
    const { idempotencyKey, tx, signal, timeoutMs } = options
    const call = { signal, timeoutMs }
    validateCallOptions(call)
    const sent = newMessage(name, message, idempotencyKey)
    const key = idempotencyKey && scopedMessageKey(rowKey(this.#saga, 'in', this.id), idempotencyKey)
    const identity = this.#identity
    if (tx !== undefined) {
      const sentAt = Math.floor(this.#context.runtime.clock.wallMs())
      const incoming = { identity, key, message: { ...sent, sentAt } }
      return this.#join(() => putIncoming(this.#context, this.#saga, this.id, incoming), { ...call, tx })
    }
    const deliverFirst = deliveryOf(this.#context, this.#saga, this.id)
    const send = { ...call, key, identity, hasTimestamp: true, mustArrive: true, deliverFirst }
    await sendMessage(this.#context, this.#saga, this.id, sent, send)
  }

  /**
   * Sends a message to a `steps.messages` loop, and returns what the saga passes to `message.reply`.
   *
   * ```ts
   * const count = await run.ask<number>('add', 'tea', { waitMs: 5_000, idempotencyKey: requestId })
   * ```
   *
   * Errors: `not-acquired` after `waitMs`, in which case the saga may still handle the message. If the saga ends without a
   * reply: `undone`, `stopped`, or `ended` if it is done, each with the outcome `unknown`. Like `send`, it throws `ended`
   * or `not-found` with the outcome `failed` if the message was not accepted.
   */
  async ask<Reply = unknown>(name: string, message?: unknown, options: AskOptions = {}): Promise<Reply> {
    const names = { waitMs: true, signal: true, idempotencyKey: true } as const
    const misplaced = {
      timeoutMs: { meant: 'waitMs' },
      tx: 'a reply cannot arrive before the commit: use send',
    }
    checkOptions('run.ask', options, names, misplaced)
    const { idempotencyKey, waitMs, signal } = options
    checkWaitMs(waitMs)
    const sent = newMessage(name, message, idempotencyKey)
    const key = idempotencyKey && scopedMessageKey(rowKey(this.#saga, 'in', this.id), idempotencyKey)
    const question = { saga: this.#saga, id: this.id, identity: this.#identity, message: sent, key }
    const asking = ask(this.#context, { ...question, waitMs, signal })
    return (await lendingSlot(this.#context, question, asking)) as Reply
  }

  /** Cancels the saga if and only if the transaction commits. A worker of the saga applies the cancellation. */
  cancel(reason: string | undefined, options: CallOptions & JoinOptions): Promise<void>
  /**
   * Cancels the saga and compensates its steps in reverse order, even if it has already completed. Resolves once the
   * cancellation is stored and its open children and jobs are halted; `result` rejects with `undone` when the compensation has
   * finished. Returns false if the saga does not exist, or its compensation has already started.
   */
  cancel(reason?: string, options?: CallOptions): Promise<boolean>
  /** Overload for callers whose `tx` may be undefined. */
  cancel(
    reason: string | undefined,
    options: CallOptions & Partial<JoinOptions>,
  ): Promise<boolean | undefined>
  cancel(reason = 'it was cancelled', options: CallOptions & Partial<JoinOptions> = {}): Promise<unknown> {
    checkOptions('run.cancel', options, { tx: true, ...callNames })
    checkReason(reason)
    noteEnded(this.#context, this.#saga, this.id)
    const tx = options?.tx
    const cancelledAt = this.#context.runtime.clock.wallMs()
    const incoming = { identity: this.#identity, cancel: reason, cancelledAt }
    if (tx !== undefined)
      return this.#join(() => putIncoming(this.#context, this.#saga, this.id, incoming), { ...options, tx })
    return this.#withCall(options, (call) => cancelSaga(this.#context, this.#saga, this.id, reason, call))
  }

  /** Stops the saga if and only if the transaction commits. A worker of the saga applies the request. */
  stop(reason: string | undefined, options: CallOptions & JoinOptions): Promise<void>
  /**
   * Ends the saga permanently as `stopped`, and compensates nothing. All its descendants are stopped and their
   * jobs cancelled, even if the saga itself has ended. Returns false if it found nothing to stop.
   *
   * ```ts
   * await subscription.get(id).stop('account deleted')
   * ```
   *
   * If a worker has claimed the saga, this resolves once the request is stored. The worker aborts the running handlers,
   * and `result` rejects with `stopped` when they have returned.
   */
  stop(reason?: string, options?: CallOptions): Promise<boolean>
  /** Overload for callers whose `tx` may be undefined. */
  stop(reason: string | undefined, options: CallOptions & Partial<JoinOptions>): Promise<boolean | undefined>
  stop(reason = 'no reason was given', options: CallOptions & Partial<JoinOptions> = {}): Promise<unknown> {
    checkOptions('run.stop', options, { tx: true, ...callNames })
    checkReason(reason)
    noteEnded(this.#context, this.#saga, this.id)
    const tx = options?.tx
    const request = { identity: this.#identity, reason }
    if (tx !== undefined)
      return this.#join(() => putStopRequest(this.#saga, this.id, request), { ...options, tx })
    return this.#withCall(options, (call) => stopSaga(this.#context, this.#saga, this.id, reason, call))
  }

  /**
   * Resumes a `stuck` saga after the cause has been fixed. A failed step gets new attempts with the same key. Returns
   * false if the saga is not stuck.
   *
   * Errors: `invalid` if the saga has not started the step `from`, or is stuck in its compensation. Without `from`, also
   * if the function ran steps because of the failure, as in a `catch` block. With `from`, also if the repeated steps have
   * received messages, and `keepMessages` is not set, or have confirmed effects that `repeat` does not name.
   */
  async retry(options: RetrySagaOptions = {}): Promise<boolean> {
    checkOptions(
      'run.retry',
      options,
      { from: 'string', keepMessages: true, repeat: true, acceptChanges: 'boolean', ...callNames },
      withoutTx,
    )
    const { from, keepMessages, repeat, acceptChanges } = options
    return this.#withCall(options, (call) =>
      retrySaga(this.#context, this.#saga, this.id, { ...call, from, keepMessages, repeat, acceptChanges }),
    )
  }

  /**
   * Starts a compensated saga again, with its stored input. Steps that were compensated or that `repeat` names get new
   * keys, and the others keep theirs, also in children and fan-outs. Returns false if it is not `undone`.
   *
   * ```ts
   * await signUp.get(id).restart({ repeat: ['credit'] })
   * ```
   *
   * Errors: `invalid` for a child saga, which its parent repeats, and if the restart may repeat an effect of a step that
   * `repeat` does not name.
   */
  async restart(options: RestartSagaOptions = {}): Promise<boolean> {
    checkOptions('run.restart', options, { repeat: true, ...callNames }, withoutTx)
    const { repeat, signal, timeoutMs } = options
    checkRepeat(repeat)
    const call = { signal, timeoutMs, identity: this.#identity }
    const assumptions = await restartSaga(this.#context, this.#saga, this.id, { ...call, repeat })
    if (assumptions) warnOfAssumptions(this.#context, `saga ${this.#saga}/${this.id}`, repeat, assumptions)
    return assumptions !== undefined
  }

  /**
   * Completes a waiting step (one that waits for a retry, a time or a message) with this result. While the saga is
   * being compensated, it skips the step's compensation instead. The step's state becomes `skipped` or `undo-skipped`.
   * Returns false if the step does not exist or has nothing left to do.
   */
  async skip(step: string, result?: unknown, options: CallOptions = {}): Promise<boolean> {
    checkOptions('run.skip', options, callNames, withoutTx)
    const encoded = encodeResult(result, `the result of the step ${step}`)
    return this.#withCall(options, (call) =>
      skipStep(this.#context, this.#saga, this.id, step, encoded, call),
    )
  }

  /**
   * Returns the state of the saga and of its steps, or undefined if it does not exist or was removed after its
   * retention.
   */
  async state(options?: SagaStateOptions): Promise<SagaState | undefined> {
    checkOptions('run.state', options, { results: 'boolean', ...callNames })
    return readSaga(this.#context, this.#saga, this.id, { ...options, identity: this.#identity })
  }

  async #join(put: () => Operation, options: CallOptions & JoinOptions): Promise<void> {
    const { tx } = options
    const creation = { operations: [put()] }
    if (!isDureTx(tx)) return createInSql(this.#context, creation, { ...options, tx })
    const attempt = joinAttempt(tx, { kind: 'saga', name: this.#saga, store: this.#context.store })
    attempt.writeSet(Creations).add(Promise.resolve(creation))
  }

  /** Rejects the option `tx`, and copies the other options. */
  async #withCall(options: CallOptions, change: (call: RunCall) => Promise<boolean>): Promise<boolean> {
    return change({ signal: options.signal, timeoutMs: options.timeoutMs, identity: this.#identity })
  }
}

function checkReason(reason: string): void {
  if (typeof reason === 'string' && reason.length <= REASON_CHARACTERS_MAX) return
  refuseArgument(
    `the reason is ${described(reason)}`,
    `use a string of up to ${REASON_CHARACTERS_MAX} characters`,
  )
}

const describeState = ({ state, error, waitsFor }: SagaState): string =>
  `it is ${state}${error === undefined ? '' : ` (${error})`}${waitsFor.length === 0 ? '' : `, for ${waitsFor.join(', ')}`}`

function describeAwaited(failure: Failure | undefined): string {
  if (failure?.work === undefined) return ''
  const state = failure.isRetried ? 'is being retried' : 'waits for an operator'
  return `, and ${failure.work} ${state}, because it failed with: ${errorText(failure.error)}`
}
