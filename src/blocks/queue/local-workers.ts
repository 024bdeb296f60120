import { type Monitor, monitorOf } from '../core/monitor.ts'
import type { QueueRef, StoredJob } from './job-rows.ts'

/** One claim of a job. */
export type JobClaim = Pick<StoredJob, 'id' | 'version'>

/** A worker that may have claimed jobs ahead. */
interface LocalWorker {
  hasWaiting(claim: JobClaim): boolean
  giveBackAll(): void
}

/** The name of each worker's queue. */
const workersByClient = new WeakMap<Monitor, Map<LocalWorker, string>>()

/** Lets the pauses and cancellations of the same client reach a worker, until it closes. */
export function addLocalWorker(
  { context, queue }: QueueRef,
  worker: LocalWorker,
  closing: AbortSignal,
): void {
  const workers = workersByClient.getOrInsertComputed(monitorOf(context), () => new Map())
  workers.set(worker, queue)
  closing.addEventListener('abort', () => workers.delete(worker), { once: true })
}

const workersOf = ({ context, queue }: QueueRef): LocalWorker[] =>
  [...(workersByClient.get(monitorOf(context)) ?? [])].flatMap(([worker, name]) =>
    name === queue ? [worker] : [],
  )

/** Makes this client's workers give back the jobs that wait ahead. None of them starts, but their writes are not awaited. */
export function giveBackLocalJobs(ref: QueueRef): void {
  for (const worker of workersOf(ref)) worker.giveBackAll()
}

/** Does the same for the worker in which this job waits. Returns true if there is one, so that the claim will never start. */
export function giveBackIfWaiting(ref: QueueRef, claim: JobClaim): boolean {
  const worker = workersOf(ref).find((each) => each.hasWaiting(claim))
  worker?.giveBackAll()
  return worker !== undefined
}
