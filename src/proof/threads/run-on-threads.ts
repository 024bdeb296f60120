import { Worker } from 'node:worker_threads'

export interface ThreadsOptions<Job, Answer> {
  /** The maximum number of threads. One is started when no other is free for a job. */
  readonly threads: number
  /** Returns the next job, or undefined if there is none now. It is called again after each result. */
  readonly next: () => Job | undefined
  /** Called with each job's result. Return false to stop, which abandons the jobs in flight on other threads. */
  readonly onAnswer: (answer: Answer) => boolean
  /** Handed to each thread as it starts, as `workerData`. */
  readonly data?: unknown
  readonly signal?: AbortSignal | undefined
}

/**
 * Distributes jobs over worker threads of one program, one job per thread at a time. Results arrive in any
 * order.
 *
 * ```ts
 * await runOnThreads(new URL(`./seed-worker${extname(import.meta.url)}`, import.meta.url), {
 *   threads: 2,
 *   next: () => waiting.shift(),
 *   onAnswer: (report) => keep(report),
 * })
 * ```
 *
 * Resolves when all jobs are done, `onAnswer` returns false, or `signal` aborts. Rejects if a thread fails.
 */
export function runOnThreads<Job, Answer>(
  program: URL,
  { threads, next, onAnswer, data, signal }: ThreadsOptions<Job, Answer>,
): Promise<void> {
  const started: Worker[] = []
  const idle: Worker[] = []
  return new Promise<void>((resolve, reject) => {
    let isEnded = false
    const end = (): void => {
      isEnded = true
      resolve()
    }
    const start = (): Worker => {
      const thread = new Worker(program, { workerData: data })
      started.push(thread)
      thread.on('error', reject)
      thread.on('message', (answer: Answer) => {
        if (isEnded) return
        if (!onAnswer(answer)) return end()
        idle.push(thread)
        handOut()
      })
      return thread
    }
    const handOut = (): void => {
      while (!isEnded && (idle.length > 0 || started.length < threads)) {
        const job = next()
        if (job === undefined) break
        const thread = idle.pop() ?? start()
        thread.postMessage(job)
      }
      if (idle.length === started.length) end()
    }
    signal?.addEventListener('abort', end, { once: true })
    if (signal?.aborted) return end()
    handOut()
  }).finally(() => Promise.all(started.map((thread) => thread.terminate())))
}
