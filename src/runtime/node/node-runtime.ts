import { IndexedSet } from '../../foundation/collections/indexed-set.ts'
import type { Clock } from '../clock.ts'
import type { EventLoopShare } from '../event-loop-share.ts'
import type { Random } from '../random.ts'
import type { Runtime, Timer } from '../runtime.ts'
import { SeededRandom } from '../seeded-random.ts'
import { SoonScheduler } from '../soon-scheduler.ts'
import { NodeDisk } from './disk/node-disk.ts'
import { NodeNetwork, type NodeNetworkOptions } from './network/node-network.ts'
import { nodeClock } from './node-clock.ts'
import { NodeRandom } from './node-random.ts'
import { NodeTimer } from './node-timer.ts'
import { deferIfBusy } from './time-slices.ts'

export interface NodeRuntimeOptions {
  /** The data directory; every path of the disk is relative to it. Created by `disk.lock`. */
  readonly directory: string
  readonly network: NodeNetworkOptions
  /** Seeds a repeatable generator instead of using the operating system's. For tests. */
  readonly seed?: number
  /** Ends the process. By default, writes `reason` to stderr and exits with code 70. */
  readonly abort?: (reason: Error) => void
}

/**
 * The production runtime: Node's clock, timers, files and sockets.
 *
 * ```ts
 * const runtime = await createNodeRuntime({
 *   directory: './data/1',
 *   network: { framing, clusterId: 'demo', nodeId: 1, listen: '127.0.0.1:7001', peers: new Map([[2, '127.0.0.1:7002']]) },
 * })
 * await runtime.close()
 * ```
 *
 * Throws a `DureError` when it cannot listen. Incoming connections wait until `network.onMessage` is called.
 */
export async function createNodeRuntime(options: NodeRuntimeOptions): Promise<NodeRuntime> {
  const runtime = new NodeRuntime(options)
  try {
    await runtime.network.listen()
  } catch (error) {
    await runtime.close()
    throw error
  }
  return runtime
}

export class NodeRuntime implements Runtime, EventLoopShare {
  readonly clock: Clock = nodeClock
  readonly random: Random
  readonly network: NodeNetwork
  readonly disk: NodeDisk
  readonly deferIfBusy = deferIfBusy
  readonly #timers = new IndexedSet<NodeTimer>()
  readonly #abort: (reason: Error) => void
  readonly #scheduler = new SoonScheduler({
    tick: (run) => process.nextTick(run),
    immediate: (run) => void setImmediate(run),
  })
  #closed = false

  constructor(options: NodeRuntimeOptions) {
    this.random = options.seed === undefined ? new NodeRandom() : new SeededRandom(options.seed)
    this.network = new NodeNetwork(options.network, this.random)
    this.disk = new NodeDisk(options.directory)
    this.#abort = options.abort ?? exitProcess
  }

  timer(delayMs: number, fire: () => void): Timer {
    const timer = new NodeTimer(delayMs, fire, this.#timers)
    if (this.#closed) timer.cancel()
    return timer
  }

  soon(run: () => void, isQuiet = false): void {
    const unlessClosed = (): void => {
      if (!this.#closed) run()
    }
    this.#scheduler.soon(unlessClosed, isQuiet)
  }

  abort(reason: Error): never {
    this.#abort(reason)
    throw reason
  }

  /** Closes all connections, cancels every timer and releases the directory. No callback fires afterwards. */
  async close(): Promise<void> {
    this.#closed = true
    for (const timer of this.#timers.all()) timer.cancel()
    await this.network.close()
    this.disk.release()
  }
}

function exitProcess(reason: Error): never {
  process.stderr.write(`dure stops: ${reason.stack ?? reason.message}\n`)
  process.exit(70)
}
