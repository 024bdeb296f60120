import { AsyncLocalStorage } from 'node:async_hooks'
import { InstancePositions } from './instance-positions.ts'
import { formatPosition, type Position, parsePosition } from './position.ts'

/** What browsers keep of a cookie: enough for 100 shards. */
const COOKIE_LENGTH_MAX = 4_000
const PART = /^([0-9a-z]{1,13})\.([0-9a-z]{1,7})\.([0-9a-z]{1,13})$/

/** The epochs of primaries begin with 1. */
const UNKNOWN: Position = { epoch: 0, at: 0n }

/** What somebody has written or seen, by database: what they read next is no older. */
export class SqlSession {
  readonly #positions = new Map<string, Position>()
  readonly #instances = new Map<string, InstancePositions>()
  readonly #inDoubt = new Set<string>()
  #isChanged = false

  /** From the text of an earlier one. What is wrong in it is left out: it comes from outside, and the worst it can do is to send reads to the primary. */
  constructor(text = '') {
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

  /** Whether it has moved since it was made. */
  get isChanged(): boolean {
    return this.#isChanged
  }

  /** With `instance`, the position on that primary. Its epoch is 0 if only the primary can tell. */
  position(system: string, instance?: string): Position | undefined {
    const position = this.#inDoubt.has(system) ? UNKNOWN : this.#positions.get(system)
    if (position === undefined || instance === undefined) return position
    return this.#instances.get(system)?.of(instance) ?? UNKNOWN
  }

  /** The session may have written up to this position. */
  recordWrite(system: string, position: Position, instance?: string): void {
    if (this.#instances.get(system)?.markOutdated((other) => other !== instance)) this.#isChanged = true
    this.recordRead(system, position, instance)
  }

  /** The primary has answered a read there. A position of another epoch replaces the known one. If that epoch is over, the primary answers the next read. */
  recordRead(system: string, position: Position, instance?: string): void {
    if (instance !== undefined) {
      const instances = this.#instancesOf(system)
      // The replicas of an earlier primary may show writes that a failover has lost.
      if (instances.markOutdated((_, { epoch }) => epoch < position.epoch)) this.#isChanged = true
      if (instances.record(instance, position)) this.#isChanged = true
    }
    if (this.#inDoubt.delete(system)) this.#isChanged = true
    const known = this.#positions.get(system)
    if (known?.epoch === position.epoch && known.at >= position.at) return
    this.#positions.set(system, position)
    this.#isChanged = true
  }

  /** A write had no answer: until the primary was read, nobody can tell whether it is there. */
  markInDoubt(system: string): void {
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
    // A text that is too long would be ignored. Without the positions of instances, primaries answer.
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

/** A visitor keeps it for as long as a replica may be behind. */
const KEPT_MS_MIN = 60_000
const NAME = 'dure-session'

/** Follows sessions through the awaits of whatever runs in them, and from one request of a visitor to the next. */
export class SqlSessions {
  readonly #current = new AsyncLocalStorage<SqlSession>()
  #keptMs = KEPT_MS_MIN

  get current(): SqlSession | undefined {
    return this.#current.getStore()
  }

  keepFor(lagMs: number): void {
    this.#keptMs = Math.max(this.#keptMs, 2 * lagMs)
  }

  run<Result>(session: SqlSession, run: () => Result): Result {
    return this.#current.run(session, run)
  }

  /** That of a request, by its cookie or, from programs, by a header of the same name. */
  of(header: (name: string) => string | undefined): SqlSession {
    const cookie = header('cookie')?.match(/(?:^|;\s*)dure-session=([^;]*)/)?.[1]
    return new SqlSession(header(NAME) ?? cookie)
  }

  /** What the answer has to carry so that the next request is in the same session; nothing when it has written nothing. */
  headersFor(session: SqlSession): readonly (readonly [string, string])[] {
    if (!session.isChanged) return []
    const text = session.toString()
    const maxAge = Math.ceil(this.#keptMs / 1_000)
    return [
      ['set-cookie', `${NAME}=${text}; Max-Age=${maxAge}; Path=/; HttpOnly; SameSite=Lax`],
      [NAME, text],
    ]
  }
}
