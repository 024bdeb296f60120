import { enqueue } from '../../../../src/blocks/queue/job-moves.ts'
import {
  encodeJob,
  encodePosition,
  type JobContent,
  type Position,
  rowKey,
} from '../../../../src/blocks/queue/job-rows.ts'
import {
  groupKey,
  hashOf,
  putNotice,
  putTurn,
  Section,
  slotKey,
} from '../../../../src/blocks/queue/keys/group-rows.ts'
import { concatBytes, utf8 } from '../../../../src/foundation/bytes.ts'
import type { Operation } from '../../../../src/ports/key-value/key-value-store.ts'
import { SeededRandom } from '../../../../src/runtime/seeded-random.ts'

export const NOW_MS = 1_800_000_000_000
const COMMITS = 4

const put = (key: Uint8Array, value: Uint8Array | string): Operation => ({
  kind: 'put',
  key,
  value: typeof value === 'string' ? utf8(value) : value,
})

/**
 * Returns the commits that fill a queue with keys in random states, both usual and unusual. The last commit writes their
 * states, slots, turns and notices. `version` is at most that of the first commit.
 */
export function randomKeyRows(queue: string, seed: number, version: number): Operation[][] {
  const random = new SeededRandom(seed)
  const commits = Array.from({ length: COMMITS + 1 }, (): Operation[] => [])
  const last = commits.at(-1)!
  const pick = <Value>(...values: Value[]): Value => values[random.integer(0, values.length - 1)]!
  // One unusual key affects the others, so many queues have none.
  const oddity = pick(0, 0, 0.02, 0.1)
  const isOdd = (): boolean => random.chance(oddity)
  const priorities = pick([0], [0], [0, 0, 2, -9])
  let order = 0
  const positionOf = (
    id: string,
    priority: number,
    dueAt = NOW_MS - random.integer(1, 90_000),
  ): Position => ({
    id,
    priority,
    dueAt,
    order: ++order,
  })

  function addJobs(group: string, priority: number): void {
    const count = isOdd() ? 40 : pick(0, 1, 1, 2, 3, 5)
    const isInOrder = random.chance(0.85)
    for (let at = 0, dueAt = NOW_MS - random.integer(1_000, 90_000); at < count; at++, dueAt++) {
      const position = positionOf(
        `${group}.${at}é`,
        random.chance(0.9) ? priority : pick(...priorities),
        dueAt,
      )
      const usual = { ...position, group, addedAt: dueAt, begun: 0, data: utf8(`"}\n${at}"`) }
      const job: JobContent = { ...usual, ...(isOdd() ? oddFields(at) : usualFields()) }
      const [row] = enqueue(queue, job)
      const commit = commits[isInOrder ? Math.floor((at * COMMITS) / count) : random.integer(0, COMMITS - 1)]!
      if (job.slot !== undefined) commit.push(put(slotKey(queue, hashOf(group), job.slot), ''))
      commit.push(isOdd() ? foreignRow(hashOf(group), job, row!.key) : row!)
    }
  }

  const usualFields = (): Partial<JobContent> =>
    pick({}, {}, { addedAt: 5 }, { keepMs: 5, history: { count: 2 } }, { isOnce: true, name: '"slot":0}' })

  const oddFields = (at: number): Partial<JobContent> =>
    pick<Partial<JobContent>>(
      { dueAt: NOW_MS + 500 },
      { dueAt: NOW_MS + 500, addedAt: NOW_MS + 500 },
      { expiresAt: NOW_MS - 1 },
      { expiresAt: NOW_MS + 1 },
      { addedIn: 1 },
      { begun: 1, addedIn: 1 },
      { begun: 1, addedIn: 1, slot: at === 0 ? 0 : undefined },
      { data: new Uint8Array(20_000) },
    )

  const foreignRow = (hash: string, job: JobContent, key: Uint8Array): Operation =>
    pick(
      put(key, 'not a job'),
      put(key, '{"id":"cut short}\n'),
      put(key, Uint8Array.of(0xff, 0x7d, 0x0a)),
      put(groupKey(queue, hash, `e\0xx\0${'z'.repeat(16)}\0${job.id}`), encodeJob(job, job.data)),
      put(groupKey(queue, hash, `e\x0099${encodePosition(job).slice(2)}`), encodeJob(job, job.data)),
      put(groupKey(queue, hash, `${pick('0', 'f')}${job.id}`), '{}'),
    )

  function addKey(group: string): void {
    const hash = hashOf(group)
    const priority = pick(...priorities)
    addJobs(group, priority)
    const turn = random.chance(0.5) ? positionOf(hash, isOdd() ? 1 : priority) : undefined
    if (turn !== undefined) last.push(putTurn(queue, turn, false))
    if (turn === undefined || isOdd()) last.push(putNotice(queue, hash))
    if (isOdd()) last.push(putTurn(queue, positionOf(hash, priority, NOW_MS + pick(-5, 5)), false))
    if (random.chance(0.35)) return
    const isBusy = random.chance(0.3)
    if (isBusy) last.push(put(slotKey(queue, hash, isOdd() ? 1 : 0), ''))
    const state = {
      turn: isOdd() ? positionOf(hash, priority) : isBusy ? undefined : pick(turn, undefined),
      nextAt: isOdd() ? NOW_MS + 5 : undefined,
      priority: isOdd() ? pick(-1, undefined) : priority,
      // The highest of these versions is not below the state's own.
      sorted: random.chance(0.5)
        ? { priority: pick(...priorities), version: version + pick(0, 1, 3, 1e6) }
        : undefined,
      hasOneJob: isBusy && random.chance(0.5) ? true : undefined,
    }
    last.push(put(groupKey(queue, hash, Section.state), isOdd() ? pick('{', '7', '') : JSON.stringify(state)))
  }

  for (let key = random.integer(1, 7); key > 0; key--) addKey(`key${key}`)
  for (let count = pick(0, 0, 1, 3); count > 0; count--) {
    const position = positionOf(`plain${count}`, pick(...priorities))
    last.push(...enqueue(queue, { ...position, addedAt: position.dueAt, begun: 0, data: utf8('1') }))
  }
  if (isOdd())
    last.push(put(concatBytes([rowKey(queue, 'new'), pick(utf8('x'), new Uint8Array(12).fill(0x5c))]), ''))
  // A claim waits if it finds nothing.
  last.push(putNotice(queue, hashOf('absent')))
  return commits
}
