import { unreachable } from '../../../../foundation/assert.ts'
import { DureError } from '../../../../foundation/errors.ts'
import { groupId, type NodeId } from '../../../../foundation/ids.ts'
import type { Runtime, Timer } from '../../../../runtime/runtime.ts'
import { markDivergedReplica } from '../../../storage/identity/diverged-replica.ts'
import type { Admission } from '../../../storage/identity/identity.ts'
import { REPLACE_NODE } from '../../../storage/identity/replace-node.ts'
import { saveAdmission } from '../../../storage/identity/save-admission.ts'
import type { Envelope, Request } from '../../../wire/envelope/envelope.ts'
import { AWAITS_ADMISSION } from '../../../wire/peer-errors.ts'
import { foundersOf, type NodeOptions } from '../../options/node-options.ts'
import type { OpenRequests, Reply } from '../../routing/open-requests.ts'
import type { Router } from '../../routing/router.ts'
import type { Members } from '../../state-machine/catalog/members.ts'
import { decideAdmission, type PeerStatus } from './decide-admission.ts'

const POLL_MS = 50
const RESPONSE_MS_MAX = 2_000
const FIRST_REPORT_MS = 5_000
const REPORT_INTERVAL_MS = 60_000

interface AdmissionGateDependencies {
  readonly runtime: Runtime
  readonly options: NodeOptions
  readonly router: Router
  readonly open: OpenRequests
  readonly members: Members
  readonly wake: () => void
}

/**
 * Keeps a node with a new data directory from voting, acknowledging or serving as a replica until the cluster has
 * recorded that directory's id. Stops the node if the cluster knows it with another directory.
 */
export class AdmissionGate {
  readonly #dependencies: AdmissionGateDependencies
  /** The members whose messages need no further check. */
  readonly #trusted = new Set<NodeId>()
  /** The members to ask: those of the command line, and those that have contacted this node. */
  readonly #contacts: Set<NodeId>
  readonly #asking = new Set<NodeId>()
  readonly #peers = new Map<NodeId, PeerStatus>()
  #admission: Admission | undefined
  #timer: Timer | undefined
  #reportAtMs: number
  #isBusy = false
  #isClosed = false

  constructor(dependencies: AdmissionGateDependencies, admission: Admission | undefined) {
    const { options, runtime } = dependencies
    this.#dependencies = dependencies
    this.#admission = admission
    this.#contacts = new Set(options.members.map(({ node }) => node))
    this.#contacts.delete(options.nodeId)
    this.#reportAtMs = runtime.clock.monotonicMs() + FIRST_REPORT_MS
    if (this.#isWaiting) this.#timer = runtime.timer(0, () => this.#poll())
  }

  /** What is durable in the identity file. Peers read it in the node's status. */
  get admission(): Admission | undefined {
    return this.#admission
  }

  /** Why the node cannot serve and what to do, or `undefined` once it is admitted. */
  get outage(): string | undefined {
    if (!this.#isWaiting) return undefined
    return `node ${this.#dependencies.options.nodeId} ${AWAITS_ADMISSION}, because ${this.#whyWaiting()}`
  }

  /** Whether the node may handle this envelope from another member. */
  accepts(from: NodeId, envelope: Envelope): boolean {
    if (this.#trusted.has(from)) return true
    if (envelope.type === 'response') return true
    if (envelope.type === 'request' && envelope.request.kind === 'status') return true
    if (this.#isWaiting) this.#contacts.add(from)
    else if (this.#isStranger(from)) this.#checkStranger(from)
    else this.#trusted.add(from)
    return this.#trusted.has(from)
  }

  close(): void {
    this.#isClosed = true
    this.#timer?.cancel()
  }

  get #isWaiting(): boolean {
    return this.#admission?.isAdmitted === false
  }

  #poll(): void {
    if (!this.#isWaiting) return
    const { runtime, options } = this.#dependencies
    for (const peer of this.#contacts) {
      this.#askStatus(peer, (status) => {
        this.#peers.set(peer, status)
        this.#advance()
      })
    }
    if (runtime.clock.monotonicMs() >= this.#reportAtMs) {
      this.#reportAtMs = runtime.clock.monotonicMs() + REPORT_INTERVAL_MS
      options.awaitsAdmission?.(this.#whyWaiting())
    }
    this.#timer = runtime.timer(POLL_MS, () => this.#poll())
  }

  #advance(): void {
    if (!this.#isWaiting || this.#isBusy) return
    const { options, runtime } = this.#dependencies
    const step = decideAdmission({
      self: options.nodeId,
      admission: this.#admission!,
      founders: foundersOf(options),
      peers: this.#peers,
    })
    switch (step.kind) {
      case 'wait':
        return
      case 'save':
        return this.#save(step.admission)
      case 'ask-leader':
        return this.#askLeader(step.leader, step.admission)
      case 'refuse':
        return runtime.abort(this.#refusal(step.witness))
      default:
        return unreachable(step)
    }
  }

  #save(admission: Admission): void {
    const { runtime } = this.#dependencies
    this.#isBusy = true
    saveAdmission(runtime.disk, admission, (error) => {
      if (this.#isClosed) return
      if (error !== undefined) return runtime.abort(error)
      this.#admission = admission
      this.#isBusy = false
      this.#advance()
    })
  }

  #askLeader(leader: NodeId, admission: Admission): void {
    const { options, runtime } = this.#dependencies
    const request: Request = {
      kind: 'member',
      change: 'admit',
      node: options.nodeId,
      peerAddress: '',
      httpAddress: '',
      force: false,
      directoryId: admission.directoryId,
    }
    this.#isBusy = true
    this.#ask(leader, request, (response) => {
      if (response.status === 'done') return this.#save(admission)
      if (response.status === 'error' && response.code === 'forgotten')
        return runtime.abort(this.#refusal(leader))
      // The peer may no longer be the leader, so it is asked again only if its next status says that it is.
      this.#peers.delete(leader)
      this.#isBusy = false
    })
  }

  /** Whether this node is a founder, and has never heard of that member. */
  #isStranger(node: NodeId): boolean {
    const { options, members } = this.#dependencies
    const founders = this.#admission?.founders ?? {}
    return options.nodeId in founders && !(node in founders) && members.get(node) === undefined
  }

  /** A stranger either joined while this node was down, or belongs to a cluster that this node has founded again. */
  #checkStranger(stranger: NodeId): void {
    const { options, runtime } = this.#dependencies
    this.#askStatus(stranger, ({ admission }) => {
      if (admission?.isAdmitted === false) return
      if (admission?.founders?.[options.nodeId] === this.#admission!.directoryId) {
        this.#trusted.add(stranger)
        return
      }
      this.close()
      markDivergedReplica(runtime.disk, () => runtime.abort(this.#refusal(stranger)))
    })
  }

  #askStatus(peer: NodeId, received: (status: PeerStatus) => void): void {
    if (this.#asking.has(peer)) return
    this.#asking.add(peer)
    this.#ask(peer, { kind: 'status' }, (response) => {
      this.#asking.delete(peer)
      if (response.status === 'json') received(JSON.parse(response.json) as PeerStatus)
      // The peer may return with another directory, which the founders must not miss.
      else this.#peers.delete(peer)
    })
  }

  #ask(peer: NodeId, request: Request, reply: Reply): void {
    const { router, open, wake } = this.#dependencies
    const asked = open.add((response) => (this.#isClosed ? undefined : reply(response)), RESPONSE_MS_MAX)
    router.forward(peer, groupId(0), request, RESPONSE_MS_MAX, asked)
    wake()
  }

  #whyWaiting(): string {
    const { options } = this.#dependencies
    const founders = foundersOf(options)
    const isRunning = this.#peers.values().some(({ admission }) => admission?.isAdmitted !== false)
    if (isRunning || founders.length === 0)
      return `the data directory is new, and no leader has admitted it: check that the cluster has a leader, and that dure member list shows node ${options.nodeId}`
    const silent = founders.filter((node) => node !== options.nodeId && !this.#peers.has(node))
    return silent.length > 0
      ? `the data directory is new, and a cluster forms only once all its founders have met: start node ${silent.join(', node ')}`
      : 'the founders have not agreed on who they are: if this lasts, give all of them the same --members and an empty directory'
  }

  #refusal(witness: NodeId): DureError {
    const { nodeId, clusterId } = this.#dependencies.options
    const unformed =
      this.#peers.get(witness)?.admission?.isAdmitted === false
        ? '. If the cluster has never had a leader, empty the directories of all founders instead'
        : ''
    return new DureError(
      'forgotten',
      `node ${nodeId} of cluster ${clusterId} was started on a new data directory, but node ${witness} knows it as a member with another one, so its log and its vote are lost: restore that directory, or ${REPLACE_NODE}${unformed}`,
    )
  }
}
