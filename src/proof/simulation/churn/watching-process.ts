import { Client } from '../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../cluster/client/remote/remote-transport.ts'
import type { WatchEvents, WatchStream } from '../../../cluster/client/watch-stream.ts'
import type { CursorPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import type { DureError } from '../../../foundation/errors.ts'
import type { KeyRange } from '../../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { SeededRandom } from '../../../runtime/seeded-random.ts'
import type { SimulatedProcess } from '../../../runtime/simulated/simulated-process.ts'
import type { Simulation } from '../../../runtime/simulated/simulation.ts'
import { CheckedWatch, watchInvariant } from '../checked-watch.ts'
import type { CommittedChanges } from '../invariants/committed-changes.ts'
import { BrokenInvariant } from '../invariants/invariant.ts'
import type { Acknowledged } from './acknowledged.ts'
import { WatchMirror } from './watch-mirror.ts'

/** What one watcher does; 0 for never. */
export interface WatcherPlan {
  readonly range: KeyRange
  readonly windowBytes: number
  /** A slow one takes one batch about this often; else all is taken as it comes. */
  readonly takeEveryMs: number
  /** Ends about this often, and another process goes on from its cursor. */
  readonly reopenEveryMs: number
  /** Begins as whoever wants a copy does: a cursor, then the rows, then the changes since that cursor. */
  readonly keepsCopy: boolean
}

const DOWN_MS_MAX = 2_000
const CALL_TIMEOUT_MS = 3_000
const RETRY_MS = 100
const PAGE_ROWS = 5
/** How often a process goes on from an older cursor, and is shown again what the one before it was shown. */
const OLDER_PROBABILITY = 0.25

/**
 * Processes that watch one range, one after the other, for as long as the simulation lasts. Everything that they are shown
 * is held against what was committed.
 */
export class WatchingProcess {
  readonly counts = { reopened: 0, compacted: 0 }
  readonly #world: Simulation
  readonly #process: SimulatedProcess
  readonly #addresses: readonly string[]
  readonly #truth: CommittedChanges
  readonly #acknowledged: Acknowledged
  readonly #plan: WatcherPlan
  readonly #random: SeededRandom
  readonly #copy: WatchMirror
  #stream: WatchStream | undefined
  #checked: CheckedWatch | undefined
  #isTaking = false
  /** Everything is taken as it comes: to see whether it comes to the end. */
  #isHurried = false

  constructor(
    world: Simulation,
    name: string,
    addresses: readonly string[],
    truth: CommittedChanges,
    acknowledged: Acknowledged,
    plan: WatcherPlan,
  ) {
    this.#world = world
    this.#process = world.spawn(name, { promises: false })
    this.#addresses = addresses
    this.#truth = truth
    this.#acknowledged = acknowledged
    this.#plan = plan
    this.#random = world.random.fork(name)
    this.#copy = new WatchMirror(this.#random)
    this.#process.start((runtime) => this.#main(runtime))
    if (plan.reopenEveryMs > 0) this.#reopenLater()
  }

  get name(): string {
    return this.#process.name
  }

  /** From now on it stays, and takes what comes as it comes. */
  hurry(): void {
    this.#isHurried = true
    if (!this.#process.isRunning) this.#process.restart()
    this.#takeAll()
  }

  /** It has shown everything, and knows it. */
  get isAtEnd(): boolean {
    const { position, isEmpty } = this.#stream ?? {}
    const last = this.#truth.all.at(-1)
    const isEnd = position !== undefined && isEmpty === true && position.index > (last?.version ?? 0)
    return isEnd && this.#checked?.isCaughtUp === true
  }

  /** Once it is at the end: what its copy lacks, has too much or has older than the rows of its range. */
  differsFrom(rows: ReadonlyMap<string, { readonly version: number }>): string | undefined {
    if (!this.#plan.keepsCopy) return undefined
    const problem = this.#copy.differsFrom(rows, this.#plan.range)
    return problem && `${problem} of ${this.name}`
  }

  #main(runtime: Runtime): void {
    const client = new Client(runtime, new RemoteTransport(runtime, this.#addresses))
    this.#isTaking = false
    const isOlder = this.#random.chance(OLDER_PROBABILITY)
    const { placeCount } = this.#copy
    const placesBack = isOlder && placeCount > 0 ? this.#random.integer(0, placeCount - 1) : 0
    this.#begin(runtime, client, this.#copy.goOnFrom(placesBack))
  }

  #begin(runtime: Runtime, client: Client, from: CursorPosition | undefined): void {
    this.#stream = undefined
    if (from === undefined && this.#plan.keepsCopy) this.#takeCursor(runtime, client)
    else this.#watch(runtime, client, from)
  }

  #takeCursor(runtime: Runtime, client: Client): void {
    const before = this.#acknowledged.index
    client.cursor(CALL_TIMEOUT_MS, (_error, position) => {
      if (position === undefined) return this.#later(runtime, () => this.#takeCursor(runtime, client))
      this.#checkStart(position, before)
      this.#copy.clearRows()
      this.#readRows(runtime, client, position, this.#plan.range.from, 0)
    })
  }

  #readRows(
    runtime: Runtime,
    client: Client,
    position: CursorPosition,
    from: Uint8Array,
    snapshot: number,
  ): void {
    const request = {
      kind: 'range',
      from,
      to: this.#plan.range.to,
      limit: PAGE_ROWS,
      consistency: 'strong',
      snapshot,
    } as const
    client.page(request, CALL_TIMEOUT_MS, (_error, page) => {
      // Its snapshot may be gone: all of it is read again.
      if (page === undefined) return this.#later(runtime, () => this.#takeCursor(runtime, client))
      for (const row of page.rows) this.#copy.addRow(row)
      if (page.next !== undefined) return this.#readRows(runtime, client, position, page.next, page.snapshot)
      this.#copy.reached(position)
      this.#watch(runtime, client, position)
    })
  }

  #later(runtime: Runtime, run: () => void): void {
    runtime.timer(RETRY_MS, run)
  }

  #watch(runtime: Runtime, client: Client, from: CursorPosition | undefined): void {
    const before = this.#acknowledged.index
    this.#checked = from && new CheckedWatch(this.#truth, this.#plan.range, from)
    const events: WatchEvents = {
      ready: (position) => {
        if (from !== undefined) return
        this.#checkStart(position, before)
        this.#checked = new CheckedWatch(this.#truth, this.#plan.range, position)
        this.#copy.reached(position)
      },
      received: () => this.#received(runtime),
      ended: (error) => this.#ended(runtime, client, error),
    }
    this.#stream = client.watch(this.#plan.range, from, events, this.#plan.windowBytes)
    this.#stream.start()
  }

  /** What was acknowledged before it was asked for lies before it; what comes after it is known lies behind it. */
  #checkStart(position: CursorPosition, before: number): void {
    const { end } = this.#truth
    if (position.index > before && position.index <= end.index) return
    throw this.#broken(
      `begins at ${position.index} of ${end.index}, asked for after ${before} was acknowledged`,
    )
  }

  #received(runtime: Runtime): void {
    const { takeEveryMs } = this.#plan
    if (takeEveryMs === 0 || this.#isHurried) return this.#takeAll()
    if (this.#isTaking) return
    this.#isTaking = true
    runtime.timer(takeEveryMs * 2 * runtime.random.next(), () => {
      this.#isTaking = false
      if (this.#isHurried) return
      this.#takeOne()
      if (this.#stream?.isEmpty === false) this.#received(runtime)
    })
  }

  #takeAll(): void {
    while (this.#takeOne());
    const position = this.#stream?.position
    // What was said beside the changes, too.
    if (this.#checked === undefined || position === undefined) return
    this.#checked.upTo(position)
    this.#copy.reached(position)
  }

  #takeOne(): boolean {
    const batch = this.#stream?.take()
    if (batch === undefined) return false
    this.#checked!.given(batch)
    for (const change of batch.changes) this.#copy.apply(change)
    this.#copy.reached({ history: this.#stream!.position!.history, ...batch.upTo })
    return true
  }

  #ended(runtime: Runtime, client: Client, error: DureError): void {
    const { position } = this.#stream!
    this.#takeAll()
    if (error.code !== 'compacted') throw this.#broken(`ended as ${error.code}: ${error.message}`)
    if (position === undefined || position.index > this.#truth.compactedIndex) {
      const kept = this.#truth.compactedIndex + 1
      throw this.#broken(
        `ended as compacted at ${position?.index}, and no node has less than from ${kept} on`,
      )
    }
    this.counts.compacted++
    this.#copy.forgetPlaces()
    this.#begin(runtime, client, undefined)
  }

  #reopenLater(): void {
    this.#world.after(this.#random.between(0.5, 1.5) * this.#plan.reopenEveryMs, () => {
      if (this.#isHurried) return
      if (this.#process.isRunning) {
        this.counts.reopened++
        this.#process.crash()
        this.#stream = undefined
        const downMs = DOWN_MS_MAX * this.#random.next() ** 2
        this.#world.after(downMs, () => {
          if (!this.#process.isRunning) this.#process.restart()
        })
      }
      this.#reopenLater()
    })
  }

  #broken(message: string): BrokenInvariant {
    return new BrokenInvariant(watchInvariant, `${this.#process.name} ${message}`)
  }
}
