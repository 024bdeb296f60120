import { utf8 } from '../../../foundation/bytes.ts'
import { detached } from '../../../foundation/detached.ts'
import { isEmbedded } from '../../../ports/key-value/embedded.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { Comparison, Operation } from '../../../ports/key-value/key-value-store.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { BackgroundTask } from '../background-task.ts'
import { type BlockContext, LIVENESS_TIMEOUT_MS } from '../block-context.ts'
import { paceOf } from '../handler-pace.ts'
import { logOf } from '../monitor.ts'
import { logMalformed, type OnMalformed, parseRow } from '../rows/parse-row.ts'
import type { ClaimSession } from './claim-session.ts'

/** The longest time by which a blocked event loop delays recovery. */
const WAIT_MS_MAX = 2 * 60_000
/** How much longer than the recorded block the next one may be. */
const WAIT_FACTOR = 1.5
/** A foreseen block is a guess, and the process may crash before it takes it back. So it counts for few liveness timeouts. */
const ANNOUNCED_TIMEOUTS_MAX = 3
/** Longer than a day, so that a nightly job keeps its record. */
const RECORD_TTL_MS = 2 * 24 * 60 * 60_000
/** A process that was away for longer was suspended, and waiting would not have helped. */
const RECORDED_MS_MAX = 10 * 60_000
const EMPTY = utf8('')

interface Subject {
  /** Names the queue, saga, consumer group or schedule in logs. */
  readonly where: string
  /** The key of one of its rows. */
  key(name: string): Uint8Array
}

/**
 * Lets the recovery of one queue, saga, consumer group or schedule tell a busy process from a dead one. A holder is
 * whatever names the claims of one lease. `../../DESIGN.md` has the protocol, under "Handlers that compute".
 */
export class BusyHolders {
  readonly #context: BlockContext
  readonly #subject: Subject
  readonly #onMalformed: OnMalformed

  constructor(context: BlockContext, subject: Subject) {
    this.#context = context
    this.#subject = subject
    this.#onMalformed = logMalformed(context, subject.where)
  }

  /** Whether recovery leaves the work of this holder alone for now, although its lease has ended. Ask again every second. */
  async isAwaited(holder: string): Promise<boolean> {
    const { store } = this.#context
    if (isEmbedded(store)) return false
    const { where } = this.#subject
    const missedKey = this.#missedKey(holder)
    const [record, missed, awaited, held] = await getMany(store, [
      this.#recordKey,
      missedKey,
      this.#awaitedKey(holder),
      this.#heldKey(holder),
    ])
    if (awaited!.exists && !missed!.exists && !held!.exists)
      logOf(this.#context).warnOnce(
        { event: 'recovery-delayed', where },
        `${where}: a worker has stopped responding. Its work is recovered later than usual, because it had reported a busy event loop`,
        `recovery-delayed ${where} ${holder}`,
      )
    if (awaited!.exists || held!.exists) return true
    if (missed!.exists) return false
    const waitMs = Math.min(WAIT_MS_MAX, Math.ceil(WAIT_FACTOR * this.#blockedMsIn(record!.value)))
    const { committed } = await store.commit({
      comparisons: [{ key: missedKey, version: absent }],
      operations: [
        // After a wait, the row must last until some worker has recovered the work, or that would wait again.
        { kind: 'put', key: missedKey, value: EMPTY, ttlMs: waitMs > 0 ? RECORD_TTL_MS : RECORDED_MS_MAX },
        ...(waitMs > 0 ? [this.#awaitFor(holder, waitMs)] : []),
      ],
    })
    if (committed && waitMs > 0)
      logOf(this.#context).warn(
        { event: 'recovery-delayed', where, waitMs },
        `${where}: a worker has stopped responding. Its work is recovered in ${Math.round(waitMs / 1_000)} s unless it returns, because an earlier worker lost work while its event loop was blocked`,
      )
    return waitMs > 0
  }

  /** Makes recovery wait for one more liveness timeout, if `row` still shows the holder's claim. Returns whether it does. */
  async renew(holder: string, row: Comparison): Promise<boolean> {
    // This can be sent in the middle of a block. It has a row of its own, so that it cannot shorten the wait for that block.
    const operations: Operation[] = [
      { kind: 'put', key: this.#heldKey(holder), value: EMPTY, ttlMs: this.#timeoutMs },
    ]
    return (await this.#context.store.commit({ comparisons: [row], operations })).committed
  }

  /**
   * Reports the blocks of this process's event loop, until the returned function is called. `holders` lists those under which
   * handlers are running.
   */
  watch(session: ClaimSession, holders: () => readonly string[]): () => void {
    const { where } = this.#subject
    const task = new BackgroundTask(this.#context, { where, action: 'record a blocked event loop' })
    const stopping = new AbortController()
    const announced = new Set<string>()
    const onPileUp = (foreseenMs: number): void => {
      if (foreseenMs > 0) for (const holder of holders()) announced.add(holder)
      const waitMs = Math.min(
        ANNOUNCED_TIMEOUTS_MAX * this.#timeoutMs,
        Math.ceil(this.#timeoutMs + WAIT_FACTOR * foreseenMs),
      )
      // A retry would come too late.
      for (const holder of announced)
        detached(() => this.#context.store.commit({ operations: [this.#awaitFor(holder, waitMs)] })).then(
          () => task.succeeded(),
          (error: unknown) => task.failed(error),
        )
      if (foreseenMs === 0) announced.clear()
    }
    const onStarved = (soFarMs: number): void => {
      const { runtime } = this.#context
      const startMs = runtime.clock.monotonicMs() - soFarMs
      const blocked = new Set(holders())
      if (blocked.size === 0) return
      const record = (): void => {
        const blockedMs = Math.round(runtime.clock.monotonicMs() - startMs)
        if (blockedMs > RECORDED_MS_MAX) return
        for (const holder of blocked)
          void task.retryUntilStopped(stopping.signal, () => this.#record(holder, blockedMs))
      }
      // Code that reads the lease's signal ends the lease in the middle of a block. A timer fires only after the block.
      detached(() => runtime.timer(0, record))
    }
    const { watch } = paceOf(this.#context)
    watch?.listeners.add(onPileUp)
    session.starvationListeners.add(onStarved)
    return () => {
      watch?.listeners.delete(onPileUp)
      session.starvationListeners.delete(onStarved)
      stopping.abort()
    }
  }

  /** Records a block, if another process has missed this holder meanwhile. That has then taken its work, or waited for it. */
  async #record(holder: string, blockedMs: number): Promise<void> {
    const { store } = this.#context
    const { where } = this.#subject
    const missedKey = this.#missedKey(holder)
    for (;;) {
      const [record, missed] = await getMany(store, [this.#recordKey, missedKey])
      if (!missed!.exists) return
      const value = utf8(String(Math.max(blockedMs, this.#blockedMsIn(record!.value))))
      const { committed } = await store.commit({
        comparisons: [{ key: this.#recordKey, version: record!.version }],
        operations: [
          { kind: 'put', key: this.#recordKey, value, ttlMs: RECORD_TTL_MS },
          // The holder's next block gets a wait of its own.
          { kind: 'delete', key: missedKey },
          this.#awaitFor(holder, this.#timeoutMs),
        ],
      })
      if (!committed) continue
      if (record!.exists) return
      return logOf(this.#context).warn(
        { event: 'block-recorded', where, blockedMs },
        `${where}: another worker took over while the event loop was blocked for ${Math.round(blockedMs / 1_000)} s. For the next two days, recovery waits for workers that block as long, up to two minutes, which also delays recovery from a crash. Move CPU-bound work to a worker thread`,
      )
    }
  }

  #blockedMsIn(value: Uint8Array | undefined): number {
    try {
      return value === undefined ? 0 : parseRow<number>(this.#recordKey, value, Number.isSafeInteger)
    } catch (error) {
      this.#onMalformed(error)
      return 0
    }
  }

  #awaitFor(holder: string, ttlMs: number): Operation {
    return { kind: 'put', key: this.#awaitedKey(holder), value: EMPTY, ttlMs }
  }

  get #timeoutMs(): number {
    return this.#context.livenessTimeoutMs ?? LIVENESS_TIMEOUT_MS
  }

  get #recordKey(): Uint8Array {
    return this.#subject.key('longest')
  }

  #missedKey(holder: string): Uint8Array {
    return this.#subject.key(`missed ${holder}`)
  }

  #heldKey(holder: string): Uint8Array {
    return this.#subject.key(`held ${holder}`)
  }

  #awaitedKey(holder: string): Uint8Array {
    return this.#subject.key(`awaited ${holder}`)
  }
}
