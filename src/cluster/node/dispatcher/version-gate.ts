import { groupId } from '../../../foundation/ids.ts'
import { UNNUMBERED_FORMAT } from '../../../ports/key-value/store-format.ts'
import { membersOf } from '../../../protocols/raft/confchange/changer.ts'
import { endpoint } from '../../../runtime/network.ts'
import type { Runtime } from '../../../runtime/runtime.ts'
import { errorResponse } from '../../client/error-response.ts'
import type { ErrorResponse, Request } from '../../wire/envelope/envelope.ts'
import { decodeReservedOperation } from '../../wire/envelope/reserved-operation.ts'
import { PROTOCOL_VERSION_MIN } from '../../wire/protocol-version.ts'
import type { Group } from '../group/group.ts'
import { refusal } from '../group/requests/proposals.ts'
import type { NodeOptions } from '../options/node-options.ts'
import type { OpenRequests, Reply } from '../routing/open-requests.ts'

/** How long a request waits here for the cluster's protocol version, before the client is told why. */
const WAIT_MS_MAX = 250
const POLL_MS = 2

interface VersionGateDependencies {
  readonly runtime: Runtime
  readonly open: OpenRequests
  readonly system: Group
  readonly options: Pick<NodeOptions, 'protocolVersion'>
  readonly addressOf: (node: NonNullable<Group['raft']['leader']>) => string
}

/** Keeps clients from the data until the cluster has a protocol version that they rely on, and the format that they use. */
export class VersionGate {
  readonly #dependencies: VersionGateDependencies
  readonly #versionMin: number

  constructor(dependencies: VersionGateDependencies) {
    this.#dependencies = dependencies
    this.#versionMin = Math.min(PROTOCOL_VERSION_MIN, dependencies.options.protocolVersion ?? Infinity)
  }

  /**
   * Whether a client's request must wait. That is so in a new cluster until its first entry is applied, in a node that
   * joins until it has a snapshot, and in a cluster that was stopped at an older version until all members are up.
   */
  holds(request: Request): boolean {
    return !this.#isOpen && usesData(request)
  }

  /** Calls `resume` with the time that is left once requests need not wait any more, or else `reply` with a retryable error. */
  wait(timeoutMs: number, resume: (leftMs: number) => void, reply: Reply): void {
    const { runtime, open } = this.#dependencies
    const beganMs = runtime.clock.monotonicMs()
    let isOver = false
    const request = open.add((response) => isOver || reply(response), timeoutMs)
    request.group = groupId(0)
    const poll = (): void => {
      if (!open.isOpen(request)) return
      const waitedMs = runtime.clock.monotonicMs() - beganMs
      if (this.#isOpen) {
        isOver = true
        open.finish(request, { status: 'done' })
        resume(timeoutMs - waitedMs)
      } else if (waitedMs >= Math.min(WAIT_MS_MAX, timeoutMs / 2)) open.finish(request, this.whyHeld())
      else runtime.timer(POLL_MS, poll)
    }
    runtime.timer(POLL_MS, poll)
  }

  whyHeld(): ErrorResponse {
    const { runtime, system, addressOf } = this.#dependencies
    const { id, leader, membership } = system.raft
    if (leader !== id) return refusal('not-leader', leader, leader === undefined ? '' : addressOf(leader))
    const away = membersOf(membership).filter(
      (node) => node !== id && !runtime.network.isReachable(endpoint(node)),
    )
    const advice =
      away.length === 0
        ? 'try again in a moment'
        : `start ${away.map((node) => `node ${node}`).join(' and ')} with this release, or use dure member remove`
    const message = `the cluster still uses protocol version ${system.stateMachine.protocolVersion}, and serves no data until every member has confirmed version ${this.#versionMin}: ${advice}`
    return errorResponse('unavailable', message, { retryable: true })
  }

  /** Returns undefined if the format of the store allows the request. */
  formatRefusal(request: Request, clientFormat: number): ErrorResponse | undefined {
    const found = this.#dependencies.system.formatFence.refusal(clientFormat)
    if (found === undefined || !usesData(request)) return undefined
    // A greeting without a format does not tell an application from an operator's command, so such a client may read.
    return clientFormat === UNNUMBERED_FORMAT && !changesData(request) ? undefined : found
  }

  get #isOpen(): boolean {
    return this.#dependencies.system.stateMachine.protocolVersion >= this.#versionMin
  }
}

/** The other requests concern the nodes, and an operator needs them in order to get past the gate. */
function usesData(request: Request): boolean {
  if (request.kind !== 'keyspace')
    return !['status', 'probe', 'member', 'backup', 'end-range'].includes(request.kind)
  const type = decodeReservedOperation(request)?.type
  return type !== 'departure' && type !== 'maintenance'
}

const changesData = (request: Request): boolean =>
  request.kind === 'command' ||
  (request.kind === 'keyspace' &&
    (request.action === 'update' || decodeReservedOperation(request)?.type === 'removal'))
