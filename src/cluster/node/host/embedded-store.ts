import type { Caller } from '../../../foundation/caller.ts'
import { type GroupId, groupId } from '../../../foundation/ids.ts'
import type { Guarantees } from '../../../ports/key-value/guarantees.ts'
import type { EventLoopShare } from '../../../runtime/event-loop-share.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { Client } from '../../client/client.ts'
import { ClientStore } from '../../client/client-store.ts'
import { ClusterTarget } from '../../client/cluster-target.ts'
import { MembersClient } from '../../client/members-client.ts'
import type { OpenWatch, Transport, WatchReceiver } from '../../client/transport.ts'
import type { ErrorResponse, Request, Response } from '../../wire/envelope/envelope.ts'
import type { Dispatcher } from '../dispatcher/dispatcher.ts'
import { embeddedGuarantees } from '../options/embedded-guarantees.ts'
import type { WatchRequest } from '../watch/watch-hub.ts'

type LocalRuntime = Runtime & EventLoopShare
type LocalNode = Pick<Dispatcher, 'clientRequest' | 'watch'>

/** Sends this process's requests directly to its node, which serves them or forwards them to the leader. */
class LocalTransport implements Transport {
  readonly #runtime: LocalRuntime
  readonly #node: LocalNode
  readonly #caller: Caller | undefined
  readonly #group: GroupId

  constructor(runtime: LocalRuntime, node: LocalNode, caller?: Caller, group = groupId(0)) {
    this.#runtime = runtime
    this.#node = node
    this.#caller = caller
    this.#group = group
  }

  request(request: Request, timeoutMs: number, done: (response: Response) => void): void {
    // The node serves pages without I/O, so a long read would otherwise never let the event loop run.
    if (request.kind === 'range' && this.#runtime.deferIfBusy?.(() => this.request(request, timeoutMs, done)))
      return
    this.#node.clientRequest(request, timeoutMs, done, this.#caller, this.#group)
  }

  watch(request: WatchRequest, received: WatchReceiver, ended: (reason: ErrorResponse) => void): OpenWatch {
    // Whether an error ends the watch instead of being retried. An in-process client has no other node to fail over to.
    const isFinal = ({ code }: ErrorResponse): boolean => code === 'closed' || code === 'not-leader'
    return this.#node.watch(
      request,
      received,
      (reason) => ended(isFinal(reason) ? { ...reason, retryable: false } : reason),
      this.#caller,
      this.#group,
    )
  }

  toGroup(group: GroupId): Transport {
    return new LocalTransport(this.#runtime, this.#node, this.#caller, group)
  }

  close(): void {}
}

/**
 * Creates a key-value store that is served by a node in this process. Closing the store leaves the node running, unless
 * `onClose` stops it.
 *
 * ```ts
 * const store = embeddedStore(runtime, node)
 * await store.put(utf8('k'), utf8('v'))
 * ```
 */
export function embeddedStore(
  runtime: Runtime,
  node: LocalNode,
  onClose?: () => Promise<void>,
  guarantees: Guarantees = embeddedGuarantees,
): ClientStore {
  return new ClientStore(runtime, new Client(runtime, new LocalTransport(runtime, node)), guarantees, onClose)
}

/** Like `embeddedStore`, for a user with restricted permissions. */
export const storeFor = (runtime: Runtime, node: LocalNode, caller: Caller): ClientStore =>
  new ClientStore(runtime, new Client(runtime, new LocalTransport(runtime, node, caller)), embeddedGuarantees)

/** The format of this process's node, for a migration through `store`. */
export const embeddedTarget = (runtime: Runtime, node: LocalNode, store: ClientStore): ClusterTarget =>
  new ClusterTarget({ runtime, transport: new LocalTransport(runtime, node), store })

/** Changes the membership of this process's cluster. Its node forwards the requests to the leader. */
export const embeddedMembers = (runtime: Runtime, node: LocalNode, caller?: Caller): MembersClient =>
  new MembersClient(runtime, new LocalTransport(runtime, node, caller))
