import { compareBytes, utf8 } from '../../../foundation/bytes.ts'
import { getMany } from '../../../ports/key-value/get-many.ts'
import type { HintedRow } from '../../../ports/key-value/hinted-row.ts'
import {
  type Hint,
  type HintListener,
  isAssignment,
  type JobHints,
} from '../../../ports/key-value/job-hints.ts'
import type { KeyRange, KeyValueStore } from '../../../ports/key-value/key-value-store.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { Processes } from './in-virtual-time.ts'

interface Subscriber {
  readonly range: KeyRange
  readonly listener: HintListener
  isEnded: boolean
}

/** Sends hints as the PostgreSQL engine does, so that tests of workers can use virtual time. */
export class SimulatedHints {
  /** The share of hints that never arrive. */
  lossRate = 0
  readonly #processes: Processes
  readonly #store: KeyValueStore
  readonly #latencyMs: number
  /** A process that has died stays in the list, as one does whose machine has vanished. */
  #subscribers: Subscriber[] = []
  /** A hint has only the start of each key. */
  readonly #fullKeys = new WeakMap<HintedRow, Uint8Array>()

  constructor(processes: Processes, latencyMs = 1) {
    this.#processes = processes
    this.#latencyMs = latencyMs
    this.#store = processes.start().store
    void this.#follow()
  }

  /** Returns the capability of one process. While `isAlive` returns false, that process receives and sends nothing. */
  connect(store: KeyValueStore, isAlive: () => boolean): JobHints {
    return {
      subscribeToHints: async (range, { onHint, onEnd }) => {
        const listener = {
          onEnd,
          onHint: (hint: Hint) => {
            if (!isAlive()) return
            if (!subscriber.isEnded) onHint(hint)
            else if (isAssignment(hint)) void this.#send(this.#keysOf(hint.rows))
          },
        }
        const subscriber = { range, listener, isEnded: false }
        this.#subscribers.push(subscriber)
        return {
          noticeClaim: () => {},
          findWaiting: async (rows) => {
            const stored = await getMany(store, this.#keysOf(rows))
            return rows.filter((_, at) => stored[at]!.exists)
          },
          end: (unclaimed) => {
            if (!isAlive()) return
            subscriber.isEnded = true
            this.#subscribers = this.#subscribers.filter((other) => other !== subscriber)
            void this.#send(this.#keysOf(unclaimed))
          },
        }
      },
    }
  }

  /** Ends all subscriptions, as a restart of the server does. */
  endAll(): void {
    for (const subscriber of this.#subscribers.splice(0)) {
      subscriber.isEnded = true
      subscriber.listener.onEnd()
    }
  }

  #keysOf(rows: readonly HintedRow[]): Uint8Array[] {
    return rows.map((row) => this.#fullKeys.get(row)!)
  }

  async #follow(): Promise<void> {
    for await (const { kind, key } of this.#store.watch(prefixRange(utf8('+queue\0'))))
      if (kind === 'put') void this.#send([key])
  }

  async #send(written: readonly Uint8Array[]): Promise<void> {
    const { runtime, sleep } = this.#processes
    const stored = await Promise.all(written.map((key) => this.#store.get(key)))
    const rows = written.flatMap((key, at) => {
      const { exists, version } = stored[at]!
      const row = { key: key.subarray(0, key.lastIndexOf(0) + 1), version }
      this.#fullKeys.set(row, key)
      return exists ? [row] : []
    })
    const [first] = this.#keysOf(rows)
    if (first === undefined) return
    const all = this.#subscribers.filter(
      ({ range }) => compareBytes(first, range.from) >= 0 && compareBytes(first, range.to!) < 0,
    )
    const send = (kind: Hint['kind'], { listener }: Subscriber): void => {
      if (runtime.random.next() < this.lossRate) return
      void sleep(runtime.random.next() * this.#latencyMs).then(() => listener.onHint({ kind, rows }))
    }
    for (let rank = 0; all.length > 0; rank++) {
      const [subscriber] = all.splice(runtime.random.integer(0, all.length - 1), 1)
      send(rank < rows.length ? 'claim' : rank === rows.length ? 'standby' : 'reserve', subscriber!)
    }
  }
}
