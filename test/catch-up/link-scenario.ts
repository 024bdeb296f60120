import { getLink, putLink } from '../../src/blocks/link/admin.ts'
import { fencedPeer } from '../../src/blocks/link/fenced-peer.ts'
import type { LinkProgress } from '../../src/blocks/link/link-progress.ts'
import type { Link } from '../../src/blocks/link/link-rows.ts'
import { replicateChanges } from '../../src/blocks/link/replicate-changes.ts'
import type { SimulatedNodes } from '../../src/proof/operations/simulated-nodes.ts'
import { latestBytesOf } from './backlog.ts'
import { checkLag, checkSettles } from './report-oracle.ts'
import type { Application, Path, SlowWorld } from './slow-world.ts'
import { Writer } from './writer.ts'

/**
 * - `first sync`: the keys are older than the link.
 * - `bulk write`: all keys change at once.
 * - `outage`: some keys change while the other cluster is unreachable, and the feed moves on.
 * - `pause`: the same while the sender is stopped.
 * - `restart`: the sender restarts, after only other keyspaces have changed for a long time.
 */
export const LINK_EVENTS = ['first sync', 'bulk write', 'outage', 'pause', 'restart'] as const
export type LinkEvent = (typeof LINK_EVENTS)[number]

const KEYSPACE = 'catalogue'
const [NEAR, FAR] = [1, 2]
/** What it may cost to compare one key, or to copy it, apart from its value. */
const KEY_BYTES = 300
const IDLE_BYTES_PER_SECOND = 2_000
const NEW_WRITE_MS_MAX = 5_000
/** A write from before the sender has opened its watch is not new, but a part of the backlog. */
const SENDER_START_MS = 100

/** A link between two clusters catches up over a slow path, while its keyspace and another one are written. */
export class LinkScenario {
  readonly #world: SlowWorld
  readonly #event: LinkEvent
  readonly #path: Path
  readonly #clusters: readonly [SimulatedNodes, SimulatedNodes]
  /** The sender's clients of the two clusters. */
  readonly #near: Application
  readonly #far: Application
  readonly #catalogue: Writer
  /** Writes new keys of the linked keyspace during the catch-up. */
  readonly #news: Writer
  readonly #otherKeyspace: Writer
  #progress: LinkProgress | undefined
  readonly plan

  constructor(world: SlowWorld, event: LinkEvent) {
    this.#world = world
    this.#event = event
    this.#path = { bytesPerSecond: world.draw(200_000, 2_000_000), delayMs: world.draw(35, 150) }
    this.#clusters = [world.cluster([NEAR]), world.cluster([FAR])]
    this.#near = world.connect([NEAR])
    this.#far = world.connect([FAR], (process) => world.separate(process, world.machine(FAR), this.#path))
    world.limit(this.#far.process, world.machine(FAR), this.#path.bytesPerSecond)
    const feedBytes = world.limits.stateMachine.feed.bytesMax
    this.plan = {
      ...this.#path,
      keyCount: world.draw(feedBytes / 600, feedBytes / 300),
      valueBytes: world.draw(100, 2_000),
      changedShare: world.random.between(0.02, 0.5),
      /** How long the other keyspace takes to fill the feed. */
      feedMs: world.draw(4_000, 30_000),
    }
    const application = world.connect([NEAR])
    const { keyCount, valueBytes } = this.plan
    this.#catalogue = new Writer(world, application, { keyspace: KEYSPACE, keyCount, valueBytes })
    this.#news = new Writer(world, application, {
      keyspace: KEYSPACE,
      keyCount: 1_000_000,
      valueBytes,
      prefix: 'new-',
    })
    this.#otherKeyspace = new Writer(world, application, {
      keyspace: 'drafts',
      keyCount: 32,
      valueBytes: feedBytes / 32,
    })
  }

  async play(): Promise<void> {
    const world = this.#world
    const { findings } = world
    const { keyCount, valueBytes, feedMs, bytesPerSecond, delayMs } = this.plan
    await Promise.all(this.#clusters.map((cluster) => cluster.startAll('initialize')))
    const resume = await this.#fallBehind()

    const startMs = world.nowMs
    const transferredBytes = world.meter(this.#far.process, [world.machine(FAR)])
    const [old, news] = [this.#backlogOf(this.#catalogue), this.#backlogOf(this.#news)]
    const resuming = resume()
    const comparedBefore = this.#progress?.copied ?? 0
    let newWriteMs = 0
    // Rows from before the link have waited only since it was created.
    const linkedAtMs = this.#event === 'first sync' ? startMs : 0
    const wallOffsetMs = this.#near.runtime.clock.wallMs() - world.nowMs
    world.keepSampling(() => {
      newWriteMs = Math.max(newWriteMs, world.nowMs - news.sinceMs)
      // A sender that has just started has not reported yet.
      if (this.#progress === undefined && world.nowMs < startMs + 1_000) return
      const { waitingSinceMs } = this.#progress ?? {}
      const trueSinceMs = Math.max(linkedAtMs, Math.min(old.sinceMs, news.sinceMs))
      checkLag(
        world,
        "a link's lag covers every unsent write",
        waitingSinceMs && waitingSinceMs - wallOffsetMs,
        trueSinceMs,
      )
    })
    const missedBefore = old.missing
    const loadEnd = new AbortController()
    const load = Promise.all([
      world.sleep(SENDER_START_MS).then(() => this.#news.keepWriting(2 * valueBytes, loadEnd.signal)),
      this.#otherKeyspace.keepWriting(
        (1_000 * world.limits.stateMachine.feed.bytesMax) / feedMs,
        loadEnd.signal,
      ),
    ])
    await resuming
    const missed = this.#event === 'bulk write' ? this.#catalogue.writes.slice(-keyCount) : missedBefore
    // The slowest acceptable link copies 16 keys per round trip, at a quarter of the bandwidth.
    const catchUpMsMax =
      30_000 + keyCount * (delayMs / 8 + (4_000 * (valueBytes + KEY_BYTES)) / bytesPerSecond)
    const hasCaughtUp = await world.expectWithin(
      catchUpMsMax,
      'the link catches up',
      () => old.sinceMs > world.nowMs && this.#lagMs < 2_000,
    )
    if (hasCaughtUp)
      await checkSettles(world, 'a link that has caught up reports no long lag', () => this.#lagMs < 3_000)
    loadEnd.abort()
    await load

    // Once the feed has lost changes of the linked keyspace, only a comparison of all keys finds them.
    const comparedKeys = this.#event === 'restart' ? 0 : keyCount
    const copied = [...missed, ...this.#news.writes]
    const neededBytes = latestBytesOf(copied) + KEY_BYTES * (copied.length + comparedKeys)
    const idleBytes = (IDLE_BYTES_PER_SECOND * (world.nowMs - startMs)) / 1_000
    findings.atMost(
      'bill',
      'a link transfers what was missed',
      transferredBytes(),
      3 * neededBytes + idleBytes,
    )
    const compared = (this.#progress?.copied ?? 0) - comparedBefore
    findings.atMost(
      'bill',
      'a link compares each key about once',
      compared,
      1.25 * (copied.length + comparedKeys),
    )
    // The changes of a bulk write are in the feed, and are sent in its order.
    if (this.#event !== 'bulk write')
      findings.atMost('bill', 'new writes do not wait for a scan', newWriteMs, NEW_WRITE_MS_MAX)
  }

  /** Creates the backlog. Returns the function that begins the catch-up. */
  async #fallBehind(): Promise<() => unknown> {
    const world = this.#world
    const { network } = world.simulation
    await this.#catalogue.fill()
    const link = await this.#createLink()
    if (this.#event === 'first sync') return () => this.#startSender(link)
    const stop = this.#startSender(link)
    const backlog = this.#backlogOf(this.#catalogue)
    await world.expectWithin(
      600_000,
      'the link starts',
      () => backlog.sinceMs > world.nowMs && this.#lagMs === 0,
    )
    await world.sleep(5_000)
    if (this.#event === 'bulk write') return () => this.#catalogue.fill()

    if (this.#event === 'outage') network.cut(this.#far.process, world.machine(FAR))
    if (this.#event === 'pause') await stop()
    const { keyCount, valueBytes, changedShare } = this.plan
    if (this.#event !== 'restart') await this.#catalogue.burst(changedShare * keyCount * valueBytes)
    for (let i = 0; i < 12; i++) {
      await this.#otherKeyspace.burst(world.limits.stateMachine.feed.bytesMax / 8)
      await world.sleep(1_000)
    }
    if (this.#event === 'outage') return () => network.heal()
    await world.sleep(15_000)
    await stop()
    return () => this.#startSender(link)
  }

  /** Stores the link in both clusters, as `dure link create` does. Returns the near cluster's record. */
  async #createLink(): Promise<Link> {
    const common = {
      keyspace: KEYSPACE,
      addresses: [],
      conflicts: 'newest',
      isStampedFromStart: true,
    } as const
    const near: Link = { ...common, own: 'eu', other: 'us' }
    const far: Link = { ...common, own: 'us', other: 'eu' }
    for (const [{ store }, link] of [
      [this.#near, near],
      [this.#far, far],
    ] as const) {
      await putLink(store, await getLink(store, link, {}), link, {})
    }
    return near
  }

  /** Starts what the near cluster's leader runs for a link. Returns the function that stops it. */
  #startSender(link: Link): () => Promise<void> {
    const end = new AbortController()
    const side = { keyspace: KEYSPACE, isPreferred: false, isStampedFromStart: true }
    const { runtime, store } = this.#near
    this.#progress = undefined
    const running = replicateChanges({
      runtime,
      from: { ...side, name: link.own, store },
      to: { ...side, name: link.other, store: fencedPeer(this.#far.store, link, store) },
      signal: end.signal,
      onProgress: (progress) => {
        this.#progress = progress
      },
    })
    return () => {
      end.abort()
      return running
    }
  }

  #backlogOf(writer: Writer) {
    return writer.backlogOf(this.#clusters[1], FAR)
  }

  /** The lag that `dure link list` and the metrics show. */
  get #lagMs(): number {
    const nowMs = this.#near.runtime.clock.wallMs()
    return nowMs - (this.#progress?.waitingSinceMs ?? nowMs)
  }
}
