import { AsyncLocalStorage } from 'node:async_hooks'
import { randomBytes } from 'node:crypto'
import { InstancePositions } from './instance-positions.ts'
import { formatPosition, type Position, parsePosition } from './position.ts'

/** The maximum length of the session cookie. It is within the limit of browsers, and enough for 100 shards. */
const COOKIE_LENGTH_MAX = 4_000
const PART = /^([0-9a-z]{1,13})\.([0-9a-z]{1,7})\.([0-9a-z]{1,13})$/

/** The placeholder for an unknown log position. It matches no server, because real epochs start at 1. */
const UNKNOWN: Position = { epoch: 0, at: 0n }

/**
 * A read-your-writes session: the log positions that one client has written or seen in each database. Its later reads
 * are at least as recent.
 */
export class SqlSession {
  /** Created when this process first saw the session's cookie. See `ReadBarriers`. */
  readonly barrier: object | undefined
  readonly #positions = new Map<string, Position>()
  readonly #instances = new Map<string, InstancePositions>()
  readonly #inDoubt = new Set<string>()
  readonly #doubtCounts = new Map<string, number>()
  #isChanged = false

  /**
   * Restores a session from its `toString`. The input is untrusted, so malformed parts are ignored; at worst it can
   * send reads to the primary.
   */
  constructor(text = '', barrier?: object) {
    this.barrier = barrier
    if (text.length > COOKIE_LENGTH_MAX) return
    let last: string | undefined
    for (const part of text.split('~')) {
      const [, system, epoch, at] = PART.exec(part) ?? []
      if (system !== undefined) {
        this.#positions.set(system, parsePosition(epoch!, at!))
        last = system
      } else if (last !== undefined) this.#instancesOf(last).addPart(part, this.#positions.get(last)!)
    }
  }

  /** Whether any recorded log position has changed since the session was created. */
  get isChanged(): boolean {
    return this.#isChanged
  }

  /**
   * Returns the log position that a replica of database `system` must have replayed to serve this session. With
   * `instance`, it is the position on that particular primary. If the position is unknown, its epoch is 0, which forces
   * the read to the primary.
   */
  position(system: string, instance?: string): Position | undefined {
    const position = this.#inDoubt.has(system) ? UNKNOWN : this.#positions.get(system)
    if (position === undefined || instance === undefined) return position
    return this.#instances.get(system)?.of(instance) ?? UNKNOWN
  }

  /** Records that the session may have written up to this log position. */
  recordWrite(system: string, position: Position, instance?: string): void {
    if (this.#instances.get(system)?.markOutdated((other) => other !== instance)) this.#isChanged = true
    this.recordRead(system, position, instance)
  }

  /**
   * Records the log position at which the primary served a read. Within one epoch (the period between failovers), only
   * a higher position is recorded. A position from any other epoch replaces the recorded one. If that epoch is stale,
   * the only effect is that the session's next read goes to the primary.
   */
  recordRead(system: string, position: Position, instance?: string): void {
    if (instance !== undefined) {
      const instances = this.#instancesOf(system)
      // Mark positions from before the last failover as outdated, because the replicas of an earlier primary may show
      // writes that the failover has lost.
      if (instances.markOutdated((_, { epoch }) => epoch < position.epoch)) this.#isChanged = true
      if (instances.record(instance, position)) this.#isChanged = true
    }
    if (this.#inDoubt.delete(system)) this.#isChanged = true
    const known = this.#positions.get(system)
    if (known?.epoch === position.epoch && known.at >= position.at) return
    this.#positions.set(system, position)
    this.#isChanged = true
  }

  /** Records a write whose outcome or log position is unknown, so that the session's next read goes to the primary. */
  markInDoubt(system: string): void {
    this.#doubtCounts.set(system, this.doubtCount(system) + 1)
    this.#setInDoubt(system)
  }

  /** How often `markInDoubt` has been called. Read it before sending a query whose log position will be recorded. */
  doubtCount(system: string): number {
    return this.#doubtCounts.get(system) ?? 0
  }

  /** Restores a doubt that arose while that query was in flight, because its log position may precede the write. */
  restoreDoubt(system: string, doubtCount: number): void {
    if (this.doubtCount(system) !== doubtCount) this.#setInDoubt(system)
  }

  #setInDoubt(system: string): void {
    this.#inDoubt.add(system)
    this.#instances.get(system)?.markOutdated(() => true)
    this.#isChanged = true
  }

  toString(): string {
    let parts = [...new Set([...this.#positions.keys(), ...this.#inDoubt])].flatMap((system) => {
      const position = this.position(system)!
      return [
        `${system}.${formatPosition(position)}`,
        ...(this.#instances.get(system)?.parts(position) ?? []),
      ]
    })
    // An oversized cookie would be ignored, so drop the per-primary positions, outdated ones first. The affected reads
    // then go to the primaries.
    for (const mark of ['-', '_']) {
      if (parts.join('~').length > COOKIE_LENGTH_MAX) parts = parts.filter((part) => !part.startsWith(mark))
    }
    return parts.join('~')
  }

  #instancesOf(system: string): InstancePositions {
    let instances = this.#instances.get(system)
    if (instances === undefined) this.#instances.set(system, (instances = new InstancePositions()))
    return instances
  }
}

/** Minimum cookie lifetime. The cookie must last as long as a replica may lag. */
const KEPT_MS_MIN = 60_000
const NAME = 'dure-session'
/** The last part of a cookie, which identifies the response that set it. */
const RESPONSE_ID = /~\.([0-9a-f]{12})$/
const BARRIERS_MAX = 10_000

/** Propagates sessions across awaits with `AsyncLocalStorage`, and across a visitor's requests with a cookie. */
export class SqlSessions {
  readonly #current = new AsyncLocalStorage<SqlSession>()
  readonly #barriers = new Map<number, object>()
  #keptMs = KEPT_MS_MIN

  /** The databases with replicas that are open. */
  readonly databases = new Set<{ recordUnroutedWrite(): void }>()

  /** Records a commit on a connection that no routed pool owns. Any database may have received it, under any address. */
  recordUnroutedWrite(): void {
    for (const database of this.databases) database.recordUnroutedWrite()
  }

  get current(): SqlSession | undefined {
    return this.#current.getStore()
  }

  keepFor(lagMs: number): void {
    this.#keptMs = Math.max(this.#keptMs, 2 * lagMs)
  }

  run<Result>(session: SqlSession, run: () => Result): Result {
    return this.#current.run(session, run)
  }

  /** The session of a request, from its cookie or, for API clients, a header of the same name. */
  of(header: (name: string) => string | undefined): SqlSession {
    const cookie = header('cookie')?.match(/(?:^|;\s*)dure-session=([^;]*)/)?.[1]
    const [text, id] = (header(NAME) ?? cookie ?? '').split(RESPONSE_ID)
    return new SqlSession(text, id === undefined ? undefined : this.#barrierOf(Number.parseInt(id, 16)))
  }

  /**
   * A slow response can replace a cookie that held later writes. Those committed before the visitor first sent the
   * replacement, so a barrier from that moment, or any later one, covers them.
   */
  #barrierOf(responseId: number): object {
    if (this.#barriers.size >= BARRIERS_MAX) this.#barriers.clear()
    if (!this.#barriers.has(responseId)) this.#barriers.set(responseId, {})
    return this.#barriers.get(responseId)!
  }

  /** The response headers that carry the session to the next request. Empty if the session has not changed. */
  headersFor(session: SqlSession): readonly (readonly [string, string])[] {
    if (!session.isChanged) return []
    const text = `${session}~.${randomBytes(6).toString('hex')}`
    const maxAge = Math.ceil(this.#keptMs / 1_000)
    return [
      ['set-cookie', `${NAME}=${text}; Max-Age=${maxAge}; Path=/; HttpOnly; SameSite=Lax`],
      [NAME, text],
    ]
  }
}
