import { text, utf8 } from '../../../foundation/bytes.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import type {
  CommitResult,
  Comparison,
  Operation,
  StoredRow,
  Transaction,
} from '../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../ports/key-value/lease.ts'
import { absent } from '../../../ports/key-value/version.ts'
import type { BlockContext } from '../../core/block-context.ts'
import type { ClaimSession, Session } from '../../core/claim/claim-session.ts'
import { waitForChange } from '../../core/rows/wait-for-change.ts'
import { assignSlots } from './assign-slots.ts'
import { GroupHealth } from './group-health.ts'
import { type GroupRows, partsOf, SLOTS } from './group-rows.ts'
import { GroupSessions } from './group-sessions.ts'

/** The polling interval. It is the fallback for a watch that is slow, or ends without a change. */
const POLL_MS = 5_000
/** A client with many members polls less often, so that it makes about 30 polls per second at most. */
const POLL_MS_PER_MEMBER = 30
/** The same for stable groups, where only a watched change or the end of the lease can require a step. */
const STABLE_POLL_MS_PER_MEMBER = 300
/**
 * How long to retry releasing slots while the store fails. Remaining rows are deleted later, or expire with the lease.
 */
const RELEASE_TIMEOUT_MS = 10_000

/** A slot that this member owns for as long as its owner row has the version in `owner`. */
export interface OwnedSlot {
  readonly slot: number
  owner: Comparison
  /** Rewrites the owner row, which fences off in-flight commits that compare its previous version. */
  readonly renewal: Operation
  readonly lease: Lease
  /**
   * Reports that another member owns the slot, or may own it. The slot is released, and acquired again if it is still
   * assigned to this member.
   */
  readonly lost: () => void
}

export interface MembershipEvents {
  /** Called when this member has acquired slots. */
  assigned(slots: readonly OwnedSlot[]): Promise<void>
  /**
   * Called when slots must move to other members. Resolves when their handlers have finished and no more will start.
   * Call `release` to release some of the slots earlier.
   */
  revoke(slots: readonly number[], release: (slots: readonly number[]) => Promise<void>): Promise<void>
  /** Called with the replayed dead letters of the slots that this member owns. */
  replay(rows: readonly StoredRow[]): void
}

interface MembershipOptions {
  readonly health?: GroupHealth
  readonly sessions?: GroupSessions
  /** Limits the longer polling interval of a stable group. */
  readonly stablePollMsMax?: number | undefined
}

/** The result of a poll that found no step to take. */
interface PollResult {
  /** The cursor from which to watch for changes. */
  readonly cursor: Cursor
  readonly lease: Lease
  /** Whether every slot is owned by its assigned member, and no replay is pending. */
  readonly isStable: boolean
}

/**
 * Rebalances the slots of a consumer group without a coordinator. Each member reads the member list, computes the
 * assignment, acquires the slots assigned to it, and releases the others.
 */
export class Membership {
  /** Resolves when the membership or the store is closed. */
  readonly ended: Promise<void>
  readonly #context: BlockContext
  readonly #session: ClaimSession
  readonly #rows: GroupRows
  readonly #events: MembershipEvents
  readonly #id: string
  readonly #closing = new AbortController()
  readonly #owned = new Map<number, OwnedSlot>()
  /** Slots that are being handed over to other members. */
  readonly #revoking = new Map<OwnedSlot, Promise<void>>()
  readonly #health: GroupHealth
  readonly #sessions: GroupSessions
  readonly #stablePollMsMax: number
  /** Ends the wait for a change. */
  #waking = new AbortController()
  /** The last session in which a commit that joins the group or acquires slots had an unknown outcome. */
  #sessionInDoubt: Session | undefined

  constructor(
    context: BlockContext,
    session: ClaimSession,
    rows: GroupRows,
    events: MembershipEvents,
    {
      health = new GroupHealth(context, rows),
      sessions = GroupSessions.of(context, session),
      stablePollMsMax = Number.POSITIVE_INFINITY,
    }: MembershipOptions = {},
  ) {
    this.#context = context
    this.#session = session
    this.#rows = rows
    this.#events = events
    this.#id = context.runtime.random.id().toString(36)
    this.#health = health
    this.#sessions = sessions
    this.#stablePollMsMax = stablePollMsMax
    const { signal } = this.#closing
    this.ended = health.membership.loop(signal, async () => {
      // Only a poll that finds nothing to change counts as a success.
      while (!signal.aborted) await this.#pollAndWait()
    })
  }

  /** Leaves the group, so that other members can acquire the slots immediately. All slots are revoked first. */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#waking.abort()
    await this.ended
    this.#startRevoking([...this.#owned.values()])
    await Promise.all(this.#revoking.values())
    await this.#session.removeLeasedRows(() => this.#removeRows())
  }

  /**
   * Deletes the rows of this member, which the group would otherwise wait for. They are found by a scan, because a
   * commit with an unknown outcome may have written some.
   */
  async #removeRows(): Promise<void> {
    const { store } = this.#context
    if (this.#sessionInDoubt !== undefined) await this.#session.fence(this.#sessionInDoubt)
    await store.delete(this.#rows.member(this.#id))
    for (;;) {
      const comparisons: Comparison[] = []
      for await (const { key, value, version } of store.range(this.#rows.membership)) {
        if (partsOf(key)[1] === 'owner' && text(value) === this.#id) comparisons.push({ key, version })
      }
      if (comparisons.length === 0) return
      if ((await this.#deleteOwners(comparisons)).committed) return
    }
  }

  async #claim(session: Session, transaction: Transaction): Promise<CommitResult> {
    try {
      return await this.#context.store.commit(transaction)
    } catch (error) {
      this.#sessionInDoubt = session
      throw error
    }
  }

  /** Polls once, and resolves when the next poll is due. */
  async #pollAndWait(): Promise<void> {
    const waking = new AbortController()
    this.#waking = waking
    const polled = await this.#sessions.bookkeeping.run(() => this.#poll())
    if (polled === undefined) return
    this.#health.membership.succeeded()
    const { members } = this.#sessions
    const stableMs = polled.isStable
      ? Math.min(members * STABLE_POLL_MS_PER_MEMBER, this.#stablePollMsMax)
      : 0
    const spreadMs = Math.max(members * POLL_MS_PER_MEMBER, stableMs)
    const waitMs = spreadMs > POLL_MS ? spreadMs * (0.5 + this.#context.runtime.random.next()) : POLL_MS
    await waitForChange(this.#context, this.#rows.membership, {
      from: polled.cursor,
      waitMs,
      dueInMs: Number.POSITIVE_INFINITY,
      signal: waking.signal,
      // A member without slots has no other way to notice an outage or the end of its lease before a distant poll.
      leaseSignal: spreadMs > POLL_MS ? polled.lease.signal : undefined,
    })
  }

  /** Takes one step toward this member's assignment. Returns a result only if none is needed. */
  async #poll(): Promise<PollResult | undefined> {
    if (this.#closing.signal.aborted) return undefined
    const { store } = this.#context
    const session = await this.#session.open()
    for (const [slot, { lease }] of this.#owned) if (lease !== session.lease) this.#owned.delete(slot)
    const cursor = await store.cursor()
    const members: string[] = []
    const owners = new Map<number, string>()
    const replays: StoredRow[] = []
    const orphaned: Comparison[] = []
    for await (const row of store.range(this.#rows.membership)) {
      const [, kind, name = ''] = partsOf(row.key)
      if (kind === 'member') members.push(name)
      else if (kind === 'owner') {
        const slot = Number(name)
        owners.set(slot, text(row.value))
        if (text(row.value) === this.#id && !this.#owned.has(slot)) orphaned.push(row)
      } else if (kind === 'again') replays.push(row)
    }
    if (!members.includes(this.#id)) return void (await this.#join(session))
    // These rows remain from a commit that acquired or released the slots, and whose response was lost.
    if (orphaned.length > 0)
      return void (await Promise.all(orphaned.map((owner) => this.#deleteOwners([owner]))))
    const assignment = assignSlots(SLOTS, members, owners)
    const assignedSlots = [...assignment].filter(([, member]) => member === this.#id).map(([slot]) => slot)
    // The revocation is not awaited: slow handlers must delay only their own slots.
    this.#startRevoking([...this.#owned.values()].filter(({ slot }) => !assignedSlots.includes(slot)))
    const free = assignedSlots.filter((slot) => !owners.has(slot))
    if (free.length > 0) return void (await this.#acquire(free, session))
    this.#events.replay(replays.filter(({ key }) => this.#owned.has(Number(partsOf(key)[2]))))
    const isBalanced = [...assignment].every(([slot, member]) => owners.get(slot) === member)
    return { cursor, lease: session.lease, isStable: isBalanced && replays.length === 0 }
  }

  async #join(session: Session): Promise<void> {
    const { lease, fencingRow } = session
    const key = this.#rows.member(this.#id)
    const value = utf8(this.#context.runtime.name ?? '')
    const result = await this.#claim(session, {
      comparisons: [fencingRow],
      operations: [{ kind: 'put', key, value, lease }],
    })
    // Fencing a newer session would fail the joins of the other members that share it, which would do the same in turn.
    if (!result.committed) await this.#session.recoverFromMismatch(session, result.found[0])
  }

  async #acquire(slots: readonly number[], session: Session): Promise<void> {
    const { lease, fencingRow } = session
    const keys = slots.map((slot) => this.#rows.owner(slot))
    const value = utf8(this.#id)
    const renewals = keys.map((key) => ({ kind: 'put', key, value, lease }) as const)
    const result = await this.#claim(session, {
      comparisons: [fencingRow, ...keys.map((key) => ({ key, version: absent }))],
      operations: renewals,
    })
    if (!result.committed) return this.#session.recoverFromMismatch(session, result.found[0])
    const owned = slots.map((slot, i) => {
      const each: OwnedSlot = {
        slot,
        lease,
        renewal: renewals[i]!,
        owner: { key: keys[i]!, version: result.version },
        lost: () => {
          if (this.#owned.get(slot) !== each) return
          this.#owned.delete(slot)
          this.#waking.abort()
        },
      }
      return each
    })
    for (const each of owned) this.#owned.set(each.slot, each)
    try {
      await this.#events.assigned(owned)
    } catch (error) {
      for (const { slot } of owned) this.#owned.delete(slot)
      throw error
    }
  }

  #startRevoking(slots: readonly OwnedSlot[]): void {
    const fresh = slots.filter((owned) => !this.#revoking.has(owned))
    if (fresh.length === 0) return
    const revoked = this.#revoke(fresh).finally(() => {
      for (const owned of fresh) this.#revoking.delete(owned)
    })
    for (const owned of fresh) this.#revoking.set(owned, revoked)
  }

  async #revoke(slots: readonly OwnedSlot[]): Promise<void> {
    const numbers = slots.map(({ slot }) => slot)
    await this.#events.revoke(numbers, (early) =>
      this.#release(slots.filter(({ slot }) => early.includes(slot))),
    )
    await this.#release(slots)
  }

  async #release(slots: readonly OwnedSlot[]): Promise<void> {
    const deadline = new AbortController()
    const timer = this.#context.runtime.timer(RELEASE_TIMEOUT_MS, () => deadline.abort())
    const retry = <Result>(
      { lease }: OwnedSlot,
      operation: () => Promise<Result>,
    ): Promise<Result | undefined> =>
      this.#health.retryUntilStopped(
        'release a slot',
        AbortSignal.any([lease.signal, deadline.signal]),
        operation,
      )
    const held = slots.filter((owned) => this.#owned.get(owned.slot) === owned)
    // One commit releases all slots. It fails if any of them was lost, and they are then released one by one.
    const all =
      held.length > 1
        ? await retry(held[0]!, () => this.#deleteOwners(held.map(({ owner }) => owner)))
        : undefined
    for (const owned of held) {
      if (!all?.committed) await retry(owned, () => this.#deleteOwners([owned.owner]))
      owned.lost()
    }
    // Slots with slow handlers remain. Other members acquire the released slots only after this one has left the list.
    if (this.#closing.signal.aborted && this.#owned.size > 0 && held.length > 0)
      await retry(held[0]!, () => this.#context.store.delete(this.#rows.member(this.#id)))
    timer.cancel()
  }

  #deleteOwners(owners: readonly Comparison[]): Promise<CommitResult> {
    return this.#context.store.commit({
      comparisons: owners,
      operations: owners.map(({ key }) => ({ kind: 'delete', key })),
    })
  }
}
