import { text, utf8 } from '../../../foundation/bytes.ts'
import { DureError } from '../../../foundation/errors.ts'
import type { Cursor } from '../../../ports/key-value/cursor.ts'
import { prefixRange } from '../../../ports/key-value/prefix-range.ts'
import type { HistoryValue } from '../../verify/history/event.ts'
import { checkWatched } from '../../verify/watch/check-watched.ts'
import { fail, ok } from '../client.ts'
import { eachWorker, phases, repeat, until } from '../generator/combinators.ts'
import { call, done, type Generator } from '../generator/generator.ts'
import { Rows } from '../rows.ts'
import { type Answer, PREPARE_TIMEOUT_MS, type WorkerContext, type Workload } from '../workload.ts'

const KEYS = 8
/** One in this many workers watches, and the others write. */
const WORKERS_PER_WATCHER = 3
/** The duration of one watch. The next one resumes from its cursor. */
const WATCH_MS = 500
const CHANGES_MAX = 100

/** Returns the current cursor for a watch of the keys with this prefix. */
type FindPlace = (
  worker: Pick<WorkerContext, 'store' | 'runtime'>,
  prefix: string,
  timeoutMs: number,
) => Promise<Cursor>

/** Watchers repeatedly reopen their watches while other workers write. All must see every change, in the same order. */
export const watch: Workload = {
  name: 'watch',
  description: 'writes while watchers reconnect; all of them see each change once, in the same order',
  plan: watchFrom(({ store }, _, timeoutMs) => store.cursor({ timeoutMs })),
}

export function watchFrom(findPlace: FindPlace): Workload['plan'] {
  return ({ prefix }) => {
    let values = 0
    let start: Cursor | undefined
    /**
     * The value of the final marker write, which tells watchers that the run is over. Set when that write is
     * acknowledged, and cleared if a watcher restarts from a cursor that could be past the write.
     */
    let last: HistoryValue | undefined
    /** The number of new cursors that watchers took after a `compacted` error. */
    let taken = 0
    /** The cursor of each watcher, which survives the replacement of its client. */
    const places = new Map<number, Cursor>()
    /** The watchers that have received the final marker write, which ends the run. */
    const ended = new Set<number>()

    const watches = eachWorker((key) => repeat(() => ({ f: 'watch', value: null, key })))
    const writes = repeat(({ random }) => ({
      f: 'write',
      value: [`key ${random.integer(0, KEYS - 1)}`, values++],
    }))
    const writeLast = () => ({ f: 'last', value: ['last', values++] })
    const lastWrites = until(() => last !== undefined, writeLast)
    const lastWatches = eachWorker((key) => ({
      next() {
        if (ended.has(key)) return done
        return call(last === undefined ? writeLast() : { f: 'watch', value: null, key })
      },
    }))

    async function write({ store, runtime }: WorkerContext, written: HistoryValue, timeoutMs: number) {
      const [name, value] = written as readonly [string, number]
      const version = await new Rows(store, prefix, runtime, timeoutMs).write(name, value)
      return [name, value, version] as const
    }

    return {
      load: byRole(watches, writes),
      finalReads: phases([lastWrites, byRole(lastWatches, nothing)]),
      atLeast: { write: 10, watch: 5 },
      async prepare(store, runtime) {
        start = await findPlace({ store, runtime }, prefix, PREPARE_TIMEOUT_MS)
      },
      open: (worker) => ({
        async invoke({ f, value, key }, { timeoutMs }): Promise<Answer> {
          if (f !== 'watch') {
            const takenBefore = taken
            const written = await write(worker, value, timeoutMs)
            // A `last` write tells the watchers that the run is over. Ignore it if a watcher restarted during the
            // write, because that watcher's new cursor could already be past it.
            if (f === 'last' && taken === takenBefore) last = written[1]
            return ok(written)
          }
          const watcher = key as number
          const watched = await watchFor(worker, prefix, places.get(watcher) ?? start!, WATCH_MS)
          if (watched === 'compacted') {
            places.set(watcher, await findPlace(worker, prefix, timeoutMs))
            // The new cursor may be past the final marker write, so the watcher would never see it. Another marker
            // write is needed.
            taken++
            last = undefined
            return fail(watched)
          }
          places.set(watcher, watched.cursor)
          if (watched.changes.some(([name, value]) => name === 'last' && value === last)) ended.add(watcher)
          return ok(watched.changes)
        },
      }),
      check: checkWatched,
    }
  }
}

const nothing: Generator = { next: () => done }

function byRole(watchers: Generator, writers: Generator): Generator {
  return {
    next: (asking) => (asking.worker % WORKERS_PER_WATCHER === 0 ? watchers : writers).next(asking),
  }
}

/** Watches from `from` for `durationMs`. Returns the changes, and the cursor to resume from. */
async function watchFor(
  { store, runtime }: WorkerContext,
  prefix: string,
  from: Cursor,
  durationMs: number,
): Promise<{ readonly changes: HistoryValue[][]; readonly cursor: Cursor } | 'compacted'> {
  const changes: HistoryValue[][] = []
  const watched = store.watch(prefixRange(utf8(prefix)), { from })
  const timer = runtime.timer(durationMs, () => void watched.close())
  try {
    for await (const change of watched) {
      const value = change.kind === 'put' ? (JSON.parse(text(change.value)) as number) : null
      changes.push([text(change.key).slice(prefix.length), value, change.version])
      if (changes.length === CHANGES_MAX) break
    }
    return { changes, cursor: watched.cursor ?? from }
  } catch (error) {
    if (error instanceof DureError && error.code === 'compacted') return 'compacted'
    throw error
  } finally {
    timer.cancel()
    await watched.close()
  }
}
