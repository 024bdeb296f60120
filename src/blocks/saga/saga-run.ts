import { checkNames, type Names } from '../../foundation/check-names.ts'
import { described } from '../../foundation/described.ts'
import { errorFromDetails } from '../../foundation/error-details.ts'
import { DureError } from '../../foundation/errors.ts'
import { toJson } from '../../foundation/to-json.ts'
import type { CallOptions } from '../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../ports/key-value/limits.ts'
import { callNames } from '../../ports/key-value/names.ts'
import { checkGivenIdempotencyKey, validateCallOptions } from '../../ports/key-value/validation.ts'
import type { BlockContext } from '../core/block-context.ts'
import { checkOptionNames } from '../core/check-option-names.ts'
import { type AwaitOptions, awaitRow } from '../core/rows/await-row.ts'
import { foreignSendOptions } from './foreign-options.ts'
import { readSaga, type SagaState } from './inspect.ts'
import { encodeResult } from './storage/journal.ts'
import { readEnd, rowKey } from './storage/saga-rows.ts'
import { cancelSaga, retrySaga, sendMessage, skipStep } from './storage/update-saga.ts'
import type { EagerStart } from './worker/eager-start.ts'

export interface SendOptions extends CallOptions {
  /** One message under this key: the saga remembers the last 1,000 of them. */
  readonly idempotencyKey?: string | undefined
}

const sendOptionNames: Names<SendOptions> = { idempotencyKey: true, ...callNames }
const withoutTx = { tx: 'only saga.start can join a transaction: make this call after the commit' }
const NAME_CHARACTERS_MAX = 128
const REASON_CHARACTERS_MAX = 2_000

/** One saga, from outside: any process may ask for it. */
export class SagaRun<Result = unknown> {
  readonly id: string
  /** Whether it was there before it was asked for. */
  readonly isDuplicate: boolean
  readonly #context: BlockContext
  readonly #saga: string
  readonly #released: (() => EagerStart['released']) | undefined

  constructor(
    context: BlockContext,
    saga: string,
    id: string,
    isDuplicate: boolean,
    released?: () => EagerStart['released'],
  ) {
    this.#released = released
    this.#context = context
    this.#saga = saga
    this.id = id
    this.isDuplicate = isDuplicate
  }

  /**
   * Waits for the end, and answers what the function returned.
   *
   * Errors: `undone` when the saga failed or was cancelled, with the stored error as its cause; `not-acquired` when it has not ended within `waitMs`, with what it is doing.
   */
  async result(options?: AwaitOptions): Promise<Result> {
    const name = `${this.#saga}/${this.id}`
    const read = (value: Uint8Array | undefined) => value && readEnd({ value }, name)
    const end = await awaitRow(this.#context, rowKey(this.#saga, 'end', this.id), options, {
      localValue: this.#released?.()?.then(read),
      read: ({ value }) => read(value),
      timeoutMessage: async (waitMs) => {
        const state = await this.state()
        const found = state === undefined ? 'there is none, or it was removed' : describeState(state)
        return `the saga ${name} has not ended within ${waitMs} ms: ${found}`
      },
    })
    if (!('failed' in end)) return end.result as Result
    const { message, details } = end.failed
    throw new DureError(
      'undone',
      `the saga ${name} was undone: ${message}`,
      details && { cause: errorFromDetails(details) },
    )
  }

  /**
   * Sends a message that the saga receives by `steps.receive(name)`, now or when it gets there. With an `idempotencyKey` it is received once, however often it is sent.
   *
   * Errors: `invalid` when there is no such saga, or when it has ended.
   */
  async send(name: string, message?: unknown, options: SendOptions = {}): Promise<void> {
    checkOptionNames(this.#context, options, {
      call: 'run.send',
      names: sendOptionNames,
      misplaced: withoutTx,
      foreign: foreignSendOptions,
    })
    const { idempotencyKey, signal, timeoutMs } = options
    const call = { signal, timeoutMs }
    validateCallOptions(call)
    if (typeof name !== 'string' || name === '' || name.includes('\0') || name.length > NAME_CHARACTERS_MAX) {
      refuseArgument(
        `the message is called ${described(name)}`,
        `use a text of 1 to ${NAME_CHARACTERS_MAX} characters, which the saga receives it by`,
      )
    }
    if (idempotencyKey !== undefined) checkGivenIdempotencyKey(idempotencyKey)
    const sent = { name, data: message === undefined ? undefined : (JSON.parse(toJson(message)) as unknown) }
    if (
      await sendMessage(this.#context, this.#saga, this.id, sent, {
        key: idempotencyKey,
        hasTimestamp: true,
        ...call,
      })
    )
      return
    refuseArgument(
      `the saga ${this.#saga}/${this.id} does not run`,
      'start it before you send it a message; after its end it receives none',
    )
  }

  /**
   * Ends it and undoes what it did, the last step first, also when it is done already. Returns once that is certain to happen: `result` rejects as `undone` when it has happened. False
   * when there is nothing to undo.
   */
  cancel(reason = 'it was cancelled', options: CallOptions = {}): Promise<boolean> {
    if (typeof reason !== 'string' || reason.length > REASON_CHARACTERS_MAX) {
      refuseArgument(
        `the reason is ${described(reason)}`,
        `use a text of up to ${REASON_CHARACTERS_MAX} characters`,
      )
    }
    return withCall(options, (call) => cancelSaga(this.#context, this.#saga, this.id, reason, call))
  }

  /** Lets it go on when it is `stuck`, after what was in its way is mended. False when it is not. */
  retry(options: CallOptions = {}): Promise<boolean> {
    return withCall(options, (call) => retrySaga(this.#context, this.#saga, this.id, call))
  }

  /**
   * Ends a step that is waiting (for a retry, a time or a message) with this result. While the saga is being compensated, it marks the step as compensated.
   * False when nothing of the step is left to do.
   */
  skip(step: string, result?: unknown, options: CallOptions = {}): Promise<boolean> {
    const encoded = encodeResult(result, `the result of the step ${step}`)
    return withCall(options, (call) => skipStep(this.#context, this.#saga, this.id, step, encoded, call))
  }

  /** How it is doing, with its steps. Undefined when there is none, or when it was removed since it has ended. */
  state(options?: CallOptions): Promise<SagaState | undefined> {
    return readSaga(this.#context, this.#saga, this.id, options)
  }
}

/** Refuses a transaction, and copies the options. */
async function withCall(
  options: CallOptions,
  change: (call: CallOptions) => Promise<boolean>,
): Promise<boolean> {
  checkNames('the options', options, callNames, withoutTx)
  return change({ signal: options.signal, timeoutMs: options.timeoutMs })
}

const describeState = ({ state, error, waitsFor }: SagaState): string =>
  `it is ${state}${error === undefined ? '' : ` (${error})`}${waitsFor.length === 0 ? '' : `, for ${waitsFor.join(', ')}`}`
