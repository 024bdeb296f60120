import { text, utf8 } from '../../../../foundation/bytes.ts'
import type { Cursor } from '../../../../ports/key-value/cursor.ts'
import type {
  CommitResult,
  Comparison,
  KeyRange,
  Operation,
  StoredRow,
  Transaction,
} from '../../../../ports/key-value/key-value-store.ts'
import type { Lease } from '../../../../ports/key-value/lease.ts'
import { absent } from '../../../../ports/key-value/version.ts'
import type { BlockContext } from '../../../core/block-context.ts'
import { BusyHolders } from '../../../core/claim/busy-holders.ts'
import type { ClaimSession, Session } from '../../../core/claim/claim-session.ts'
import { wasStarved } from '../../../core/claim/event-loop-watch.ts'
import { Hold } from '../../../core/claim/hold.ts'
import { errorText } from '../../../core/error-text.ts'
import { logOf } from '../../../core/monitor.ts'
import { waitForChange } from '../../../core/rows/wait-for-change.ts'
import type { WorkerSetup } from '../../../core/worker-setup.ts'
import { GroupHealth } from '../group-health.ts'
import type { KeptOutcomes } from '../kept-outcomes.ts'
import { type GroupRows, partsOf, SLOTS } from '../storage/group-rows.ts'
import { assignSlots } from './assign-slots.ts'
import { GroupSessions } from './group-sessions.ts'
import { readMembership } from './read-membership.ts'
import { POLLED_REPLAYS_MAX, ReplayFeed } from './replay-feed.ts'

/**
 * How often a member rereads the group's membership rows. Polling is the fallback for a watch that is slow, or that
 * ends without reporting a change.
 */
const POLL_MS = 5_000
/**
 * The polling interval is this value times the number of group members in this client, but at least `POLL_MS`. That
 * limits a client with many members to about 30 polls per second.
 */
const POLL_MS_PER_MEMBER = 30
/**
 * While a group is not rebalancing, its polling interval is this value times the number of group members in this
 * client. Such a group can poll rarely, because it needs to act only when the watch reports a change or the lease ends.
 */
const STABLE_POLL_MS_PER_MEMBER = 300
/** That interval is also at least this value times the group's size, so a large group polls no more than one of four. */
const STABLE_POLL_MS_PER_PEER = POLL_MS / 4
/** How often a member asks whether it must still wait for a previous owner that may be computing. */
const AWAITED_POLL_MS = 1_000
/**
 * How long a member retries releasing its slots (virtual partitions) while the store fails. Ownership rows that remain
 * are deleted later, or expire with the lease.
 */
const RELEASE_TIMEOUT_MS = 10_000

/**
 * A slot (virtual partition) that this member owns. Ownership lasts as long as the slot's owner row in the store has
 * the version in `owner`.
 */
export interface OwnedSlot {
  readonly slot: number
  /** Whether the previous owner ended without releasing the slot. */
  readonly isAfterCrash: boolean
  owner: Comparison
  /**
   * The write that gives the slot's owner row a new version. It fences off in-flight commits, which are conditional on
   * the previous version.
   */
  readonly renewal: Operation
  readonly lease: Lease
  /** The slot's `used` row, which outlives the lease until the next owner rewrites it. */
  readonly used: Comparison
  /** Keeps the claims of the slot's running handlers after a blocked event loop has ended the lease. */
  readonly hold: Hold
  /**
   * Call this when another member may have taken over the slot. This member then releases the slot, and acquires it
   * again if the group's assignment still gives it to this member.
   */
  readonly lost: () => void
}

export interface MembershipEvents {
  /** Called when this member has acquired slots (virtual partitions), so that it starts handling their events. */
  assigned(slots: readonly OwnedSlot[]): Promise<void>
  /**
   * Called when slots must move to other members. Resolves when their handlers have finished and no more will start.
   * Call `release` to release some of the slots earlier.
   */
  revoke(slots: readonly number[], release: (slots: readonly number[]) => Promise<void>): Promise<void>
  /** Called with the replayed dead letters of the slots that this member owns. */
  replay(rows: readonly StoredRow[]): void
  /** Called with the operators' requests about the failing events of all slots, if there are any. */
  requested?(rows: readonly StoredRow[]): Promise<void>
}

interface MembershipOptions {
  readonly health?: GroupHealth
  readonly sessions?: GroupSessions
  readonly kept?: KeptOutcomes
  readonly setup?: WorkerSetup
  /** Lists the slots in which handlers are running, including those that this member has lost. */
  readonly running?: () => readonly OwnedSlot[]
  /** An upper limit for the polling interval, which grows while the group is not rebalancing. */
  readonly stablePollMsMax?: number | undefined
}

/** The result of a membership poll in which this member had nothing to change. */
interface PollResult {
  /** The cursor from which to watch for changes. */
  readonly cursor: Cursor
  readonly lease: Lease
  /**
   * Whether rebalancing is complete: every slot is owned by its assigned member, and no replayed dead letter is
   * pending.
   */
  readonly isStable: boolean
  readonly groupSize: number
  /** How long this member still waits for the previous owners of free slots, or infinity. */
  readonly dueInMs: number
}

/**
 * Rebalances the slots (virtual partitions) of a consumer group without a coordinator. Each member reads the member
 * list, computes the assignment, acquires the slots assigned to it, and releases the others.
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
  readonly #kept: KeptOutcomes | undefined
  /** The holder of a slot is named by the version of its `used` row. */
  readonly #busy: BusyHolders
  readonly #unwatchBlocks: () => void
  readonly #running: () => readonly OwnedSlot[]
  /** Whether a blocked event loop has ended the lease under which this member last acquired slots. */
  #wasStarved = (): boolean => false
  readonly #replayFeed: ReplayFeed
  readonly #stablePollMsMax: number
  /** Abort this controller to start the next membership poll early. */
  #waking = new AbortController()
  /**
   * The latest session that has a commit with an unknown outcome, from joining the group or acquiring slots. When this
   * member leaves, it fences off that session, so that the commit cannot apply afterwards.
   */
  #sessionInDoubt: Session | undefined

  constructor(
    context: BlockContext,
    session: ClaimSession,
    rows: GroupRows,
    events: MembershipEvents,
    {
      health = new GroupHealth(context, rows),
      sessions = GroupSessions.of(context, session),
      kept,
      setup,
      running = () => [],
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
    this.#kept = kept
    this.#running = running
    this.#busy = new BusyHolders(context, { where: rows.where, key: (name) => rows.blocked(name) })
    this.#unwatchBlocks = this.#busy.watch(session, () => running().map(({ used }) => String(used.version)))
    this.#stablePollMsMax = stablePollMsMax
    this.#replayFeed = new ReplayFeed(context.store, rows, {
      added: (row) => events.replay([row]),
      ended: () => this.wake(),
    })
    const { signal } = this.#closing
    this.ended = health.membership.loop(signal, async () => {
      if (setup?.isComplete === false) await setup.complete()
      // Do not return after each poll, because `loop` would record that as a success in the member's health.
      // `#pollAndWait` records success itself, and only when a poll finds nothing left to change.
      while (!signal.aborted) await this.#pollAndWait()
    })
  }

  /** Starts the next poll now. */
  wake(): void {
    this.#waking.abort()
  }

  /**
   * Leaves the group. It first waits for the running handlers and releases all slots (virtual partitions), so that
   * other members can acquire them immediately.
   */
  async close(): Promise<void> {
    this.#closing.abort()
    this.#waking.abort()
    await this.ended
    this.#startRevoking([...this.#owned.values()])
    await Promise.all(this.#revoking.values())
    this.#unwatchBlocks()
    await this.#session.removeLeasedRows(() => this.#removeRows())
  }

  /**
   * Records, after `close`, what this member has finished under a lease that a blocked event loop has ended. After an outage it
   * does not try, because that would hold up the shutdown.
   */
  async storeKeptAfterBlock(): Promise<void> {
    if (!this.#wasStarved()) return
    const { store } = this.#context
    try {
      const { owners, inUse } = await readMembership(store, this.#polledRange)
      await this.#storeKept(owners, inUse)
    } catch (err) {
      const { where } = this.#rows
      const message = `${where}: cannot record the events that this member has finished, so they will be repeated: ${errorText(err)}`
      logOf(this.#context).warn({ event: 'hand-over-failed', where, err }, message)
    }
  }

  /**
   * Deletes this member's membership and ownership rows, so that the group need not wait for them to expire. They are
   * looked up in the store, because a commit with an unknown outcome may have written some.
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

  get #polledRange(): KeyRange {
    return this.#replayFeed.isFollowing ? this.#rows.membershipWithoutReplays : this.#rows.membership
  }

  /** Polls once, and resolves when the next poll is due. */
  async #pollAndWait(): Promise<void> {
    const waking = new AbortController()
    this.#waking = waking
    const polled = await this.#sessions.bookkeeping.run(() => this.#poll())
    if (polled === undefined) return
    this.#health.joined(polled.lease.signal)
    const { members } = this.#sessions
    const rareMs = Math.max(members * STABLE_POLL_MS_PER_MEMBER, polled.groupSize * STABLE_POLL_MS_PER_PEER)
    const stableMs = polled.isStable ? Math.min(rareMs, this.#stablePollMsMax) : 0
    const spreadMs = Math.max(members * POLL_MS_PER_MEMBER, stableMs)
    const waitMs = spreadMs > POLL_MS ? spreadMs * (0.5 + this.#context.runtime.random.next()) : POLL_MS
    await waitForChange(this.#context, this.#polledRange, {
      from: polled.cursor,
      waitMs: Math.min(waitMs, polled.dueInMs),
      dueInMs: polled.dueInMs,
      signal: waking.signal,
      // With a long polling interval, also wake when this member's lease is lost, as happens in a store outage. A
      // member that owns no slots makes no other requests, so it would not notice until its next poll.
      leaseSignal: spreadMs > POLL_MS ? polled.lease.signal : undefined,
    })
  }

  /**
   * Reads the group's membership, and takes one step toward this member's assignment, such as joining or acquiring
   * slots. Returns a result only if no step was needed; otherwise the caller polls again at once.
   */
  async #poll(): Promise<PollResult | undefined> {
    if (this.#closing.signal.aborted) return undefined
    const { store } = this.#context
    const session = await this.#session.open()
    for (const [slot, { lease }] of this.#owned) if (lease !== session.lease) this.#owned.delete(slot)
    const cursor = await store.cursor()
    const { members, owners, inUse, polledReplays, requests, ownerRows } = await readMembership(
      store,
      this.#polledRange,
    )
    this.#replayFeed.throwIfFailed()
    // The feed ends with the lease, because an outage may be a failover that has lost some of the rows.
    if (polledReplays.length > POLLED_REPLAYS_MAX)
      void this.#replayFeed.follow(
        polledReplays,
        cursor,
        AbortSignal.any([this.#closing.signal, session.lease.signal]),
      )
    const replays = (): readonly StoredRow[] => this.#replayFeed.rows ?? polledReplays
    if (await this.#storeKept(owners, inUse)) return undefined
    if (!members.includes(this.#id)) return void (await this.#join(session))
    // Delete ownership rows that name this member although it does not hold their slots. They remain from a commit that
    // acquired or released the slots, and whose response was lost.
    const orphaned = [...ownerRows].flatMap(([slot, row]) =>
      owners.get(slot) === this.#id && !this.#owned.has(slot) ? [row] : [],
    )
    if (orphaned.length > 0)
      return void (await Promise.all(orphaned.map((owner) => this.#deleteOwners([owner]))))
    const assignment = assignSlots(SLOTS, members, owners)
    const assignedSlots = [...assignment].filter(([, member]) => member === this.#id).map(([slot]) => slot)
    // Release the slots that are now assigned to other members. This is not awaited, so that a slow handler delays only
    // its own slot.
    this.#startRevoking([...this.#owned.values()].filter(({ slot }) => !assignedSlots.includes(slot)))
    const unowned = assignedSlots.filter((slot) => !owners.has(slot))
    // After an outage of the store, the previous owner is probably alive, and about to record what it has finished.
    const graceMs = Math.ceil(this.#session.outageGraceMs)
    const free = await this.#freeAmong(unowned, inUse, graceMs)
    if (free.length > 0) {
      await this.#acquire(free, inUse, session)
      // Queue the replays of the new slots before the reader delivers later events of their keys.
      const inherited = replays().filter(({ key }) => free.includes(Number(partsOf(key)[2])))
      if (inherited.length > 0) this.#events.replay(inherited)
      return undefined
    }
    this.#events.replay(replays().filter(({ key }) => this.#owned.has(Number(partsOf(key)[2]))))
    if (requests.length > 0) await this.#events.requested?.(requests)
    const isBalanced = [...assignment].every(([slot, member]) => owners.get(slot) === member)
    const dueInMs = unowned.length > 0 ? graceMs || AWAITED_POLL_MS : Number.POSITIVE_INFINITY
    const isStable = isBalanced && polledReplays.length === 0 && !this.#replayFeed.isFollowing
    return { cursor, lease: session.lease, isStable, groupSize: members.length, dueInMs }
  }

  /** Leaves out the slots whose previous owners may still record what they have finished. */
  async #freeAmong(
    unowned: readonly number[],
    inUse: ReadonlyMap<number, StoredRow>,
    graceMs: number,
  ): Promise<number[]> {
    const held = this.#running().filter(({ hold }) => hold.outlastsLease)
    const isAwaited = new Map<number, boolean>()
    for (const { value, version } of unowned.flatMap((slot) => inUse.get(slot) ?? [])) {
      if (value.length === 0 || isAwaited.has(version)) continue
      const isOwn = text(value) === this.#id
      isAwaited.set(
        version,
        graceMs > 0 ||
          (isOwn
            ? held.some(({ used }) => used.version === version)
            : await this.#busy.isAwaited(String(version))),
      )
    }
    return unowned.filter((slot) => !isAwaited.get(inUse.get(slot)?.version ?? absent))
  }

  /** Records what this member has finished in the slots that it has lost. Returns whether it attempted a write. */
  async #storeKept(
    owners: ReadonlyMap<number, string>,
    inUse: ReadonlyMap<number, StoredRow>,
  ): Promise<boolean> {
    this.#kept?.drop((slot) => (owners.get(slot) ?? this.#id) !== this.#id)
    const lost = [...inUse]
      .filter(([slot, { value }]) => text(value) === this.#id && !this.#owned.has(slot))
      .map(([slot, { key, version }]) => ({ slot, used: { key, version }, hasOwnerRow: owners.has(slot) }))
    return lost.length > 0 && (await this.#kept?.storeSome(lost, this.#wasStarved())) === true
  }

  async #join(session: Session): Promise<void> {
    const { lease, fencingRow } = session
    const key = this.#rows.member(this.#id)
    const value = utf8(this.#context.runtime.name ?? '')
    const result = await this.#claim(session, {
      comparisons: [fencingRow],
      operations: [{ kind: 'put', key, value, lease }],
    })
    // A failed join means that the session's fencing row, which the commit depends on, has changed. Do not simply
    // rewrite that row: members that share the session would keep failing each other's joins. `recoverFromMismatch`
    // rewrites it only if the session does not already know the version that was found.
    if (!result.committed) await this.#session.recoverFromMismatch(session, result.found[0])
  }

  async #acquire(
    slots: readonly number[],
    inUse: ReadonlyMap<number, StoredRow>,
    session: Session,
  ): Promise<void> {
    const { lease, fencingRow } = session
    const keys = slots.map((slot) => this.#rows.owner(slot))
    const value = utf8(this.#id)
    const renewals = keys.map((key) => ({ kind: 'put', key, value, lease }) as const)
    const result = await this.#claim(session, {
      comparisons: [fencingRow, ...keys.map((key) => ({ key, version: absent }))],
      operations: [
        ...renewals,
        ...slots.map((slot) => ({ kind: 'put', key: this.#rows.inUse(slot), value }) as const),
      ],
    })
    if (!result.committed) return this.#session.recoverFromMismatch(session, result.found[0])
    this.#wasStarved = () => wasStarved(lease.signal)
    const owned = slots.map((slot, i) => {
      const used = { key: this.#rows.inUse(slot), version: result.version }
      const renew = (): Promise<boolean> => this.#busy.renew(String(used.version), used)
      const each: OwnedSlot = {
        slot,
        isAfterCrash: inUse.has(slot),
        lease,
        used,
        hold: new Hold({ context: this.#context }, { lease, renew }),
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
    // Try to release all slots in one commit. It fails if this member has lost any of them, and they are then released
    // one by one.
    const all =
      held.length > 1
        ? await retry(held[0]!, () => this.#deleteOwners(held.map(({ owner }) => owner)))
        : undefined
    for (const owned of held) {
      if (!all?.committed) await retry(owned, () => this.#deleteOwners([owned.owner]))
      owned.lost()
    }
    // If this member is closing and still holds slots with slow handlers, remove it from the member list now. Otherwise
    // the slots that it has just released would stay assigned to it, and no other member would acquire them.
    if (this.#closing.signal.aborted && this.#owned.size > 0 && held.length > 0)
      await retry(held[0]!, () => this.#context.store.delete(this.#rows.member(this.#id)))
    timer.cancel()
  }

  #deleteOwners(owners: readonly Comparison[]): Promise<CommitResult> {
    return this.#context.store.commit({
      comparisons: owners,
      operations: owners.flatMap(({ key }): Operation[] => [
        { kind: 'delete', key },
        { kind: 'delete', key: this.#rows.inUse(Number(partsOf(key)[2])) },
      ]),
    })
  }
}
