import { Client } from '../../../../cluster/client/client.ts'
import { RemoteTransport } from '../../../../cluster/client/remote/remote-transport.ts'
import type { WatchStream } from '../../../../cluster/client/watch/watch-stream.ts'
import type { CursorPosition } from '../../../../cluster/wire/envelope/feed-position.ts'
import type { DureError } from '../../../../foundation/errors.ts'
import type { KeyRange } from '../../../../ports/key-value/key-value-store.ts'
import type { Runtime } from '../../../../runtime/runtime.ts'
import { CheckedWatch } from '../../checked-watch.ts'
import type { CommittedChanges } from '../../invariants/committed-changes.ts'
import type { ScenarioCluster } from './scenario-cluster.ts'

export interface WatchingOptions {
  readonly windowBytes?: number
  /** The maximum delay between batches. By default all batches are taken immediately. */
  readonly thinkMs?: number
}

/** A process that watches a range throughout the scenario, and checks every change that it receives. */
export class WatchingClient {
  /** How often the watch failed with `compacted` (its position was no longer in the change feed) and was reopened. */
  compacted = 0
  seen = 0
  error: DureError | undefined
  readonly #range: KeyRange
  readonly #truth: CommittedChanges
  readonly #options: WatchingOptions
  #stream: WatchStream | undefined
  #checked: CheckedWatch | undefined
  #isTaking = false

  constructor(
    cluster: ScenarioCluster,
    truth: CommittedChanges,
    range: KeyRange,
    options: WatchingOptions = {},
  ) {
    this.#range = range
    this.#truth = truth
    this.#options = options
    cluster.world.spawn('watcher', { promises: false }).start((runtime) => {
      this.#watch(runtime, new Client(runtime, new RemoteTransport(runtime, cluster.addresses)))
    })
  }

  /** Whether it has received every change up to this index. */
  hasReached({ index }: { readonly index: number }): boolean {
    const { position, isEmpty } = this.#stream ?? {}
    return position !== undefined && isEmpty === true && position.index >= index
  }

  #watch(runtime: Runtime, client: Client): void {
    const events = {
      ready: (position: CursorPosition) => {
        this.#checked = new CheckedWatch(this.#truth, this.#range, position)
      },
      received: () => this.#takeSoon(runtime),
      ended: (error: DureError) => {
        this.#takeAll()
        if (error.code !== 'compacted') {
          this.error = error
          return
        }
        this.compacted++
        this.#watch(runtime, client)
      },
    }
    this.#checked = undefined
    this.#stream = client.watch(this.#range, undefined, events, this.#options.windowBytes)
    this.#stream.start()
  }

  #takeSoon(runtime: Runtime): void {
    const { thinkMs } = this.#options
    if (thinkMs === undefined) return this.#takeAll()
    if (this.#isTaking) return
    this.#isTaking = true
    runtime.timer(thinkMs * runtime.random.next(), () => {
      this.#isTaking = false
      this.#takeOne()
      if (this.#stream?.isEmpty === false) this.#takeSoon(runtime)
    })
  }

  #takeAll(): void {
    while (this.#takeOne());
    // The stream's position can advance without delivering changes. Check that this skipped no change.
    if (this.#checked !== undefined) this.#checked.upTo(this.#stream!.position!)
  }

  #takeOne(): boolean {
    const batch = this.#stream?.take()
    if (batch === undefined) return false
    this.#checked!.given(batch)
    this.seen += batch.changes.length
    return true
  }
}
