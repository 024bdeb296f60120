import { describe, expect, test } from 'vitest'
import { isLong } from '../../support/size.ts'
import { HOUR, MINUTE, range, start } from '../../support/virtual-dure.ts'
import { type Incident, incidents } from './incidents.ts'

/** Lives through an incident until every job or event has ended, and returns the number of dead letters. */
async function deadLettersAfter(incident: Incident, more: { readonly retryForMs?: number }): Promise<number> {
  const { jobs, everyMs = 0, downMs = Infinity, workers = 1, isAffected = () => true } = incident
  const { name, key, quota, restartMs = Infinity, isDeploy, isTopic } = incident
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
  const options = { ...incident.options, ...more }
  const topic = dure.topic<number>('changes', { key })
  const queue = dure.queue<number>('mails')
  const startWorker = () =>
    isTopic
      ? topic.subscribe('crm', handler, options)
      : (isDeploy ? dure.queue<number>('mails', { schema }) : queue).work(handler, { ...options, limiter })

  let [worker] = await Promise.all(range(workers).map(startWorker))
  for (const job of range(jobs)) {
    if (isTopic) await topic.publish(job)
    else await queue.add(job, { name: name?.(job), key: key?.(job) })
    if (everyMs > 0) await dure.advance(everyMs)
  }
  while (elapsedMs() + restartMs < downMs) {
    await dure.advance(restartMs)
    await Promise.all([worker!.close(), dure.advance(1_000)])
    worker = await startWorker()
  }
  const deadCount = async () => (isTopic ? logged('dead-letter').length : (await queue.count()).failed)
  while (done.size + (await deadCount()) < jobs) {
    expect(elapsedMs(), 'all jobs end').toBeLessThan(5 * HOUR)
    await dure.advance(elapsedMs() < 10 * MINUTE ? MINUTE / 2 : 5 * MINUTE)
  }
  return deadCount()
}

/** Many workers, or a long outage with many jobs, take seconds each. */
const isSmall = ({ workers = 1, downMs = 0, jobs }: Incident): boolean =>
  workers <= 2 && (downMs < 10 * MINUTE || jobs < 10)
const selected = Object.entries(incidents).filter(([, incident]) => isLong || isSmall(incident))

describe.for(selected)('%s', ([, incident]) => {
  const { jobs, downMs, deadBefore = 0, isAffected = () => true } = incident
  const affected = range(jobs).filter(isAffected).length

  test('by default, there are no more dead letters than in 0.5.0', async () => {
    expect(await deadLettersAfter(incident, {})).toBeLessThanOrEqual(
      downMs === undefined ? affected : deadBefore,
    )
  })

  test('with retryForMs alone, only the jobs that fail for longer are dead letters', async () => {
    const dead = await deadLettersAfter({ ...incident, options: undefined }, { retryForMs: HOUR })
    expect(dead).toBe((downMs ?? Infinity) < HOUR ? 0 : affected)
  })
})
