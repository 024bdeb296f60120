import { text, utf8 } from '../../../foundation/bytes.ts'
import { expectEqual, expectError } from '../../key-value/conformance/conformance-case.ts'
import type { EventLog, LogEvent, LogPosition, NewEvent } from '../event-log.ts'
import { positionToText } from '../position.ts'

/** A conformance test for `EventLog`. `run` throws if the log violates a guarantee. */
export interface LogCase {
  /** A sentence that describes the expected behaviour. */
  readonly name: string
  /** Runs the test against `log`. `topic` must be new and empty. */
  run(log: EventLog, topic: string): Promise<void>
}

const event = (key: string, data: string): NewEvent => ({
  id: `${key}-${data}`,
  key,
  timeMs: 1_800_000_000_000,
  data: utf8(data),
})

const show = ({ key, data }: LogEvent): string => `${key}:${text(data)}`

/** Reads the next `count` events, starting at `from`. */
async function take(log: EventLog, topic: string, from: LogPosition, count: number): Promise<LogEvent[]> {
  const found: LogEvent[] = []
  for await (const events of log.read(topic, { from })) {
    found.push(...events)
    if (found.length >= count) break
  }
  return found.slice(0, count)
}

const sum = (position: LogPosition): number => position.reduce((left, right) => left + right)

export const logCases: readonly LogCase[] = [
  {
    name: 'events are read as they were appended, those of a key in order',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      await log.append(topic, [event('a', '1'), event('b', '1'), event('a', '2')])
      await log.append(topic, [event('a', '3')])
      const found = await take(log, topic, start, 4)
      const ofA = found.map(show).filter((each) => each.startsWith('a'))
      expectEqual(ofA, ['a:1', 'a:2', 'a:3'], 'the events of a key')
      const { id, timeMs } = found.find(({ key }) => key === 'b')!
      expectEqual({ id, timeMs }, { id: 'b-1', timeMs: 1_800_000_000_000 }, 'the ID and time of an event')
    },
  },
  {
    name: 'offsets have no gaps, and locate their events',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      const appends = Array.from({ length: 20 }, (_, i) =>
        log.append(topic, [event('a', `${i}`), event('a', `${i}'`)]),
      )
      const places = (await Promise.all(appends)).flat()
      const { partition } = places[0]!
      const first = start[partition]!
      const offsets = places.map(({ offset }) => offset).sort((left, right) => left - right)
      const expected = Array.from({ length: 40 }, (_, i) => first + i)
      expectEqual(offsets, expected, 'the offsets')
      const { offset } = places[7]!
      const [found] = await take(log, topic, start.with(partition, offset), 1)
      expectEqual(show(found!), "a:3'", 'the event at the returned offset')
      expectEqual((await log.extent(topic)).end[partition], first + 40, 'where the log ends')
    },
  },
  {
    name: 'a reader waits for new events, and stops when its signal aborts',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      const { signal, abort } = abortable()
      const found: string[] = []
      const reading = async (): Promise<void> => {
        for await (const events of log.read(topic, { from: start, signal })) {
          found.push(...events.map(show))
          if (found.length === 3) abort()
        }
      }
      const ended = reading().catch(() => undefined)
      for (const data of ['1', '2', '3']) await log.append(topic, [event('a', data)])
      await ended
      expectEqual(found, ['a:1', 'a:2', 'a:3'], 'what was read')
    },
  },
  {
    name: 'a reader with an end position does not wait',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      await log.append(topic, [event('a', '1'), event('a', '2'), event('a', '3')])
      const [second] = await log.append(topic, [event('a', '4'), event('a', '5')])
      const { partition, offset } = second!
      const to = (count: number): LogPosition => start.map((_, i) => (i === partition ? offset + count : 0))
      const read = async (from: LogPosition, until: LogPosition): Promise<readonly string[]> => {
        const found: string[] = []
        for await (const events of log.read(topic, { from, to: until })) found.push(...events.map(show))
        return found
      }
      expectEqual(await read(start, to(1)), ['a:1', 'a:2', 'a:3', 'a:4'], 'up to the middle of an append')
      expectEqual(await read(to(1), to(9)), ['a:5'], 'up to where the log ends')
      expectEqual(await read(to(1), to(1)), [], 'up to where it begins')
    },
  },
  {
    name: 'a reader that is slower than the writers misses nothing',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      const append = (from: number): Promise<unknown> =>
        Promise.all(Array.from({ length: 30 }, (_, i) => log.append(topic, [event('a', `${from + i}`)])))
      await append(0)
      const found: string[] = []
      let written = 30
      for await (const events of log.read(topic, { from: start })) {
        found.push(...events.map(show))
        if (found.length === 600) break
        if (written < 600) await append(written)
        written += 30
      }
      expectEqual(new Set(found).size, 600, 'the events that were read')
    },
  },
  {
    name: 'reading trimmed events throws compacted with the earliest retained position',
    async run(log, topic) {
      const { start } = await log.extent(topic)
      for (let i = 0; i < 10; i++) await log.append(topic, [event('a', `${i}`)])
      const { partition, offset } = (await take(log, topic, start, 4))[3]!
      const left = start.with(partition, offset)
      await log.trim(topic, left)
      expectEqual((await log.extent(topic)).start, left, 'where the log begins')
      const says = positionToText(left)
      await expectError(() => take(log, topic, start, 1), { code: 'compacted', outcome: 'failed', says })
      expectEqual((await take(log, topic, left, 7)).map(show)[0], 'a:3', 'the earliest retained event')
    },
  },
  {
    name: 'offsets continue after all events were trimmed',
    async run(log, topic) {
      await log.append(topic, [event('a', '1'), event('a', '2')])
      const { end } = await log.extent(topic)
      await log.trim(topic, end)
      const [place] = await log.append(topic, [event('a', '3')])
      expectEqual(place!.offset, end[place!.partition], 'the next offset')
    },
  },
  {
    name: 'topics are isolated from each other',
    async run(log, topic) {
      await log.append(topic, [event('a', '1')])
      await log.append(`${topic}-more`, [event('a', '2')])
      const { start, end } = await log.extent(topic)
      expectEqual(sum(end) - sum(start), 1, 'the number of events')
    },
  },
]

function abortable(): { readonly signal: AbortSignal; readonly abort: () => void } {
  const controller = new AbortController()
  return { signal: controller.signal, abort: () => controller.abort() }
}
