import { DureError } from '../../../foundation/errors.ts'
import { type GroupId, groupId } from '../../../foundation/ids.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import type { OpenWatch, Transport, WatchReceiver } from '../transport.ts'
import { Connections } from './connections.ts'
import { GroupTransport } from './group-transport.ts'

export interface TransportOptions {
  /** Only the first address is ever asked, and passes on what it cannot answer. */
  readonly pinned?: boolean
  /** The system group unless said. */
  readonly group?: number
  /** Why the network got no connection lately, when it was told: another cluster, another version. */
  readonly lastProblem?: () => DureError | undefined
}

/** Requests of a client to a cluster, over the connections that all its groups share. */
export class RemoteTransport implements Transport {
  readonly #connections: Connections
  readonly #first: GroupTransport

  constructor(runtime: Runtime, addresses: readonly string[], options: TransportOptions = {}) {
    if (addresses.length === 0) {
      throw new DureError(
        'invalid',
        'asked to connect without an address: name at least one node, like 127.0.0.1:7001',
      )
    }
    const { pinned: isPinned = false, group = 0, lastProblem = () => undefined } = options
    const connections = new Connections(runtime, lastProblem)
    const dependencies = { runtime, connections, addresses: [...addresses], isPinned }
    this.#connections = connections
    this.#first = new GroupTransport(dependencies, groupId(group))
  }

  request(request: Request, timeoutMs: number, done: (response: Response) => void): void {
    this.#first.request(request, timeoutMs, done)
  }

  watch(
    request: Extract<Request, { kind: 'watch' }>,
    received: WatchReceiver,
    ended: (reason: ErrorResponse) => void,
  ): OpenWatch {
    return this.#first.watch(request, received, ended)
  }

  toGroup(group: GroupId): Transport {
    return this.#first.toGroup(group)
  }

  close(): void {
    this.#connections.close()
  }
}
