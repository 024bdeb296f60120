import { tcpFraming } from '../cluster/wire/frame/tcp-framing.ts'
import { checkNames, type Names } from '../foundation/check-names.ts'
import type { DureError } from '../foundation/errors.ts'
import { refuseArgument } from '../ports/key-value/limits.ts'
import { missingDisk } from '../runtime/node/disk/missing-disk.ts'
import { createNodeRuntime } from '../runtime/node/node-runtime.ts'
import { warn } from '../runtime/node/warn.ts'
import type { Runtime } from '../runtime/runtime.ts'

export interface NodeRuntimeOptions {
  /** The directory for the files of `runtime.disk`. It is created if missing, and locked against other processes. */
  readonly directory?: string
  /** The address to listen on, for example `127.0.0.1:9000`. Port 0 picks a free port. Omit it in a client. */
  readonly listen?: string
  /** The node id by which peers address this process (default 1). Requires `listen`. */
  readonly nodeId?: number
  /** The addresses of the other members, by `nodeId`. Requires `listen`. */
  readonly peers?: ReadonlyMap<number, string | readonly string[]>
  /** Identifies the service (default `service`). Connections from members with a different id are rejected. */
  readonly clusterId?: string
  /** Called for rejected connections and protocol errors. By default it emits a process warning. */
  readonly onProblem?: (problem: DureError) => void
  /** Ends the process when the service calls `runtime.abort`. By default the process exits with code 70. */
  readonly abort?: (reason: Error) => void
}

const optionNames: Names<NodeRuntimeOptions> = {
  directory: 'string',
  listen: 'string',
  nodeId: 'number',
  peers: 'object',
  clusterId: 'string',
  onProblem: 'function',
  abort: 'function',
}

/** A `Runtime` on Node's real clock, timers, files and sockets. */
export interface NodeRuntime extends Runtime, AsyncDisposable {
  /** The address that the runtime listens on; undefined for a client. */
  readonly address: string | undefined
  /** Closes all connections, cancels all timers and unlocks the directory. No callback fires afterwards. */
  close(): Promise<void>
}

/**
 * Message framing with the protocol version fixed at 1. A service that runs on this runtime has its own protocol, whose
 * version is independent of the wire version of Dure's nodes.
 */
const framing = { ...tcpFraming, versionMin: 1, versionMax: 1, versionAdvice: undefined }

/**
 * Creates the production runtime for code that was written against the simulator.
 *
 * ```ts
 * const runtime = await nodeRuntime({ directory: './data', listen: '127.0.0.1:9000' })
 * new CounterServer(runtime)
 * ```
 *
 * A client in another process:
 *
 * ```ts
 * await using runtime = await nodeRuntime()
 * const client = new CounterClient(runtime, '127.0.0.1:9000')
 * ```
 *
 * Throws a `DureError` when it cannot listen, and a `DiskError` when the directory is unusable or another process has locked it.
 */
export async function nodeRuntime(options: NodeRuntimeOptions = {}): Promise<NodeRuntime> {
  checkNames('the options of a runtime', options, optionNames, { port: { meant: 'listen' } })
  const { directory, listen, nodeId, peers, clusterId = 'service', abort } = options
  if (listen === undefined && (nodeId ?? peers) !== undefined) {
    refuseArgument('nodeId and peers require `listen`', 'pass `listen`, or omit them')
  }
  const runtime = await createNodeRuntime({
    directory: directory ?? '',
    network: {
      framing,
      // A client (no `listen`) uses the empty cluster id, which makes it accept a server with any cluster id.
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
