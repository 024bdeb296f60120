import { DureError } from '../../../foundation/errors.ts'
import { absent } from '../../../ports/key-value/version.ts'
import { checkTotalQueue } from '../../verify/checks/queue/check-total-queue.ts'
import type { RecordedHistory } from '../../verify/history/recorded-history.ts'
import { fail, ok, rowsClient } from '../client.ts'
import { mix, repeat, until } from '../generator/combinators.ts'
import type { Generator } from '../generator/generator.ts'
import type { Rows } from '../rows.ts'
import type { Answer, Workload } from '../workload.ts'

/**
 * A queue workload with one row per job. No job may be dequeued twice or be lost.
 *
 * A dequeue atomically deletes the first row and writes a record of who took the job. If the dequeue's response is
 * lost, that record later shows whether it took effect.
 */
export const queue: Workload = {
  name: 'queue',
  description: 'enqueues and dequeues jobs; each is dequeued once, and none is missing after a drain',
  plan({ prefix }) {
    let jobs = 0
    let claims = 0
    const unsettled: { readonly job: string; readonly claim: number }[] = []
    let isDrained = false

    async function dequeue(rows: Rows): Promise<Answer> {
      const [first] = await rows.readAll('job/', 1)
      if (first === undefined) return fail('empty')
      const [job, row] = first
      const claim = claims++
      try {
        const { committed } = await rows.commit(
          new Map([[`job/${job}`, row]]),
          new Map([
            [`job/${job}`, undefined],
            [`claim/${job}`, claim],
          ]),
        )
        return committed ? ok(row.value) : fail('comparison-failed')
      } catch (error) {
        if (!(error instanceof DureError && error.outcome === 'failed')) unsettled.push({ job, claim })
        throw error
      }
    }

    /** Returns the remaining jobs and those taken by dequeues with an unknown outcome, from one snapshot. */
    async function drain(rows: Rows): Promise<Answer> {
      const left = await rows.readAll('')
      isDrained = true
      const inside = [...left].filter(([name]) => name.startsWith('job/')).map(([, row]) => row.value)
      const taken = unsettled.filter(({ job, claim }) => left.get(`claim/${job}`)?.value === claim)
      return ok([...inside, ...taken.map(({ job }) => Number(job))])
    }

    return {
      load: mix([repeat(() => ({ f: 'enqueue', value: jobs++ })), dequeues()]),
      finalReads: until(
        () => isDrained,
        () => ({ f: 'drain', value: null }),
      ),
      atLeast: { enqueue: 10, dequeue: 10 },
      open: (worker) =>
        rowsClient(worker, prefix, async (rows, { f, value }) => {
          if (f === 'dequeue') return dequeue(rows)
          if (f === 'drain') return drain(rows)
          // Padding to eight digits makes the key order equal the numeric order.
          const name = `job/${String(value).padStart(8, '0')}`
          await rows.write(name, value as number, { ifVersion: absent })
          return ok(value)
        }),
      check: (history) => checkTotalQueue(history, wasDrained(history) ? { unansweredTake: false } : {}),
    }
  },
}

/**
 * Whether the final `drain` read succeeded. Without it, the check cannot know which jobs were taken by dequeues with an
 * unknown outcome. This is derived from the history, because the check may run in another process.
 */
const wasDrained = ({ events }: RecordedHistory): boolean =>
  events.some(({ f, type }) => f === 'drain' && type === 'ok')

const dequeues = (): Generator => repeat(() => ({ f: 'dequeue', value: null }))
