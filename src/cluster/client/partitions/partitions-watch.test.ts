import { expect, test } from 'vitest'
import { utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import { groupId, logIndex, nodeId } from '../../../foundation/ids.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import type { Partition } from '../../../protocols/partitions/partition-map.ts'
import { ChangeBatch } from '../../wire/envelope/change-batch.ts'
import type { CursorPosition } from '../../wire/envelope/feed-position.ts'
import { ClientWatch } from '../watch/client-watch.ts'
import { readCursor } from '../watch/cursor-string.ts'
import type { WatchEvents } from '../watch/watch-stream.ts'
import { PartitionsWatch } from './partitions-watch.ts'

const HISTORY = 7
const positionAt = (index: number, ordinal = 0): CursorPosition => ({
  history: HISTORY,
  index: logIndex(index),
  ordinal,
})

/** The changes that a node sends for one partition. */
class Stream {
  readonly events: WatchEvents
  position = positionAt(10)
  readonly #received: ChangeBatch[] = []

  constructor(events: WatchEvents) {
    this.events = events
  }

  get isEmpty(): boolean {
    return this.#received.length === 0
  }

  take = (): ChangeBatch | undefined => this.#received.shift()
  start(): void {}
  close(): void {}

  /** Emits one put at each of the given log indexes. */
  put(...indexes: readonly number[]): void {
    const changes = indexes.map((index) => ({
      key: utf8(`k${index}`),
      value: utf8('1'),
      version: versionFromNumber(index),
      ordinal: 1,
    }))
    this.position = positionAt(indexes.at(-1)! + 1)
    this.#received.push(new ChangeBatch(changes, this.position))
    this.events.received()
  }
}

const partition = (id: number, from: string, parent?: number): Partition => ({
  id: groupId(id),
  from,
  founders: [nodeId(1)],
  members: [nodeId(1)],
  ...(parent !== undefined && { parents: [{ id: groupId(parent), founders: [nodeId(1)] }] }),
})

/** Watches two partitions. `learn` supplies the map after one of them is split. */
function watchTwo(learn?: () => readonly Partition[]) {
  let partitions: readonly Partition[] = [partition(1, ''), partition(2, 'm')]
  const streams: Stream[] = []
  const open = () =>
    new ClientWatch({
      open: (events) => {
        const stream = new Stream(events)
        streams.push(stream)
        return stream as never
      },
      signal: undefined,
      over: () => {},
    })
  const parts = { partitions: () => partitions, learn: async () => void (partitions = learn!()), open }
  const watch = new PartitionsWatch(parts, undefined)
  for (const { events } of streams) events.ready(positionAt(10))
  return { watch, streams, left: streams[0]!, right: streams[1]! }
}

/** Decodes a cursor into the log index that the watch has reached in each partition. */
const entriesIn = (cursor: Cursor | undefined): readonly number[] =>
  cursor!.split('.').map((part) => readCursor(part as Cursor).position.index)

test('the cursor of a watch never passes an undelivered change, even if several partitions change at once', async () => {
  const { watch, left, right } = watchTwo()
  await watch.ready
  const changes = watch[Symbol.asyncIterator]()
  const first = changes.next()
  left.put(20, 21)
  right.put(30)
  const missing = new Set([20, 21, 30])
  for (let next = first; missing.size > 0; next = changes.next()) {
    const { value } = await next
    missing.delete(Number(value!.version))
    for (const cursor of [value!.cursor, watch.cursor]) {
      const [inLeft, inRight] = entriesIn(cursor)
      const passed = [...missing].filter((entry) => entry < (entry < 30 ? inLeft! : inRight!))
      expect(passed).toEqual([])
    }
  }
})

test('a watch continues after a split even if no node can supply the partition map at first', async () => {
  const answers = [
    () => {
      throw new DureError('timeout', 'no leader', { retryable: true })
    },
    () => [partition(3, '', 1), partition(4, 'c', 1), partition(2, 'm')],
  ]
  const { watch, streams, left } = watchTwo(() => answers.shift()!())
  await watch.ready
  const next = watch[Symbol.asyncIterator]().next()
  left.events.ended(new DureError('unsupported', 'the partition was split'))
  await expect.poll(() => streams.length).toBe(4)
  for (const { events } of streams.slice(2)) events.ready(positionAt(10))
  streams[3]!.put(20)
  expect((await next).value?.version).toBe(20)
})
