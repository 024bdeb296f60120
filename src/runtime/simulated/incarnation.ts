import type { Endpoint } from '../network.ts'
import type { SimulationEvent } from './event-queue.ts'

/** What the network and the event loop need to know about a process. */
export interface ProcessIdentity {
  readonly name: string
  readonly number: number
  readonly nodeId: number
  readonly usesPromises: boolean
}

/** One life of a process, from its start to its crash. Everything it holds is gone afterwards. */
export class Incarnation {
  readonly process: ProcessIdentity
  readonly number: number
  isDead = false
  isPaused = false
  /** Drawn at the crash: what it had sent is lost too. */
  outputLost = false
  /** What happened to it while it was paused. */
  backlog: SimulationEvent[] = []

  onMessage: ((from: Endpoint, message: Uint8Array) => void) | undefined
  onDisconnect: ((from: Endpoint) => void) | undefined
  nextEndpoint: number
  /** Opened by `connect`. */
  readonly clientLinks = new Map<Endpoint, ClientLink>()
  /** Opened by clients. */
  readonly connections = new Map<Endpoint, Connection>()
  /** Where it was told that members are; undefined until it was, and then everybody is known. */
  peers: ReadonlyMap<number, readonly string[]> | undefined
  /** Members whose messages reached it, and that live: they can be answered, known or not. */
  readonly heardFrom = new Set<number>()
  /** Bytes on their way to it, by the number of the sending process. */
  readonly inboundBytes: number[] = []

  constructor(process: ProcessIdentity, number: number, nextEndpoint: number) {
    this.process = process
    this.number = number
    this.nextEndpoint = nextEndpoint
  }
}

/** A client's connection to a node; it dies with either side. */
export interface Connection {
  readonly client: Incarnation
  readonly clientEndpoint: Endpoint
  readonly server: Incarnation
  readonly serverEndpoint: Endpoint
  isOpen: boolean
}

/** What a client holds for an address: at most one connection, made by its next send. */
export interface ClientLink {
  readonly endpoint: Endpoint
  readonly nodeId: number
  connection: Connection | undefined
  /** After a refusal nothing is tried before this. */
  retryAtUs: number
}
