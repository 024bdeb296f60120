import type { Dure } from '../../../src/entries/index.ts'
import { type Clinic, defineClinic } from './clinic.ts'
import { forever, until } from './write-shop.ts'

/** Like `writeShop`, for the application of `defineClinic`. */
export async function writeClinic(dure: Dure): Promise<void> {
  const clinic = defineClinic(dure, () => {})
  await writeReferrals(clinic)
  await writeReminders(clinic)
  await writeRuns(clinic)
}

async function writeReferrals({ referrals }: Clinic): Promise<void> {
  const add = async (key: string, count: number) => {
    for (let number = 1; number <= count; number++) await referrals.add(`${key}/${number}`)
  }
  const started = new Set<string>()
  // The worker finds this key paused.
  await referrals.key('seen').pause()
  await add('seen', 3)
  await referrals.key('wide').setLimits({ concurrency: 3 })
  await add('wide', 5)
  await add('running', 3)
  await referrals.work(
    ({ data }) => {
      started.add(data)
      return forever
    },
    { concurrency: 4 },
  )
  await until('four jobs to start', () => started.size === 4)
  await referrals.key('running').pause()
  // The worker's slots stay occupied, so it sees none of the following.
  await add('unseen', 2)
  await referrals.key('unseen').pause()
  await add('plain', 2)
  await referrals.key('empty').setLimits({ concurrency: 2, perSecond: 50 })
  await referrals.key('empty').pause()
}

/** The first job uses up the key's rate limit for 100 seconds. */
async function writeReminders({ reminders }: Clinic): Promise<void> {
  await reminders.key('slow').setLimits({ concurrency: 1, perSecond: 0.01 })
  await using _ = await reminders.work(({ data }) => data)
  await (await reminders.add('slow/1')).result()
  await reminders.addMany(['slow/2', 'slow/3'])
  await (await reminders.add('fast/1')).result()
}

async function writeRuns({ treatment, checkup }: Clinic): Promise<void> {
  await treatment.key('narrow').setLimits({ concurrency: 1 })
  {
    await using _ = await treatment.work()
    for (const [id, patient] of Object.entries({
      answered: 'held/1',
      unanswered: 'held/2',
      free: 'free/1',
    })) {
      const run = await treatment.start(patient, { id })
      await until(`${id} to wait`, async () => (await run.state())?.state === 'waiting')
    }
    await treatment.key('held').pause()
    await treatment.get('answered').send('consent', 'during the pause')
    await treatment.start('held/3', { id: 'new' })
    await treatment.get('free').send('consent', 'at once')
    await treatment.get('free').result()
  }
  for (const id of ['first', 'second']) {
    const run = await treatment.start(`narrow/${id}`, { id })
    await run.send('consent', 'in advance')
  }
  await checkup.pause()
  await checkup.start(undefined, { id: 'yearly' })
}
