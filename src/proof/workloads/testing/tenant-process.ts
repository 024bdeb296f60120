import { sleep } from '../../../blocks/core/block-context.ts'
import { ClaimSession } from '../../../blocks/core/claim/claim-session.ts'
import { decodeLive } from '../../../blocks/queue/handle/job-state.ts'
import type { Job } from '../../../blocks/queue/job-handler.ts'
import { partRange } from '../../../blocks/queue/job-rows.ts'
import { Queue } from '../../../blocks/queue/queue.ts'
import { UnfinishedWork } from '../run/backlog.ts'
import { WorkerGroup } from '../worker-group.ts'
import type { WorkerContext } from '../workload.ts'

export const ANOMALIES = ['ignored-pause', 'exceeded-limit', 'reordered-job', 'lost-job'] as const
export type Finding = readonly [name: (typeof ANOMALIES)[number], explanation: string]

/** What all clients of a run have seen. A job is named by its key and its number. */
export interface Observations {
  /** The keys whose `pause` has resolved, and whose `resume` has not been called. */
  readonly paused: Set<string>
  readonly added: Set<string>
  readonly handled: Set<string>
  readonly findings: Finding[]
}

/** The numbers of the jobs that are added before any change, after the limit of 1, and after the pause. */
const [UNLIMITED, LIMITED, PAUSED] = [[0, 1], [2, 3], [4]] as const
const WORK_MS_MAX = 150
const PAUSE_MS_MAX = 600

/** A process that controls keys, and runs a worker whose handler checks each job against the changes before its add. */
export class TenantProcess {
  readonly #context: WorkerContext
  readonly #seen: Observations
  readonly #session: ClaimSession
  readonly #queue: Queue<number, void>
  readonly #workers: WorkerGroup

  constructor(context: WorkerContext, place: string, seen: Observations) {
    this.#context = context
    this.#seen = seen
    this.#session = new ClaimSession(context)
    this.#queue = new Queue(context, this.#session, `${place}tenants`, { keepMs: 0 })
    const options = { concurrency: 4, attempts: 1_000, backoffMs: 100 }
    this.#workers = new WorkerGroup(context.runtime, [
      () => this.#queue.work((job) => this.#handle(job), options),
    ])
  }

  work(): void {
    this.#workers.start()
  }

  /** Stops at the first error, so no job is added after a change whose outcome is unknown. */
  async control(key: string, timeoutMs: number): Promise<void> {
    const { runtime } = this.#context
    const handle = this.#queue.key(key)
    const add = async (numbers: readonly number[]): Promise<void> => {
      await this.#queue.addMany(numbers, { key, timeoutMs })
      for (const number of numbers) this.#seen.added.add(`${key}/${number}`)
    }
    await add(UNLIMITED)
    await handle.setLimits({ concurrency: 1 }, { timeoutMs })
    await add(LIMITED)
    await handle.pause({ timeoutMs })
    this.#seen.paused.add(key)
    await add(PAUSED)
    await sleep(runtime, runtime.random.integer(0, PAUSE_MS_MAX))
    await this.#resume(key, timeoutMs)
  }

  /** Simulates a crash by closing the session. */
  die(): Promise<void> {
    this.#workers.stopStarting()
    return this.#session.close()
  }

  async close(): Promise<void> {
    await this.#workers.close()
    await this.#session.close()
  }

  /** Resumes the keys that failed calls have left paused. Throws while jobs are left, unless `isStalled` says that they stay. */
  async drained(timeoutMs: number, isStalled: (left: number) => boolean): Promise<readonly Finding[]> {
    const { added, handled, findings } = this.#seen
    for await (const { key, isPaused } of this.#queue.keys({ timeoutMs }))
      if (isPaused) await this.#resume(key, timeoutMs)
    const left = [...added].filter((name) => !handled.has(name))
    if (left.length > 0 && !isStalled(left.length)) throw new UnfinishedWork({ jobs: left.length })
    return [...findings, ...left.map((name): Finding => ['lost-job', `The job ${name} never ran.`])]
  }

  #resume(key: string, timeoutMs: number): Promise<void> {
    this.#seen.paused.delete(key)
    return this.#queue.key(key).resume({ timeoutMs })
  }

  async #handle({ id, key, data: number }: Job<number>): Promise<void> {
    const { runtime, store } = this.#context
    const { paused, handled, findings } = this.#seen
    const name = `${key}/${number}`
    if (number >= PAUSED[0] && paused.has(key!))
      findings.push(['ignored-pause', `The job ${name} started while its key was paused.`])
    if (number > LIMITED[0] && !handled.has(`${key}/${number - 1}`))
      findings.push(['reordered-job', `The job ${name} started before its predecessor had ended.`])
    if (number >= LIMITED[0]) {
      // The rows show the valid claims. A handler whose claim has passed to another process may still be running.
      const claimed: string[] = []
      for await (const row of store.range(partRange(this.#queue.name, 'run'))) {
        const { job } = decodeLive(row)
        if (job.group === key) claimed.push(job.id)
      }
      if (claimed.includes(id) && claimed.length > 1)
        findings.push([
          'exceeded-limit',
          `The job ${name} was one of ${claimed.length} claimed jobs of its key.`,
        ])
    }
    await sleep(runtime, runtime.random.integer(0, WORK_MS_MAX))
    handled.add(name)
  }
}
