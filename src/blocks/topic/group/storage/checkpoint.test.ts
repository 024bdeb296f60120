import { expect, test } from 'vitest'
import { text, utf8 } from '../../../../foundation/bytes.ts'
import { escapedHex } from '../../../../ports/event-log/escaped-bytes.ts'
import type { LogEvent } from '../../../../ports/event-log/event-log.ts'
import { type Checkpoint, decodeCheckpoint, encodeCheckpoint, isDoneAt } from './checkpoint.ts'

const eventOf = (binaryKey: string | undefined, offset: number) =>
  ({ key: binaryKey === undefined ? '\ufffd' : escapedHex(binaryKey), partition: 0, offset }) as LogEvent
const decode = (value: Uint8Array): Checkpoint => decodeCheckpoint({ key: utf8('row'), value })
const doneOf = (checkpoint: Checkpoint, offset: number): boolean[] =>
  ['80', '81', '82', undefined].map((key) => isDoneAt(checkpoint, eventOf(key, offset)))

const stored = encodeCheckpoint({
  next: [9],
  behind: new Map([
    [escapedHex('80'), [6]],
    [escapedHex('81'), [3]],
  ]),
})

test('binary keys with the same text keep their own positions', () => {
  expect(doneOf(decode(stored), 4)).toEqual([true, false, true, true])
  expect(doneOf(decode(stored), 6)).toEqual([false, false, true, true])
})

test('a stored text stands for all keys that have it, unless they are listed', () => {
  const { next, exact } = JSON.parse(text(stored))
  const behind = [['\ufffd', '3']]
  expect(decode(utf8(JSON.stringify({ next, behind, exact })))).toEqual(decode(stored))
  const rewritten = utf8(JSON.stringify({ next, behind }))
  expect(doneOf(decode(rewritten), 4)).toEqual([false, false, false, false])
  expect(encodeCheckpoint(decode(rewritten))).toEqual(rewritten)
})

test('the binary keys of a checkpoint of 0.8.0 keep their positions', () => {
  const exact = [
    ['\ufffd\udc0180', '6'],
    ['\ufffd\udc0181', '3'],
  ]
  expect(decode(utf8(JSON.stringify({ next: '9', behind: [['\ufffd', '3']], exact })))).toEqual(
    decode(stored),
  )
})

test('no unfinished event counts as done if the binary keys do not fit', () => {
  const events = Array.from({ length: 10_000 }, (_, i) => eventOf(`80${i.toString(16).padStart(4, '0')}`, i))
  const behind = new Map(events.map((event) => [event.key, [event.offset]]))
  const value = encodeCheckpoint({ next: [10_000], behind })
  expect(value.length).toBeLessThan(101 << 10)
  const checkpoint = decode(value)
  expect(events.filter((event) => isDoneAt(checkpoint, event))).toEqual([])
})
