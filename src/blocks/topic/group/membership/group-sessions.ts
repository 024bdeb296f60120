import { limits } from '../../../../ports/key-value/limits.ts'
import type { BlockContext } from '../../../core/block-context.ts'
import { ClaimSession } from '../../../core/claim/claim-session.ts'
import { ConcurrencyLimit } from '../concurrency-limit.ts'
import { SLOTS } from '../storage/group-rows.ts'

/**
 * The maximum number of leased rows per group member: its membership row, and one for each slot (virtual partition)
 * that it owns.
 */
const ROWS_PER_MEMBER = SLOTS + 1
/**
 * How many group members share the client's main session. The number is low because a session's lease holds a limited
 * number of keys, and the client's locks, elections and services need keys on that lease too.
 */
const MEMBERS_ON_CLIENT_SESSION = 16
/**
 * How many group members share each extra session that is opened for consumer groups. They use at most 80% of the keys
 * that its lease can hold. The rest is reserved for the rows that closed members have not deleted yet.
 */
const MEMBERS_PER_SESSION = Math.floor((0.8 * limits.leaseKeysMax) / ROWS_PER_MEMBER)

const CONCURRENCY = 32

interface Pooled {
  readonly session: ClaimSession
  freeCapacity: number
}

const pools = new WeakMap<ClaimSession, GroupSessions>()

/** Spreads the group members of one client over several sessions, because a lease holds a limited number of keys. */
export class GroupSessions {
  /**
   * Limits concurrent joins, polls and offset commits. Thousands of members would otherwise make the client's other
   * calls time out.
   */
  readonly bookkeeping = new ConcurrencyLimit(CONCURRENCY)
  /** Limits concurrent `subscribe` calls. They have a separate limit, because they may wait for Kafka. */
  readonly subscribing = new ConcurrencyLimit(CONCURRENCY)
  readonly #context: BlockContext
  /** The first entry is the client's own session. */
  readonly #sessions: Pooled[]
  #members = 0

  static of(context: BlockContext, clientSession: ClaimSession): GroupSessions {
    return pools.getOrInsertComputed(clientSession, () => new GroupSessions(context, clientSession))
  }

  constructor(context: BlockContext, clientSession: ClaimSession) {
    this.#context = context
    this.#sessions = [{ session: clientSession, freeCapacity: MEMBERS_ON_CLIENT_SESSION }]
  }

  get members(): number {
    return this.#members
  }

  acquire(): ClaimSession {
    let pooled = this.#sessions.find(({ freeCapacity }) => freeCapacity > 0)
    if (pooled === undefined) {
      pooled = { session: new ClaimSession(this.#context), freeCapacity: MEMBERS_PER_SESSION }
      this.#sessions.push(pooled)
    }
    pooled.freeCapacity--
    this.#members++
    return pooled.session
  }

  /**
   * Called when a member stops using its session. A session that was opened just for group members is closed when its
   * last member leaves.
   */
  async release(session: ClaimSession): Promise<void> {
    const index = this.#sessions.findIndex((pooled) => pooled.session === session)
    this.#members--
    if (++this.#sessions[index]!.freeCapacity < MEMBERS_PER_SESSION) return
    this.#sessions.splice(index, 1)
    // An error is ignored: a lease that cannot be released is no longer kept alive, and expires.
    await session.close().catch(() => undefined)
  }
}
