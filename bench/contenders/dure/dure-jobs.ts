import { type OpenOptions, open } from '../../../src/app/open.ts'
import { BegunJobs, type JobData } from '../begun-jobs.ts'
import type { Coordinator } from '../coordinator.ts'

export async function openDureJobs(options: OpenOptions, concurrency: number): Promise<Coordinator> {
  const dure = await open(options)
  const [left, worked] = ['left', 'worked'].map((name) => dure.queue<JobData>(name)) as [
    ReturnType<typeof dure.queue<JobData>>,
    ReturnType<typeof dure.queue<JobData>>,
  ]
  const jobs = new BegunJobs()
  const worker = await worked.work(({ data }) => jobs.begin(data), { concurrency })
  return {
    calls: jobs.calls(
      (data) => left.add(data),
      (data) => worked.add(data),
    ),
    async close() {
      await worker[Symbol.asyncDispose]()
      await dure.close()
    },
  }
}
