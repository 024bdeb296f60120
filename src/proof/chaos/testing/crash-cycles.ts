import { claimDirectory } from '../../../cluster/storage/identity/claim-directory.ts'
import { markDivergedReplica } from '../../../cluster/storage/identity/diverged-replica.ts'
import type { Log, LogRecord, RecoveredGroup } from '../../../cluster/storage/log/log.ts'
import { openLog } from '../../../cluster/storage/log/open-log.ts'
import { groupId, logIndex, nodeId, term } from '../../../foundation/ids.ts'
import type { Disk } from '../../../runtime/disk.ts'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import { type Crash, CrashDisk } from './crash-disk.ts'

const GROUPS = 2
const LIVES = 5
const SEGMENT_BYTES = 8_192
const EARLY_STEPS = 12
/**
 * The probability that a run ends by writing the divergence marker. A node writes this file when its data differs from
 * that of the other members.
 */
const DIFFERENT_SHARE = 0.3
const owner = { clusterId: 'crash', nodeId: nodeId(1) }

/**
 * The observable state of the Raft logs, by group: the index after which each log starts (`base`), its last index, and
 * its term.
 */
type State = ReadonlyMap<number, { readonly base: number; readonly last: number; readonly text: string }>

interface Life {
  readonly steps: number
  readonly crash: Crash
}

export interface CrashCyclesReport {
  /** How often each place in the storage code requested a disk sync, by file and line. */
  readonly syncsSeen: ReadonlyMap<string, number>
  /** Describes the data that was lost, or why the node refused to start; undefined if neither happened. */
  readonly lost: string | undefined
  /**
   * Describes the first time that log records were synced to a file which still held older unsynced data; undefined if
   * that never happened. The test rejects this, because flushing the older data could delay the log write.
   */
  readonly carried: string | undefined
}

/**
 * Runs a node's storage through several crashes on one simulated disk. After each restart, the node takes ownership of
 * its data directory, recovers its log, reports what it found, appends for a while, and is killed or loses power at a
 * random step. Each restart must find every record that was acknowledged or recovered before, and the node must never
 * lose ownership of its directory.
 */
export async function runCrashCycles(seed: number, removedSync?: string): Promise<CrashCyclesReport> {
  const random = new SeededRandom(seed)
  const crashes = new CrashDisk(random.fork('disk'))
  crashes.removedSync = removedSync
  const node = new StoredNode(random)
  const early = seed % 2 === 0 ? [] : firstLives((seed - 1) / 2)
  let lost: string | undefined
  for (let life = 0; life < LIVES && lost === undefined; life++) {
    const { steps, crash } = early[life] ?? drawLife(random)
    const { disk, ended } = crashes.begin(steps)
    lost = await Promise.race([ended.then(() => undefined), node.live(disk)])
    crashes.crash(crash)
  }
  const { syncsSeen, carried } = crashes
  return {
    syncsSeen,
    lost,
    carried: carried && `a batch in ${carried} waited for the sync of bytes that were not its own`,
  }
}

/**
 * Plans the first two crashes: a kill and then a power loss, each within the first few disk operations. Successive
 * values of `pair` cover every combination of the two crash points. Random crashes would miss the creation of the data
 * directory, which takes only a few operations.
 */
const firstLives = (pair: number): readonly Life[] => [
  { steps: 1 + (pair % EARLY_STEPS), crash: 'kill' },
  { steps: 1 + (Math.floor(pair / EARLY_STEPS) % EARLY_STEPS), crash: 'power' },
]

/**
 * Chooses at random when and how the process crashes next. Early crashes interrupt recovery, and late crashes happen
 * after the log has started a new segment.
 */
const drawLife = (random: SeededRandom): Life => ({
  steps: random.next() < 0.5 ? random.integer(1, 60) : random.integer(60, 600),
  crash: random.next() < 0.4 ? 'kill' : 'power',
})

class StoredNode {
  readonly #random: SeededRandom
  /**
   * Whether the node has ever started successfully. If so, no later start may fail with `forgotten`, the error for a
   * node that has lost its data.
   */
  #hasStarted = false
  /** Whether the node was ever told that it owns the data directory. That ownership must survive every later crash. */
  #hasClaimed = false
  /**
   * Whether the marker file for diverged data has been written. It is `perhaps` while that write is in flight, when a
   * restart may or may not find the file.
   */
  #isDifferent: 'no' | 'perhaps' | 'yes' = 'no'
  /**
   * The log's expected state after each appended record. `#states[#sure]` is the latest state known to be durable, so
   * recovery must find that state or a later one.
   */
  #states: State[] = [new Map()]
  #sure = 0
  #salt = 0

  constructor(random: SeededRandom) {
    this.#random = random
  }

  /**
   * Runs the node once, from its start until it has done its appends. Resolves to a description of the problem found,
   * or to undefined if there is none. Never resolves if the simulated crash comes first.
   */
  async live(disk: Disk): Promise<string | undefined> {
    let failed: (problem: string) => void = () => {}
    const aborted = new Promise<string>((resolve) => (failed = resolve))
    if (this.#hasClaimed && !(await hasIdentity(disk))) return 'the directory that was its own is nobody’s'
    const opened = await new Promise<{ log: Log; groups: readonly RecoveredGroup[] } | Error>((resolve) => {
      claimDirectory({ disk, ...owner, initialize: !this.#hasStarted }, (refused) => {
        if (refused !== undefined) return resolve(refused)
        this.#hasClaimed = true
        openLog(
          {
            disk,
            clock: { monotonicMs: () => 0, wallMs: () => 0 },
            random: this.#random.fork(`log ${++this.#salt}`),
            abort: (reason) => failed(`the log stopped: ${reason.message}`),
            soon: queueMicrotask,
            directory: 'log',
            owner,
            segmentBytes: SEGMENT_BYTES,
          },
          (error, found) => resolve(found ?? error ?? new Error('neither a log nor an error')),
        )
      })
    })
    if (opened instanceof Error) {
      const isRight =
        this.#isDifferent !== 'no' && opened.message.includes('differ from those of most members')
      return isRight ? undefined : `refused to start: ${opened.message}`
    }
    if (this.#isDifferent === 'yes') return 'a node whose rows differ from other members’ started again'
    this.#isDifferent = 'no'
    const problem = this.#recovered(opened.groups)
    if (problem !== undefined) return problem
    this.#hasStarted = true
    return await Promise.race([aborted, this.#work(disk, opened.log)])
  }

  #recovered(groups: readonly RecoveredGroup[]): string | undefined {
    const found = new Map(groups.map((group) => [group.group as number, stateOf(group)]))
    const text = textOf(found)
    const at = this.#states.findLastIndex((state) => textOf(state) === text)
    if (at < this.#sure) {
      const expected = this.#states.slice(this.#sure).map(textOf)
      return `found the log at ${text}, expected ${expected[0]}${expected.length > 1 ? ` or later, up to ${expected.at(-1)}` : ''}`
    }
    this.#states = [this.#states[at]!]
    this.#sure = 0
    return undefined
  }

  async #work(disk: Disk, log: Log): Promise<string | undefined> {
    for (let i = 0; i < 40; i++) {
      const burst = Array.from({ length: this.#random.integer(1, 3) }, () => this.#append(log))
      await Promise.all(burst)
    }
    if (this.#random.next() >= DIFFERENT_SHARE) return undefined
    this.#isDifferent = 'perhaps'
    const error = await new Promise<Error | undefined>((resolve) => markDivergedReplica(disk, resolve))
    if (error === undefined) this.#isDifferent = 'yes'
    return error?.message
  }

  #append(log: Log): Promise<void> {
    const record = this.#draw()
    const place = this.#states.push(applied(this.#states.at(-1)!, record)) - 1
    return new Promise((resolve) =>
      log.append(record, () => {
        this.#sure = Math.max(this.#sure, place)
        resolve()
      }),
    )
  }

  #draw(): LogRecord {
    const group = this.#random.integer(1, GROUPS)
    const { base, last } = this.#states.at(-1)!.get(group) ?? { base: 0, last: 0 }
    const draw = this.#random.next()
    const inTerm = 1 + Math.floor(last / 20)
    if (draw < 0.2 && last > base) {
      const index = this.#random.integer(base + 1, last)
      return { group: groupId(group), compacted: { index: logIndex(index), term: term(1) } }
    }
    const first = draw < 0.3 && last > base ? this.#random.integer(base + 1, last) : last + 1
    const count = this.#random.integer(1, 3)
    return {
      group: groupId(group),
      hardState: { term: term(inTerm), vote: nodeId(1), commitIndex: logIndex(base) },
      entries: Array.from({ length: count }, (_, i) => ({
        index: logIndex(first + i),
        term: term(inTerm),
        kind: 'command',
        data: new Uint8Array(this.#random.integer(0, 1_200)).fill(first + i),
      })),
    }
  }
}

const hasIdentity = (disk: Disk): Promise<boolean> =>
  new Promise((resolve) => disk.open('identity', { create: false }, (error) => resolve(error === undefined)))

function applied(state: State, { group, compacted, entries }: LogRecord): State {
  const { base, last, text } = state.get(group) ?? { base: 0, last: 0, text: '' }
  const lengths = text === '' ? [] : text.split(',')
  const newBase = Math.max(base, compacted?.index ?? 0)
  const first = entries?.[0]?.index ?? last + 1
  const kept = lengths.slice(newBase - base, Math.max(0, first - 1 - base))
  const all = [...kept, ...(entries ?? []).map(({ data }) => String(data.length))]
  return new Map(state).set(group, { base: newBase, last: newBase + all.length, text: all.join(',') })
}

function stateOf({ base, entries }: RecoveredGroup): { base: number; last: number; text: string } {
  const last = entries.at(-1)?.index ?? base.index
  return { base: base.index, last, text: entries.map(({ data }) => data.length).join(',') }
}

const textOf = (state: State): string =>
  [...state]
    .sort(([a], [b]) => a - b)
    .map(([group, { base, last, text }]) => `group ${group}: ${base}…${last} (${text})`)
    .join('; ')
