/** A host of one's own for the consensus core: nodes in one process that agree on a list of words. */
import {
  type Effect,
  type Entry,
  type EntryKind,
  type FollowerProgress,
  type HardState,
  type LogIndex,
  logIndex,
  type Membership,
  type MembershipChange,
  type MembershipStep,
  type Message,
  type NodeId,
  nodeId,
  Raft,
  type RaftConfig,
  type RaftEvent,
  type RefusalReason,
  type RestoredState,
  type Role,
  raftDefaults,
  type SnapshotMeta,
  type Term,
  term,
} from 'dure/raft'

interface Snapshot {
  readonly meta: SnapshotMeta
  readonly chunks: readonly Uint8Array[]
}

type Answer =
  | { readonly type: 'proposed'; readonly index: LogIndex; readonly term: Term }
  | { readonly type: 'read'; readonly words: string }
  | { readonly type: 'refused'; readonly reason: RefusalReason }

const utf8 = (text: string): Uint8Array => new TextEncoder().encode(text)
const text = (bytes: Uint8Array): string => new TextDecoder().decode(bytes)

const nobody: Membership = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
}
const start = { index: logIndex(0), term: term(0) }

class Host {
  readonly id: NodeId
  readonly answers = new Map<number, Answer>()
  raft: Raft
  words: string[] = []
  deadlineMs = 0
  isUp = true
  readonly #cluster: Cluster
  readonly #reads: { readonly token: number; readonly index: LogIndex }[] = []
  readonly #snapshots = new Map<NodeId, Snapshot>()
  #incoming: Uint8Array[] = []
  // What is on the disk.
  #hardState: HardState = { term: term(0), vote: undefined, commitIndex: logIndex(0) }
  #log: RestoredState['log'] = { base: start, entries: [] }
  #applied: RestoredState['applied']

  constructor(cluster: Cluster, id: NodeId, membership: Membership) {
    this.#cluster = cluster
    this.id = id
    this.#applied = { ...start, membership }
    this.raft = this.#begin()
  }

  restart(): void {
    this.raft = this.#begin()
    this.isUp = true
    this.deadlineMs = 0
  }

  #begin(): Raft {
    const config: RaftConfig = { ...raftDefaults, id: this.id, random: Math.random, appendBytesMax: 64 }
    return new Raft(config, { hardState: this.#hardState, log: this.#log, applied: this.#applied })
  }

  carryOut(effect: Effect): void {
    const { nowMs } = this.#cluster
    switch (effect.type) {
      case 'send':
        this.#cluster.deliver(effect.message)
        break
      case 'persist': {
        const { hardState, entries, reset, sequence } = effect
        this.#hardState = hardState ?? this.#hardState
        if (reset !== undefined) this.#log = { base: reset, entries: [] }
        const [first] = entries
        const kept =
          first === undefined ? this.#log.entries : this.#log.entries.filter((e) => e.index < first.index)
        this.#log = { ...this.#log, entries: [...kept, ...entries] }
        this.#cluster.soon(this, { type: 'persisted', nowMs, sequence })
        break
      }
      case 'apply':
        for (const entry of effect.entries) this.#apply(entry)
        this.#answerReads()
        break
      case 'proposed':
        this.answers.set(effect.token, { type: 'proposed', index: effect.firstIndex, term: effect.term })
        break
      case 'refused':
        this.answers.set(effect.token, { type: 'refused', reason: effect.reason })
        break
      case 'read':
        this.#reads.push(effect)
        this.#answerReads()
        break
      case 'membership':
        this.#applied = { ...this.#applied, membership: effect.membership }
        break
      case 'deadline':
        this.deadlineMs = effect.atMs
        break
      case 'read-snapshot':
        this.#cluster.soon(this, this.#readSnapshot(effect.to, effect.chunk))
        break
      case 'snapshot-done':
        this.#snapshots.delete(effect.to)
        break
      case 'write-snapshot': {
        const { meta, chunk, bytes } = effect
        this.#incoming = [...this.#incoming.slice(0, chunk), bytes]
        this.#cluster.soon(this, { type: 'snapshot-written', nowMs, index: meta.index, chunk })
        break
      }
      case 'install-snapshot':
        this.words = this.#incoming.map(text).join('').split(' ')
        this.#applied = effect.meta
        this.#cluster.soon(this, { type: 'snapshot-installed', nowMs, index: effect.meta.index })
        break
      case 'compacted':
        this.#log = {
          base: { index: effect.index, term: effect.term },
          entries: this.#log.entries.filter(({ index }) => index > effect.index),
        }
        break
      default: // Nothing to do when a role changes.
    }
  }

  #apply({ index, term, kind, data }: Entry): void {
    const isCommand = (kind satisfies EntryKind) === 'command'
    if (isCommand) this.words.push(text(data))
    this.#applied = { ...this.#applied, index, term }
  }

  #answerReads(): void {
    while (this.#reads[0] !== undefined && this.#reads[0].index <= this.#applied.index)
      this.answers.set(this.#reads.shift()!.token, { type: 'read', words: this.words.join(' ') })
  }

  #readSnapshot(to: NodeId, chunk: number): RaftEvent {
    const { nowMs } = this.#cluster
    if (chunk === 0) {
      const words = utf8(this.words.join(' '))
      const middle = words.length >> 1
      this.#snapshots.set(to, {
        meta: this.#applied,
        chunks: [words.subarray(0, middle), words.subarray(middle)],
      })
    }
    const snapshot = this.#snapshots.get(to)
    const bytes = snapshot?.chunks[chunk]
    if (snapshot === undefined || bytes === undefined) return { type: 'snapshot-read-failed', nowMs, to }
    const last = chunk === snapshot.chunks.length - 1
    return { type: 'snapshot-read', nowMs, to, meta: snapshot.meta, chunk, last, bytes }
  }
}

class Cluster {
  readonly hosts = new Map<NodeId, Host>()
  readonly sent = new Set<Message['type']>()
  nowMs = 0
  #token = 0
  readonly #events: (() => void)[] = []

  constructor(ids: readonly NodeId[]) {
    for (const id of ids) this.add(id, { ...nobody, voters: ids })
  }

  add(id: NodeId, membership: Membership): Host {
    const host = new Host(this, id, membership)
    this.hosts.set(id, host)
    return host
  }

  deliver(message: Message): void {
    this.sent.add(message.type)
    const host = this.hosts.get(message.to)
    if (host !== undefined) this.soon(host, { type: 'message', nowMs: this.nowMs, message })
  }

  soon(host: Host, event: RaftEvent): void {
    this.#events.push(() => {
      if (host.isUp) for (const effect of host.raft.step(event)) host.carryOut(effect)
    })
  }

  /** Lets time pass until the condition holds. */
  until(what: string, condition: () => boolean): void {
    for (let steps = 0; !condition(); steps++) {
      if (steps > 100_000) throw new Error(`waited in vain for ${what}`)
      const event = this.#events.shift()
      if (event !== undefined) {
        event()
        continue
      }
      this.nowMs += 10
      for (const host of this.hosts.values())
        if (host.isUp && host.deadlineMs <= this.nowMs) this.soon(host, { type: 'tick', nowMs: this.nowMs })
    }
  }

  /** Asks a node and waits for its answer. */
  ask(host: Host, request: (token: number, nowMs: number) => RaftEvent): Answer {
    const token = ++this.#token
    this.soon(host, request(token, this.nowMs))
    this.until('an answer', () => host.answers.has(token))
    return host.answers.get(token)!
  }

  get leader(): Host {
    const leads = ({ isUp, raft }: Host): boolean => isUp && (raft.role satisfies Role) === 'leader'
    this.until('a leader', () => [...this.hosts.values()].some(leads))
    return [...this.hosts.values()].filter(leads).sort((a, b) => b.raft.term - a.raft.term)[0]!
  }
}

const [one, two, three, four] = [nodeId(1), nodeId(2), nodeId(3), nodeId(4)]
const cluster = new Cluster([one, two, three])
const first = cluster.hosts.get(one)!
cluster.soon(first, { type: 'tick', nowMs: 0 })
cluster.soon(first, { type: 'campaign', nowMs: 0 })
const { raft } = cluster.leader
console.log(`node ${raft.id} leads:`, raft.leader === one, raft.vote === one, raft.term >= 1)

const propose = (host: Host, ...words: string[]): Answer =>
  cluster.ask(host, (token, nowMs) => ({ type: 'propose', nowMs, token, commands: words.map(utf8) }))
const said = propose(first, 'many', 'hands')
if (said.type === 'proposed') {
  const { index } = said
  cluster.until('two words to be committed', () => raft.commitIndex > index && raft.appliedIndex > index)
  console.log('proposed at', index, raft.termAt(index) === said.term, raft.lastIndex >= raft.durableIndex)
}
const refused = propose(cluster.hosts.get(two)!, 'no')
switch (refused.type === 'refused' ? refused.reason : undefined) {
  case 'not-leader':
  case 'leader-changing':
    console.log('a follower refuses: ask the leader')
    break
  default:
    console.log('a follower said', refused)
}
const read = cluster.ask(first, (token, nowMs) => ({ type: 'read', nowMs, token }))
console.log('read:', read.type === 'read' && read.words)

// A new node needs a snapshot, because the log no longer begins at the beginning.
cluster.soon(first, { type: 'compact', nowMs: cluster.nowMs, index: raft.appliedIndex, keepBytes: 0 })
cluster.until('the log to be cut', () => raft.base.index > 0)
const learner = cluster.add(four, nobody)
const change = (steps: readonly MembershipStep[], transition: MembershipChange['transition']): string => {
  const { type } = cluster.ask(cluster.leader, (token, nowMs) => ({
    type: 'change-membership',
    nowMs,
    token,
    change: { transition, steps, context: utf8('a note') },
  }))
  cluster.until('the change to be over', () => !cluster.leader.raft.isChangingMembership)
  return type
}
console.log('a learner:', change([{ kind: 'add-learner', node: four }], 'auto'))
cluster.until('the learner to have all', () => learner.words.length === 2)
cluster.until('the leader to know', () => raft.matchIndex(four) >= raft.base.index)
const progress: FollowerProgress | undefined = raft.progress.find(({ id }) => id === four)
console.log('it has:', learner.words.join(' '), progress?.isLearner, progress?.state)

const replace: readonly MembershipStep[] = [
  { kind: 'add-voter', node: four },
  { kind: 'remove', node: three },
]
console.log('replaced:', change(replace, 'joint'), cluster.leader.raft.membership.voters.join())

// The leader hands over, then loses power.
cluster.soon(first, { type: 'transfer-leadership', nowMs: cluster.nowMs, to: two })
cluster.until('node 2 to lead', () => cluster.leader.id === two)
first.isUp = false
propose(cluster.leader, 'make', 'light', 'work')
first.restart()
cluster.until('all to agree', () => [one, two, four].every((id) => cluster.hosts.get(id)!.words.length === 5))
for (const id of [one, two, four]) console.log(`node ${id}:`, cluster.hosts.get(id)!.words.join(' '))
console.log('nothing waits:', cluster.leader.raft.uncommittedBytes, cluster.leader.raft.logBytes > 0)
console.log([...cluster.sent].sort().join(', '))
