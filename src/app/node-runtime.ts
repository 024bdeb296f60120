import { tcpFraming } from '../cluster/wire/frame/tcp-framing.ts'
import { checkNames, type Names } from '../foundation/check-names.ts'
import type { DureError } from '../foundation/errors.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { missingDisk } from '../runtime/node/missing-disk.ts'
import { createNodeRuntime } from '../runtime/node/node-runtime.ts'
import { warn } from '../runtime/node/warn.ts'
import type { Runtime } from '../runtime/runtime.ts'

export interface NodeRuntimeOptions {
  /** What `runtime.disk` keeps its files in: made when it is missing, and held against other processes. */
  readonly directory?: string
  /** Where others reach this process, for example `127.0.0.1:9000`; port 0 for any. A client leaves it out. */
  readonly listen?: string
  /** What other members call this one, as in a simulation; 1 unless said. Only together with `listen`. */
  readonly nodeId?: number
  /** Where the other members listen, by their `nodeId`. */
  readonly peers?: ReadonlyMap<number, string | readonly string[]>
  /** The same for all members of a service: those of another one are refused. `service` unless said. */
  readonly clusterId?: string
  /** Hears of connections that were refused or made no sense. A warning of Node unless said. */
  readonly onProblem?: (problem: DureError) => void
  /** Ends the process when the service calls `runtime.abort`: by exit code 70 unless said. */
  readonly abort?: (reason: Error) => void
}

const optionNames: Names<NodeRuntimeOptions> = {
  directory: true,
  listen: true,
  nodeId: true,
  peers: true,
  clusterId: true,
  onProblem: true,
  abort: true,
}

/** The world outside: Node's clock, timers, files and sockets. */
export interface NodeRuntime extends Runtime, AsyncDisposable {
  /** Where it listens; undefined for a client. */
  readonly address: string | undefined
  /** Hangs up, drops every timer and lets go of the directory. Nothing fires afterwards. */
  close(): Promise<void>
}

/** A service speaks its own protocol, whose version does not change with that of Dure's nodes. */
const framing = { ...tcpFraming, versionMin: 1, versionMax: 1 }

/**
 * Runs for real what was written for a simulation.
 *
 * ```ts
 * const runtime = await nodeRuntime({ directory: './data', listen: '127.0.0.1:9000' })
 * new CounterServer(runtime)
 * ```
 *
 * Elsewhere, a client of it:
 *
 * ```ts
 * await using runtime = await nodeRuntime()
 * const client = new CounterClient(runtime, '127.0.0.1:9000')
 * ```
 *
 * Throws a `DureError` when it cannot listen, and a `DiskError` when the directory cannot be used or another process has it.
 */
export async function nodeRuntime(options: NodeRuntimeOptions = {}): Promise<NodeRuntime> {
  checkNames('the options of a runtime', options, optionNames, { port: { meant: 'listen' } })
  const { directory, listen, nodeId, peers, clusterId = 'service', abort } = options
  if (listen === undefined && (nodeId ?? peers) !== undefined) {
    refuseArgument('a runtime has a nodeId or peers, but listens nowhere', 'give `listen`, or leave them out')
  }
  const runtime = await createNodeRuntime({
    directory: directory ?? '',
    network: {
      framing,
      // A client takes whichever it is led to.
      clusterId: listen === undefined ? '' : clusterId,
      nodeId: listen === undefined ? 0 : (nodeId ?? 1),
      onProblem: options.onProblem ?? warn,
      ...(listen !== undefined && { listen }),
      ...(peers !== undefined && { peers }),
    },
    ...(abort !== undefined && { abort }),
  })
  const { clock, random, network, disk } = runtime
  if (directory !== undefined) {
    try {
      await new Promise<void>((resolve, reject) =>
        disk.lock((error) => (error === undefined ? resolve() : reject(error))),
      )
    } catch (error) {
      await runtime.close()
      throw error
    }
  }
  return {
    clock,
    random,
    network,
    disk: directory === undefined ? missingDisk : disk,
    address: network.address,
    timer: (delayMs, fire) => runtime.timer(delayMs, fire),
    soon: (run, isQuiet) => runtime.soon(run, isQuiet),
    abort: (reason) => runtime.abort(reason),
    close: () => runtime.close(),
    [Symbol.asyncDispose]: () => runtime.close(),
  }
}
