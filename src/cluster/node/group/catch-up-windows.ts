import type { NodeId } from '../../../foundation/ids.ts'
import type { HostedRaft } from '../../../protocols/raft/hosted-raft.ts'
import type { Clock } from '../../../runtime/clock.ts'

const WINDOW_BYTES_MIN = 512 << 10
/** Well below the size at which the network refuses messages for a peer. */
const WINDOW_BYTES_MAX = 8 << 20
/** A window holds what its path delivers in about this time, which is how long other messages wait behind it. */
const DELAY_MS = 500
/** A group stops counting if its follower is silent for this long while that node responds in other groups. */
const SILENT_MS_MAX = 4_000

interface Path {
  readonly waiting: (() => void)[]
  /** The bytes in flight when they were last counted. */
  inflightBytes: number
  /** The bytes that were acknowledged recently: a sum that decays with the time constant `DELAY_MS`. */
  deliveredBytes: number
  countedAtMs: number
  /** Whether something has happened since then. */
  isDue: boolean
  /** The last acknowledgement while messages were waiting. */
  acknowledgedMs?: number
}

/**
 * Shares the path to each peer between the groups that help it to catch up. Each group has a window of its own, so
 * together they would queue seconds of data ahead of heartbeats and new writes, until the network drops messages.
 */
export class CatchUpWindows {
  readonly #clock: Clock
  readonly #wake: () => void
  readonly #groups = new Set<HostedRaft>()
  readonly #paths = new Map<NodeId, Path>()

  constructor(clock: Clock, wake: () => void) {
    this.#clock = clock
    this.#wake = wake
  }

  add(raft: HostedRaft): void {
    this.#groups.add(raft)
  }

  remove(raft: HostedRaft): void {
    this.#groups.delete(raft)
  }

  /** Calls `send` in a later iteration, when the path has room for one more message. Callers take turns. */
  whenOpen(to: NodeId, send: () => void): void {
    const path = this.#paths.get(to) ?? {
      waiting: [],
      inflightBytes: 0,
      deliveredBytes: 0,
      countedAtMs: 0,
      isDue: true,
    }
    this.#paths.set(to, path)
    path.waiting.push(send)
    path.isDue = true
    this.#wake()
  }

  /** Notes that a peer has acknowledged entries or a chunk. */
  acknowledged(peer: NodeId, nowMs: number): void {
    const path = this.#paths.get(peer)
    if (path === undefined || path.waiting.length === 0) return
    path.isDue = true
    path.acknowledgedMs = nowMs
  }

  /** Whether a peer is busy with what it has missed. On a slow path, its responses to heartbeats are seconds apart. */
  isMakingProgress(peer: NodeId): boolean {
    const acknowledgedMs = this.#paths.get(peer)?.acknowledgedMs ?? Number.NEGATIVE_INFINITY
    return this.#clock.monotonicMs() - acknowledgedMs < SILENT_MS_MAX
  }

  runIteration(): void {
    for (const [to, path] of this.#paths) {
      if (path.waiting.length === 0) continue
      // Room also appears without a message, when a group loses its leadership or a follower.
      if (!path.isDue && this.#clock.monotonicMs() - path.countedAtMs < DELAY_MS) continue
      while (path.waiting.length > 0 && this.#hasRoom(to, path)) path.waiting.shift()!()
      path.isDue = false
    }
  }

  #hasRoom(to: NodeId, path: Path): boolean {
    const nowMs = this.#clock.monotonicMs()
    const inflightBytes = this.#inflightBytes(to)
    path.deliveredBytes *= Math.exp(Math.min(0, path.countedAtMs - nowMs) / DELAY_MS)
    path.deliveredBytes += Math.max(0, path.inflightBytes - inflightBytes)
    path.inflightBytes = inflightBytes
    path.countedAtMs = nowMs
    return inflightBytes < Math.min(WINDOW_BYTES_MAX, WINDOW_BYTES_MIN + path.deliveredBytes)
  }

  #inflightBytes(to: NodeId): number {
    const followers = [...this.#groups].flatMap((raft) => raft.pathTo(to) ?? [])
    const heardMs = Math.max(...followers.map(({ lastHeardMs }) => lastHeardMs))
    return followers
      .filter(({ lastHeardMs }) => heardMs - lastHeardMs < SILENT_MS_MAX)
      .reduce((sum, { inflightBytes }) => sum + inflightBytes, 0)
  }
}
