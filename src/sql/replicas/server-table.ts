import type { LeftOut } from '../../ports/sql/database-server.ts'
import { isReached, type Position } from './position.ts'

/** No primary has it. */
const UNRELATED_EPOCH = -1

/** What a server says of itself. */
export interface ServerReport {
  /** The same for a primary and all of its replicas. */
  readonly system: string
  /** Tells this server from others with the same `system`, such as clones. It may change when the server starts again. */
  readonly instance?: string
  readonly isPrimary: boolean
  readonly position: Position
  /** For databases whose replicas do not know the epoch: a replica is in that of the primary if they have one of these names in common. */
  readonly lineage?: readonly string[]
  /** Its epoch names a primary, and does not say which of two was promoted later. */
  readonly isUnordered?: true
  /** The server denies the functions that report its log position, so `system` and `position` are placeholders. */
  readonly hidesPosition?: true
}

interface Server {
  report: ServerReport | undefined
  /** It did not answer when it was asked last. */
  isUnreachable: boolean
  /** It held everything that was committed until then. */
  freshAtMs: number
  /** Why it does not belong to the primary. Each read asks, so it is judged when a report comes. */
  mismatch: LeftOut | undefined
}

interface Sample {
  readonly atMs: number
  readonly position: Position
}

/**
 * Who is the primary, and which replicas may answer. A pure function of the reports: a replica's age is told by where the primary was, and not by the
 * clocks of the servers, which say nothing when nobody writes or when a replica is cut off.
 */
export class ServerTable {
  readonly #servers: readonly Server[]
  readonly #lagMsMax: number
  /** Where the primary was, the oldest first. */
  #samples: Sample[] = []
  #primary: number | undefined

  constructor(count: number, lagMsMax: number) {
    this.#servers = Array.from({ length: count }, () => ({
      report: undefined,
      isUnreachable: false,
      freshAtMs: Number.NEGATIVE_INFINITY,
      mismatch: undefined,
    }))
    this.#lagMsMax = lagMsMax
  }

  /** Undefined until a server has said that it is one. A primary that is away stays it until another one is found. */
  get primary(): number | undefined {
    return this.#primary
  }

  get primaryReport(): ServerReport | undefined {
    return this.#primary === undefined ? undefined : this.#servers[this.#primary]!.report
  }

  reportOf(index: number): ServerReport | undefined {
    return this.#servers[index]!.report
  }

  /** `askedAtMs`: when the question was sent, as the answer holds at least what was committed before. */
  recordReport(index: number, report: ServerReport, sentAtMs: number): void {
    const server = this.#servers[index]!
    server.report = report
    server.isUnreachable = false
    this.#choosePrimary()
    if (index === this.#primary) this.#sample(sentAtMs, report.position)
    for (const each of this.#servers) this.#updateFreshness(each)
  }

  markUnreachable(index: number): void {
    this.#servers[index]!.isUnreachable = true
    this.#choosePrimary()
  }

  /** Why this replica may answer no reads; undefined when it may. */
  exclusionReason(index: number, nowMs: number): LeftOut | undefined {
    const { report, isUnreachable, mismatch } = this.#servers[index]!
    if (isUnreachable || report === undefined) return 'away'
    const primary = this.primaryReport
    if (report.hidesPosition || primary?.hidesPosition) return 'no-position'
    // Nobody can tell how old it is. Old answers are better than none while there is no primary, too.
    if (primary === undefined) return undefined
    if (mismatch !== undefined) return mismatch
    if (this.#servers[this.#primary!]!.isUnreachable) return undefined
    return this.lagMs(index, nowMs) > this.#lagMsMax ? 'behind' : undefined
  }

  /** How long ago the primary was where this replica is now. */
  lagMs(index: number, nowMs: number): number {
    return nowMs - this.#servers[index]!.freshAtMs
  }

  /** A server that was promoted has a later epoch than the one before it, which may still take itself for the primary. */
  #choosePrimary(): void {
    const before = this.#primary
    if (this.primaryReport?.isPrimary === false) this.#primary = undefined
    const hasEpochs = this.#servers.every(({ report }) => report?.hidesPosition !== true)
    const rank = (index: number | undefined): number => {
      const { report, isUnreachable } = this.#servers[index ?? -1] ?? {
        report: undefined,
        isUnreachable: true,
      }
      if (report?.isPrimary !== true) return -1
      return (report.isUnordered || !hasEpochs ? 0 : 2 * report.position.epoch) + (isUnreachable ? 0 : 1)
    }
    for (const index of this.#servers.keys()) {
      if (rank(index) > rank(this.#primary)) this.#primary = index
    }
    if (this.#primary !== before) this.#samples = []
    for (const server of this.#servers) server.mismatch = server.report && this.#mismatchOf(server.report)
  }

  #mismatchOf(report: ServerReport): LeftOut | undefined {
    const primary = this.primaryReport
    if (primary === undefined) return undefined
    if (report.system !== primary.system) return 'another-database'
    return this.#positionOf(report).epoch === primary.position.epoch ? undefined : 'another-epoch'
  }

  #positionOf({ position, lineage }: ServerReport): Position {
    const primary = this.primaryReport
    if (lineage === undefined || primary?.lineage === undefined) return position
    const isSame = lineage.some((name) => primary.lineage!.includes(name))
    return { epoch: isSame ? primary.position.epoch : UNRELATED_EPOCH, at: position.at }
  }

  #sample(atMs: number, position: Position): void {
    const kept = this.#samples.filter((sample) => atMs - sample.atMs <= this.#lagMsMax)
    this.#samples = [...kept, { atMs, position }]
  }

  #updateFreshness(server: Server): void {
    if (server.report === undefined) return
    const position = this.#positionOf(server.report)
    const held = this.#samples.findLast((sample) => isReached(sample.position, position))
    if (held !== undefined) server.freshAtMs = Math.max(server.freshAtMs, held.atMs)
  }
}
