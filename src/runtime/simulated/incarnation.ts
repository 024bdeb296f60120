import type { Endpoint } from '../network.ts'
import type { SimulationEvent } from './event-queue.ts'

/** The identity of a simulated process, as used by the simulated network and event loop. */
export interface ProcessIdentity {
  readonly name: string
  readonly number: number
  readonly nodeId: number
  readonly usesPromises: boolean
}

/** One run of a process, from its start to its crash. All its state is lost afterwards. */
export class Incarnation {
  readonly process: ProcessIdentity
  readonly number: number
  isDead = false
  isPaused = false
  /**
   * Whether the whole machine crashed, not only the process. Its in-flight messages are then lost, and other members do
   * not see its connections close. Decided randomly at the crash.
   */
  outputLost = false
  /** The events that were deferred while the process was paused. */
  backlog: SimulationEvent[] = []

  onMessage: ((from: Endpoint, message: Uint8Array) => void) | undefined
  onDisconnect: ((from: Endpoint) => void) | undefined
  onMemberConnection: ((member: Endpoint, isConnected: boolean) => void) | undefined
  /** The cluster members whose disconnection has been reported to this process. */
  readonly lostMembers = new Set<number>()
  nextEndpoint: number
  /** The connections that this process opened with `connect`. */
  readonly clientLinks = new Map<Endpoint, ClientLink>()
  /** The connections that clients opened to this process. */
  readonly connections = new Map<Endpoint, Connection>()
  /** The member addresses from `setPeers`. Until that is called, every member is reachable. */
  peers: ReadonlyMap<number, readonly string[]> | undefined
  /**
   * The running members that have sent this process a message. It can respond to them without knowing their address.
   */
  readonly heardFrom = new Set<number>()
  /** The number of bytes in flight to this process, indexed by the number of the sending process. */
  readonly inboundBytes: number[] = []

  constructor(process: ProcessIdentity, number: number, nextEndpoint: number) {
    this.process = process
    this.number = number
    this.nextEndpoint = nextEndpoint
  }
}

/** A client's connection to a node. It closes when either side crashes. */
export interface Connection {
  readonly client: Incarnation
  readonly clientEndpoint: Endpoint
  readonly server: Incarnation
  readonly serverEndpoint: Endpoint
  isOpen: boolean
}

/** A client's link to one node. It holds at most one connection; if there is none, the client's next send opens one. */
export interface ClientLink {
  readonly endpoint: Endpoint
  readonly nodeId: number
  connection: Connection | undefined
  /** The earliest time at which the client may reconnect after a refused connection. */
  retryAtUs: number
}
