import { assert } from '../../../foundation/assert.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { toJson } from '../../../foundation/to-json.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { refuseArgument } from '../../../ports/key-value/limits.ts'
import { absent, type Version } from '../../../ports/key-value/version.ts'
import type { BackgroundTask } from '../../core/background-task.ts'
import type { BlockContext } from '../../core/block-context.ts'
import { hasCode, isTransient } from '../../core/classify-error.ts'
import { retry } from '../../core/retry.ts'
import {
  type Inbox,
  type Message,
  noInbox,
  putInbox,
  readInbox,
  type StoredInbox,
  withoutMessage,
} from './inbox.ts'
import {
  DATA_BYTES_MAX,
  logRange,
  moveInLine,
  putInLine,
  type RunNote,
  readRun,
  readStep,
  rowKey,
  type StepNote,
  stepOf,
} from './saga-rows.ts'

/** Which saga, and the row in line that this process has while it has the saga. */
export interface HeldSaga {
  readonly saga: string
  readonly id: string
  readonly claim: Comparison
  /** Fires when another process may have it. */
  readonly signal: AbortSignal
  /** Reports failures of the store, for all sagas of the worker. */
  readonly task: BackgroundTask
}

/**
 * What a saga has done so far, as the worker that has it reads and writes it. Each write compares the row in line, so that nobody else's is possible, and the row that it
 * replaces: so a write that was given up, and comes true later, changes nothing.
 */
export class Journal {
  readonly #context: BlockContext
  readonly held: HeldSaga
  readonly #versions = new Map<string, Version>()
  readonly steps = new Map<string, StepNote>()
  /** As JSON. */
  input: Uint8Array = utf8('{}')
  #run: { readonly note: RunNote; readonly version: Version }
  #inbox: StoredInbox

  private constructor(
    context: BlockContext,
    held: HeldSaga,
    run: { readonly note: RunNote; readonly version: Version },
    inbox: StoredInbox,
  ) {
    this.#context = context
    this.held = held
    this.#run = run
    this.#inbox = inbox
  }

  /** The journal of a saga that was started by the commit that took it: all of its rows have the version of the claim. */
  static ofNew(context: BlockContext, held: HeldSaga, run: RunNote, input: Uint8Array): Journal {
    const inbox = noInbox(held.saga, held.id)
    const journal = new Journal(context, held, { note: run, version: held.claim.version }, inbox)
    journal.input = input
    return journal
  }

  /** Undefined when the saga was removed. */
  static async open(context: BlockContext, held: HeldSaga): Promise<Journal | undefined> {
    const { store } = context
    const { saga, id, signal } = held
    const [run, inbox] = await getMany(store, [rowKey(saga, 'run', id), rowKey(saga, 'in', id)], { signal })
    if (!run!.exists) return undefined
    const note = readRun(run!, `the saga ${saga}/${id}`)
    const journal = new Journal(context, held, { note, version: run!.version }, readInbox(saga, id, inbox!))
    for await (const { key, value, version } of store.range(logRange(saga, id), { signal })) {
      const name = stepOf(key)
      if (name === '') {
        journal.input = value
        continue
      }
      const step = readStep({ value }, `the step ${name} of ${saga}/${id}`)
      journal.steps.set(name, step)
      journal.#versions.set(name, version)
    }
    return journal
  }

  get run(): RunNote {
    return this.#run.note
  }

  get inbox(): Inbox {
    return this.#inbox.inbox
  }

  /** After somebody has told the saga something. */
  async readInbox(): Promise<void> {
    const { saga, id, signal } = this.held
    const stored = await this.#context.store.get(this.#inbox.key, { signal })
    // Two reads may be answered in the wrong order.
    if (stored.version > this.#inbox.version) this.#inbox = readInbox(saga, id, stored)
  }

  /** Settles when it is written. Throws `lease-lost` when another process has the saga. */
  async write(name: string, note: StepNote): Promise<void> {
    const own = this.#stepRow(name)
    const put: Operation = { kind: 'put', key: own.key, value: encode(note) }
    this.#versions.set(name, (await this.#commit(own, [put]))!)
    this.steps.set(name, note)
  }

  /**
   * Writes what a step has become by a message, which is taken by that, or because none has come. False when the messages are others by now: then they have been read again.
   */
  async take(name: string, note: StepNote, message: Message | undefined): Promise<boolean> {
    const own = this.#stepRow(name)
    const before = this.#inbox
    if (message !== undefined && !before.inbox.messages.includes(message)) return false
    const operations: Operation[] = [{ kind: 'put', key: own.key, value: encode(note) }]
    const inbox = message === undefined ? undefined : withoutMessage(before.inbox, message)
    if (inbox !== undefined) operations.push(putInbox(before, inbox))
    const version = await this.#commit(own, operations, before)
    if (version === undefined) return false
    this.#versions.set(name, version)
    this.steps.set(name, note)
    if (inbox !== undefined && this.#inbox === before) this.#inbox = { ...before, version, inbox }
    return true
  }

  /** Writes how the saga is doing, and goes on having it. */
  async writeRun(note: RunNote): Promise<void> {
    const own = this.#runRow()
    const version = await this.#commit(own, [{ kind: 'put', key: own.key, value: encode(note) }])
    this.#run = { note, version: version! }
  }

  /**
   * Writes how the saga is doing, and gives it up. False when it was told something meanwhile: then this process still has it, and has read that.
   */
  async leave(note: RunNote, more: readonly Operation[] = []): Promise<boolean> {
    const own = this.#runRow()
    const { saga, id, claim } = this.held
    const place = putInLine(saga, id, note, this.#context.runtime.clock.wallMs())
    const put: Operation = { kind: 'put', key: own.key, value: encode(note) }
    const operations = [...moveInLine(claim.key, place), put, ...more]
    return (await this.#commit(own, operations, this.#inbox)) !== undefined
  }

  #stepRow(name: string): Comparison {
    const { saga, id } = this.held
    return { key: rowKey(saga, 'log', id, name), version: this.#versions.get(name) ?? absent }
  }

  #runRow(): Comparison {
    return { key: rowKey(this.held.saga, 'run', this.held.id), version: this.#run.version }
  }

  /** `own`: a row that only the holder of the saga writes. Undefined when `inbox` has changed. */
  async #commit(
    own: Comparison,
    operations: readonly Operation[],
    inbox?: Comparison,
  ): Promise<Version | undefined> {
    const { claim } = this.held
    const comparisons = [claim, own, ...(inbox === undefined ? [] : [inbox])].map(({ key, version }) => ({
      key,
      version,
    }))
    return this.persistently(async (isAgain) => {
      const result = await this.#context.store.commit({ comparisons, operations })
      if (result.committed) return result.version
      const [held, found] = result.found
      if (held !== claim.version) throw lost(this.held)
      // It has come true, though its answer was lost: nobody else writes this row.
      if (isAgain && found !== own.version) return found
      assert(found === own.version, 'nobody but the holder of a saga writes its journal')
      await this.readInbox()
      return undefined
    })
  }

  /** Until the store answers, or the saga may be lost. */
  persistently<Answer>(ask: (isAgain: boolean) => Promise<Answer>): Promise<Answer> {
    const { task, signal } = this.held
    return retry(this.#context.runtime, (attempt) => ask(attempt > 1), {
      signal,
      onSuccess: () => task.succeeded(),
      onFailure: (error) => {
        if (!isTransient(error) || hasCode(error, 'lease-lost')) throw error
        if (signal.aborted) throw lost(this.held)
        return task.failed(error)
      },
    })
  }
}

const lost = ({ saga, id }: HeldSaga): DureError =>
  new DureError('lease-lost', `another process has the saga ${saga}/${id}`)

/** As it is read again, so that the function of a saga sees the same on its first run and on later ones. */
export const encodeResult = (result: unknown, what: string): unknown => {
  if (result === undefined) return undefined
  const json = toJson(result)
  checkDataSize(json, what)
  return JSON.parse(json)
}

export function checkDataSize(json: string, what: string): void {
  const sizeBytes = Buffer.byteLength(json)
  if (sizeBytes <= DATA_BYTES_MAX) return
  refuseArgument(
    `${what} has ${sizeBytes} bytes`,
    `at most ${DATA_BYTES_MAX} are accepted: store it elsewhere, and keep its key`,
  )
}

const encode = (note: RunNote | StepNote): Uint8Array => utf8(JSON.stringify(note))
