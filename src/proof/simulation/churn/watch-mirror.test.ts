import { expect, test } from 'vitest'
import type { WireChange } from '../../../cluster/wire/envelope/change-batch.ts'
import type { CursorPosition } from '../../../cluster/wire/envelope/feed-position.ts'
import { utf8 } from '../../../foundation/bytes.ts'
import { logIndex } from '../../../foundation/ids.ts'
import { versionFromNumber } from '../../../ports/key-value/version.ts'
import { SeededRandom } from '../../../runtime/seeded-random.ts'
import { WatchMirror } from './watch-mirror.ts'

const everything = { from: utf8('') }

test('a mirror that went back to an older position does not resume from a newer one', () => {
  const copy = new WatchMirror(new SeededRandom(1))
  copy.reached(after(0))
  copy.apply(put('x', 1))
  copy.reached(after(1))
  copy.apply(remove('x', 2))
  copy.reached(after(2))

  // Simulate a new watcher process that resumes from the oldest position, replays the put, and exits before it replays
  // the deletion.
  expect(copy.goOnFrom(2)).toEqual(after(0))
  copy.apply(put('x', 1))
  copy.reached(after(1))

  expect(copy.goOnFrom()).toEqual(after(1))
  expect(copy.placeCount).toBe(2)
})

test('wherever processes resume and end, the last one has the right copy', () => {
  const random = new SeededRandom(2)
  for (let run = 0; run < 200; run++) {
    const rows = new Map<string, { readonly version: number }>()
    const changes = Array.from({ length: 40 }, (_, i) => {
      const key = `x${random.integer(0, 3)}`
      if (random.chance(0.5) && rows.delete(key)) return remove(key, i + 1)
      rows.set(key, { version: i + 1 })
      return put(key, i + 1)
    })
    const copy = new WatchMirror(random)
    copy.reached(after(0))
    const watch = (from: CursorPosition, until: number) => {
      for (const change of changes.slice(from.index - 1, until)) {
        copy.apply(change)
        copy.reached(after(change.version))
      }
    }
    for (let process = 0; process < 10; process++) {
      const from = copy.goOnFrom(random.integer(0, copy.placeCount - 1))!
      watch(from, random.integer(from.index - 1, changes.length))
    }
    watch(copy.goOnFrom()!, changes.length)
    expect(copy.differsFrom(rows, everything), `run ${run}`).toBeUndefined()
  }
})

test('says what a copy lacks, has too much, and has in another version', () => {
  const copy = new WatchMirror(new SeededRandom(1))
  copy.apply(put('x', 1))
  const rows = (entries: Record<string, number>) =>
    new Map(Object.entries(entries).map(([key, version]) => [key, { version }]))
  expect(copy.differsFrom(rows({ x: 1 }), everything)).toBeUndefined()
  expect(copy.differsFrom(rows({ x: 1, a: 3 }), { from: utf8('x') })).toBeUndefined()
  expect(copy.differsFrom(rows({ x: 1, y: 2 }), everything)).toBe(
    "y has version 2; in the watcher's copy: absent",
  )
  expect(copy.differsFrom(rows({ x: 2 }), everything)).toBe("x has version 2; in the watcher's copy: 1")
  expect(copy.differsFrom(rows({}), everything)).toBe("x was deleted, but is still in the watcher's copy")
})

/** Returns the cursor position just after the last change of the log entry `index`. */
const after = (index: number): CursorPosition => ({ history: 1, index: logIndex(index + 1), ordinal: 0 })

const put = (key: string, index: number): WireChange => ({ ...remove(key, index), value: utf8('') })

const remove = (key: string, index: number): WireChange => ({
  key: utf8(key),
  value: undefined,
  version: versionFromNumber(index),
  ordinal: 1,
})
