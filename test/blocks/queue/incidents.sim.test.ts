import { expect, test } from 'vitest'
import { isLong } from '../../support/size.ts'
import { DAY, HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { type Incident, incidents } from './incidents.ts'

/** Lives through an incident until every job or event has ended, and returns the number of dead letters. */
async function deadLettersAfter(incident: Incident): Promise<number> {
  const { jobs, everyMs = 0, downMs = Infinity, workers = 1, isAffected = () => true } = incident
  const { key, quota, restartMs = Infinity, isDeploy, isTopic } = incident
  const { dure, logged } = await start()
  const startMs = Date.now()
  const elapsedMs = () => Date.now() - startMs
  const fails = (job: number) => isAffected(job) && elapsedMs() < downMs
  const done = new Set<number>()
  const handler = async ({ data }: { readonly data: number }) => {
    await dure.sleep(20)
    if (fails(data)) throw new Error('failed')
    done.add(data)
  }
  const validate = (value: unknown) =>
    fails(value as number) ? { issues: [{ message: 'unknown' }] } : { value: value as number }
  const schema = { '~standard': { version: 1, vendor: 'test', validate } as const }
  const limiter = quota === undefined ? undefined : dure.limiter('api', { count: quota, perMs: HOUR })
  const topic = dure.topic<number>('changes', { key })
  const queue = dure.queue<number>('mails')
  const startWorker = () =>
    isTopic
      ? topic.subscribe('crm', handler)
      : (isDeploy ? dure.queue<number>('mails', { schema }) : queue).work(handler, { limiter })

  let [worker] = await Promise.all(range(workers).map(startWorker))
  for (const job of range(jobs)) {
    if (isTopic) await topic.publish(job)
    else await queue.add(job, { key: key?.(job) })
    if (everyMs > 0) await dure.advance(everyMs)
  }
  while (elapsedMs() + restartMs < downMs) {
    await dure.advance(restartMs)
    await Promise.all([worker!.close(), dure.advance(1_000)])
    worker = await startWorker()
  }
  const deadCount = async () => (isTopic ? logged('dead-letter').length : (await queue.count()).failed)
  while (done.size + (await deadCount()) < jobs) {
    expect(elapsedMs(), 'all jobs end').toBeLessThan(DAY)
    await dure.advance(elapsedMs() < 10 * MINUTE ? MINUTE / 2 : 5 * MINUTE)
  }
  return deadCount()
}

/** Many workers, or a long outage with many jobs, take seconds each. */
const isSmall = ({ workers = 1, downMs = 0, jobs }: Incident): boolean =>
  workers <= 2 && (downMs < 10 * MINUTE || jobs < 10)
const selected = Object.entries(incidents).filter(([, incident]) => isLong || isSmall(incident))

test.for(selected)(
  '%s: with no options, only work that always fails is dead-lettered',
  async ([, incident]) => {
    const { jobs, downMs, isAffected = () => true } = incident
    expect(await deadLettersAfter(incident)).toBe(
      downMs === undefined ? range(jobs).filter(isAffected).length : 0,
    )
  },
)
