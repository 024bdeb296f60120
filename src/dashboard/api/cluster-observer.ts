import { setTimeout as delay } from 'node:timers/promises'
import type { NodeStatus } from '../../cluster/node/host/status.ts'
import { withResolvers } from '../../foundation/with-resolvers.ts'
import type { TlsSource } from '../../runtime/node/tls.ts'
import type { ServedNode } from '../../server/http/environment.ts'
import { type NodeResponse, requestNode, Stalled } from '../../server/http/node-request.ts'
import { ResponseCache } from '../../server/http/response-cache.ts'
import { ListHistory } from '../../server/timeline/list-history.ts'
import { RingBuffer } from '../../server/timeline/ring-buffer.ts'
import type {
  BlockStatistics,
  KeptKind,
  PastList,
  SecondStatistics,
  StateChange,
  TimelineJson,
} from '../../server/timeline/timeline-json.ts'
import type {
  DashboardState,
  KeyReplica,
  NodeUpdate,
  ProcessState,
  ProcessStateChange,
} from './dashboard-state.ts'
import { type FeedResponse, TimelineFeed, UNWATCHED_MS } from './timeline-feed.ts'

export interface ObservedNode {
  readonly node: number
  /** `host:port` */
  readonly http: string
  /** What its supervisor says, where there is one. */
  readonly process?: { readonly life: ProcessState; readonly ending: string | undefined } | undefined
  /** What another member hears of it: its HTTP may be for its own machine alone. */
  readonly heard?: Pick<StateChange, 'state' | 'term' | 'leader_id'> | undefined
  /** The node of this process, which is asked without HTTP. */
  readonly self?: Pick<ServedNode, 'status' | 'timeline'> | undefined
}

export interface ObserverOptions {
  /** Members, as they are now. */
  readonly nodes: () => readonly ObservedNode[]
  readonly commands: DashboardState['commands']
  readonly tls?: TlsSource | undefined
  /** The shortest time between two rounds. */
  readonly roundMs?: number
}

/** While somebody looks. */
const ROUND_MS_MIN = 500
const RESPONSE_TIMEOUT_MS = 1_000
/** A node that answers later is told of next time: the others are not held back. */
const PATIENCE_MS = 250
const SHARED_MS = 2_000
/** A node that is busy for a moment is not silent yet. */
const SILENT_AFTER_MS = 1_500
/** So much of a difference may be the way of the answer. */
const CLOCKS_AGREE_MS = 100
const KEPT = { seconds: 15 * 60, blocks: 180, states: 1_000, lives: 1_000 } as const

/** With the round in which it was learned. */
interface Learned<Fact> {
  readonly round: number
  readonly fact: Fact
}

interface Memory {
  readonly http: string
  readonly lives: RingBuffer<Learned<ProcessStateChange>>
  readonly states: RingBuffer<Learned<StateChange>>
  readonly seconds: RingBuffer<Learned<SecondStatistics>>
  readonly blocks: RingBuffer<Learned<BlockStatistics>>
  readonly lists: ListHistory
  status: NodeStatus | undefined
  /** By the node's own clock: the next question is for what came later. */
  askedToMs: number
  answeredAtMs: number
  feed: TimelineFeed | undefined
}

/**
 * Gathers the timelines of all nodes. What it has learned of a node stays when the node dies. It asks only when it is asked itself.
 * While pages are open, however many, each node sends its news in one stream; a node whose stream has ended or is silent is asked.
 */
export class ClusterObserver {
  readonly #options: ObserverOptions
  readonly #nodes = new Map<number, Memory>()
  readonly #beganMs = nowMs()
  readonly #cache = new ResponseCache(SHARED_MS)
  /** Counts the answers of nodes. Pages that know the same have the same round, and so they can share what comes next. */
  #round = 0
  #polledAtMs = Number.NEGATIVE_INFINITY
  /** Nodes that have not answered yet. */
  readonly #inFlight = new Map<number, Promise<void>>()

  constructor(options: ObserverOptions) {
    this.#options = options
  }

  /** What was learned after a round; everything after round 0. */
  async readState(after: number): Promise<DashboardState> {
    await this.observe()
    const statuses = [...this.#nodes.values()].flatMap(({ status }) => status ?? [])
    const newest = statuses.toSorted((a, b) => b.applied_index - a.applied_index)[0]
    return {
      now_ms: nowMs(),
      began_ms: this.#beganMs,
      round: this.#round,
      cluster_id: newest?.cluster_id ?? '',
      voters: newest?.members.filter(({ role }) => role === 'voter').map(({ node_id }) => node_id) ?? [],
      commands: this.#options.commands,
      nodes: [...this.#nodes].map(([node, memory]) => nodeUpdate(node, memory, after)),
    }
  }

  /** The news of each round, for as long as the caller takes them. All callers see the same rounds. */
  async *streamStates(after: number): AsyncGenerator<DashboardState> {
    while (true) {
      const update = await this.readState(after)
      after = update.round
      const askedAtMs = this.#polledAtMs
      yield update
      // A timer may fire a little early.
      while (askedAtMs === this.#polledAtMs && this.#pauseMs() > 0)
        await delay(Math.ceil(this.#pauseMs()), undefined, { ref: false })
    }
  }

  /** Until the next round may begin. */
  #pauseMs(): number {
    return this.#polledAtMs + (this.#options.roundMs ?? ROUND_MS_MIN) - performance.now()
  }

  /** A round that nobody waits for. It is left out while pages cause rounds, so that it does not keep the nodes' streams open after them. */
  async observeUnwatched(): Promise<void> {
    if (!this.#isWatched()) await this.observe()
  }

  #isWatched(): boolean {
    return performance.now() - this.#polledAtMs < UNWATCHED_MS
  }

  /** A list of blocks as it was last read before a moment, by the node that led then. */
  async listAt(kind: KeptKind, atMs = nowMs(), name?: string): Promise<PastList<KeptKind> | undefined> {
    await this.observe()
    const readAtMs = ({ lists }: Memory): number => lists.readAtMs(atMs) ?? 0
    const [leader] = [...this.#nodes.values()].toSorted((a, b) => readAtMs(b) - readAtMs(a))
    return leader?.lists.at(kind, atMs, name)
  }

  /** Asks all nodes, unless that was done a moment ago. Waits for those that are slow only while nothing is known of them. */
  async observe(): Promise<void> {
    if (this.#pauseMs() <= 0) this.#poll()
    if (this.#inFlight.size === 0) return
    const all = [...this.#inFlight]
    const unknown = all.filter(([node]) => this.#nodes.get(node)?.lives.last === undefined)
    const responses = (asked: typeof all): Promise<unknown> => Promise.all(asked.map(([, answer]) => answer))
    const { promise: isLate, resolve } = withResolvers<void>()
    const patience = setTimeout(resolve, PATIENCE_MS).unref()
    // A timer that is left running would wake an idle node once more in each round.
    await Promise.race([responses(all), isLate]).finally(() => clearTimeout(patience))
    await responses(unknown)
  }

  /**
   * What the nodes that run answer to a question; nothing of those that do not answer, or answer that they have nothing. Pages that ask the
   * same within two seconds share an answer.
   */
  requestAll<Result>(path: string): Promise<readonly Result[]> {
    return this.#cache.get(path, () => this.#requestRunning(path) as Promise<readonly Result[]>)
  }

  async #requestRunning(path: string): Promise<readonly unknown[]> {
    const running = this.#reachable()
    const responses = await Promise.all(running.map((node) => this.#get(node, path).catch(() => undefined)))
    return responses.filter((response) => response !== undefined)
  }

  /** Which version of a key each node has itself; null where there is none, and no entry of a node that does not answer. */
  async copies(keyspace: string, key: string): Promise<readonly KeyReplica[]> {
    const query = new URLSearchParams({ keyspace, consistency: 'eventual' })
    const path = `/v1/keys/${encodeURIComponent(key)}?${query}`
    const found = await Promise.all(
      this.#reachable().map(async ({ node, http }) => {
        const response = await this.#request({ node, http }, 'HEAD', path).catch(() => undefined)
        if (response?.status !== 200 && response?.status !== 404) return []
        return [
          { node, version: response.status === 200 ? Number(response.headers.etag?.slice(1, -1)) : null },
        ]
      }),
    )
    return found.flat()
  }

  /** The nodes that run. Where members have the same address on loopback, it leads to the node of this process alone. */
  #reachable(): ObservedNode[] {
    const nodes = this.#options.nodes()
    const own = nodes.find(({ self }) => self !== undefined)
    return nodes.filter(
      (node) => (node.process?.life ?? 'running') === 'running' && (node === own || node.http !== own?.http),
    )
  }

  #poll(): void {
    const isWatched = this.#isWatched()
    this.#polledAtMs = performance.now()
    const nodes = this.#options.nodes()
    for (const known of this.#nodes.keys()) {
      if (!nodes.some(({ node }) => node === known)) this.#nodes.delete(known)
    }
    for (const node of nodes) {
      if (this.#inFlight.has(node.node)) continue
      const response = this.#pollNode(node, isWatched).finally(() => this.#inFlight.delete(node.node))
      this.#inFlight.set(node.node, response)
    }
  }

  async #pollNode(node: ObservedNode, isWatched: boolean): Promise<void> {
    let memory = this.#nodes.get(node.node)
    if (memory === undefined) this.#nodes.set(node.node, (memory = emptyMemory(node.http)))
    const { process } = node
    const mayAnswer = process === undefined || process.life === 'running'
    const fed = memory.feed?.take() ?? []
    // Also what a node said just before it died.
    for (const response of fed) learn(memory, response, ++this.#round)
    const isFed = memory.feed?.state === 'open' && nowMs() - memory.answeredAtMs <= SILENT_AFTER_MS
    if (mayAnswer && isFed && isWatched) return
    memory.feed?.close()
    const read = mayAnswer ? await this.#read(node, memory.askedToMs) : undefined
    const response = read === 'stalled' ? undefined : read
    const round = ++this.#round
    if (response !== undefined) learn(memory, response, round)
    // A node that was away may be back with a newer version.
    if (response?.timeline === undefined || memory.feed?.state !== 'refused') memory.feed = undefined
    if (isWatched && response?.timeline !== undefined && node.self === undefined)
      memory.feed ??= new TimelineFeed({ ...node, tls: this.#options.tls }, memory.askedToMs, nowMs)
    // A paused node keeps its connections, so what others hear of it means nothing.
    const byOthers = read === 'stalled' ? undefined : node.heard
    // A node of an older version has no timeline.
    const heard =
      response === undefined ? byOthers : response.timeline === undefined ? response.status : undefined
    if (heard !== undefined) hear(memory, heard, round)
    const isHeard = response !== undefined || heard !== undefined
    const isSilent = !isHeard && nowMs() - memory.answeredAtMs > SILENT_AFTER_MS
    const life = mayAnswer ? (isSilent ? 'silent' : 'running') : process.life
    const last = memory.lives.last?.fact
    if (life === last?.life || (life === 'running' && !isHeard)) return
    // What a node remembers of itself is from when it ran.
    const begun = life === 'running' && last === undefined ? memory.states.first?.fact.at_ms : undefined
    const at_ms = (life === 'silent' ? this.#silentSinceMs(node.node, memory) : begun) ?? nowMs()
    const { ending } = process ?? {}
    memory.lives.push({
      round,
      fact: { at_ms, life, ...(life === 'dead' && ending !== undefined && { ending }) },
    })
  }

  /** Perhaps nobody has looked for hours. The node of this process remembers when it lost the connection. */
  #silentSinceMs(node: number, { answeredAtMs, lives }: Memory): number | undefined {
    const own = this.#options.nodes().find(({ self }) => self !== undefined)
    const states = own && this.#nodes.get(own.node)?.states
    const [lost] = states?.newest(({ fact }) => fact.unreachable.includes(node)) ?? []
    const sinceMs = Math.max(answeredAtMs, lost?.fact.at_ms ?? 0)
    return sinceMs === 0 ? undefined : Math.max(sinceMs, lives.last?.fact.at_ms ?? 0)
  }

  async #read(node: ObservedNode, fromMs: number): Promise<FeedResponse | 'stalled' | undefined> {
    const { self } = node
    if (self !== undefined)
      return { status: self.status(), timeline: self.timeline({ fromMs }), atMs: nowMs() }
    try {
      const timeline = await this.#get<TimelineJson & { readonly status?: NodeStatus }>(
        node,
        `/v1/timeline?from=${fromMs}`,
      )
      const atMs = nowMs()
      // A node of an older version needs a second request.
      const status = timeline?.status ?? (await this.#get<NodeStatus>(node, '/status'))
      // An address on loopback is another node on each machine.
      if (status?.node_id !== node.node) return undefined
      const isOurs = [timeline?.states, timeline?.seconds, timeline?.blocks].every(Array.isArray)
      return { status, timeline: isOurs ? timeline : undefined, atMs }
    } catch (error) {
      return error instanceof Stalled ? 'stalled' : undefined
    }
  }

  async #get<Body>(node: ObservedNode, path: string): Promise<Body | undefined> {
    const { status, body } = await this.#request(node, 'GET', path)
    return status === 200 ? JSON.parse(body) : undefined
  }

  #request({ node, http }: ObservedNode, method: 'GET' | 'HEAD', path: string): Promise<NodeResponse> {
    return requestNode({ node, http, method, path, timeoutMs: RESPONSE_TIMEOUT_MS, tls: this.#options.tls })
  }
}

const emptyMemory = (http: string): Memory => ({
  http,
  lives: new RingBuffer(KEPT.lives),
  states: new RingBuffer(KEPT.states),
  seconds: new RingBuffer(KEPT.seconds),
  blocks: new RingBuffer(KEPT.blocks),
  lists: new ListHistory(),
  status: undefined,
  askedToMs: 0,
  answeredAtMs: 0,
  feed: undefined,
})

function learn(memory: Memory, { status, timeline, atMs }: FeedResponse, round: number): void {
  memory.answeredAtMs = atMs
  memory.status = status
  if (timeline === undefined) return
  // The clocks of two machines differ, and what is compared on one axis has to be by one of them.
  const difference = timeline.now_ms - atMs
  const ahead = Math.abs(difference) < CLOCKS_AGREE_MS ? 0 : difference
  const byOurClock = <Fact extends { readonly at_ms: number }>(fact: Fact): Learned<Fact> => ({
    round,
    fact: { ...fact, at_ms: Math.round(fact.at_ms - ahead) },
  })
  const isNew = ({ at_ms }: { readonly at_ms: number }): boolean => at_ms > memory.askedToMs
  for (const state of timeline.states) if (isNew(state)) memory.states.push(byOurClock(state))
  for (const second of timeline.seconds) if (isNew(second)) memory.seconds.push(byOurClock(second))
  for (const statistics of timeline.blocks) if (isNew(statistics)) memory.blocks.push(byOurClock(statistics))
  for (const reading of timeline.lists ?? []) if (isNew(reading)) memory.lists.add(byOurClock(reading).fact)
  memory.askedToMs = timeline.now_ms
}

function hear(
  memory: Memory,
  { state, term, leader_id }: NonNullable<ObservedNode['heard']>,
  round: number,
): void {
  const last = memory.states.last?.fact
  if (last?.state === state && last.term === term && last.leader_id === leader_id) return
  const fact = { at_ms: nowMs(), state, term, leader_id, voted_for: null, unreachable: [] }
  memory.states.push({ round, fact })
}

function nodeUpdate(
  node: number,
  { http, lives, states, seconds, blocks, status }: Memory,
  after: number,
): NodeUpdate {
  const since = <Fact>(ring: RingBuffer<Learned<Fact>>): Fact[] =>
    ring.newest(({ round }) => round > after).map(({ fact }) => fact)
  return {
    node,
    http,
    lives: since(lives),
    states: since(states),
    seconds: since(seconds),
    blocks: since(blocks),
    status: status === undefined ? null : shown(status),
  }
}

const shown = ({ log_bytes, version, last_index, partitions }: NodeStatus) => ({
  ...{ log_bytes, version, last_index },
  ...(partitions && { partitions }),
})

const nowMs = (): number => Math.round(performance.timeOrigin + performance.now())
