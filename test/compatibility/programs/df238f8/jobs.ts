/** Transactions, locks, elections, queues, schedules and keyspaces of every kind. */
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import {
  type AddedJob,
  type AfterError,
  type Claim,
  DureError,
  type Job,
  open,
  type Queue,
  type ScheduledRun,
  type Trouble,
  type Tx,
  type WorkOptions,
} from 'dure'

const directory = mkdtempSync(join(tmpdir(), 'dure-program-'))
process.on('exit', () => rmSync(directory, { recursive: true, force: true }))
const dure = await open({ directory })
const print = (what: string, ...values: unknown[]) => console.log(what, JSON.stringify(values))
const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'no error',
    (error) => (error instanceof DureError ? error.code : 'another error'),
  )

const accounts = dure.keyspace<number>('accounts')
const deposit = async (tx: Tx, amount: number) => {
  const balance = ((await tx.get(accounts, 'alice')).value ?? 0) + amount
  tx.put(accounts, 'alice', balance)
  return balance
}
const depositOnce = () => dure.transact((tx) => deposit(tx, 10), { idempotencyKey: 'deposit-1' })
print('transact', await depositOnce(), await depositOnce())

await dure.lock('till', async (lock: Claim) => {
  print('lock', await dure.transact((tx) => deposit(tx, 1), { holding: lock }), lock.token > 0)
})
const held = Promise.withResolvers<void>()
const release = Promise.withResolvers<void>()
const holding = dure.lock(['till', 'safe'], () => {
  held.resolve()
  return release.promise
})
await held.promise
print('lock that is held', await codeOf(dure.lock('safe', () => {}, { waitMs: 0 })))
release.resolve()
await holding

const elected = Promise.withResolvers<void>()
const candidate = dure.elect('billing', async (lead) => {
  print('elect', await dure.transact((tx) => deposit(tx, 1), { holding: lead }), candidate.isLeading)
  elected.resolve()
})
await elected.promise
await candidate.close()

const mails: Queue<string, string> = dure.queue('mails')
const first: AddedJob<string> = await mails.add('alice', { idempotencyKey: 'welcome' })
const again = await mails.add('alice', { idempotencyKey: 'welcome' })
print('add', first.isDuplicate, again.isDuplicate, first.id === again.id)
await mails.add('later', { delayMs: 3_600_000 })
await dure.transact((tx) => tx.add(mails, 'urgent', { priority: 9 }))
const [bad, last] = await mails.addMany(['nobody', 'bob'], { priority: -1 })
await mails.pause()
const { waiting, delayed, running, failed, isPaused } = await mails.count()
print('count', { waiting, delayed, running, failed, isPaused })
const sent: string[] = []
const troubled = Promise.withResolvers<Trouble>()
const options: WorkOptions<string> = {
  concurrency: 1,
  attempts: 3,
  perSecond: 1_000,
  onError: (): AfterError => 'dead-letter',
  onTrouble: troubled.resolve,
}
const worker = await mails.work((job: Job<string>) => {
  if (job.data === 'nobody') throw new Error('no mailbox')
  sent.push(job.data)
  return `sent to ${job.data}, attempt ${job.attempt}`
}, options)
await mails.resume()
print('result', await first.result(), await mails.result(last!.id), await codeOf(bad!.result()), sent)
print('trouble', (await troubled.promise).kind)
await worker[Symbol.asyncDispose]()
for await (const letter of mails.deadLetters())
  print(
    'dead letter',
    letter.data,
    letter.attempts,
    letter.error,
    await letter.replay(),
    await letter.discard(),
  )

const payments = dure.queue<number>('payments')
const payment = await payments.add(100)
const paying = await payments.work((job) =>
  dure.transact(async (tx) => {
    await deposit(tx, job.data)
    tx.confirm(job)
  }),
)
await payment.result()
await paying[Symbol.asyncDispose]()
print('confirm', (await accounts.get('alice')).value)

const ticked = Promise.withResolvers<ScheduledRun>()
const ticking = dure.schedule('tick', { everyMs: 100 }, ticked.resolve, { catchUp: 'never' })
const tick = await ticked.promise
print('schedule', tick.id === `tick/${tick.dueAt.toISOString()}`)
await ticking[Symbol.asyncDispose]()
await dure.schedule('report', { cron: '0 3 * * *', timeZone: 'Asia/Seoul' }, () => {})[Symbol.asyncDispose]()

const repaired = Promise.withResolvers<unknown>()
const reconciling = dure.reconcile<number>(
  'balances',
  { everyMs: 100 },
  {
    source: () => accounts.list(),
    target: () => [{ key: 'alice', value: 0 }],
    mend: ({ key, source, target }) => repaired.resolve([key, source, target]),
    settleMs: 10,
  },
)
print('reconcile', await repaired.promise)
await reconciling[Symbol.asyncDispose]()

await dure.createKeyspace('likes', { type: 'counter' })
const likes = dure.keyspace<number>('likes')
for (const count of [1, 2]) await likes.update('post', (counter) => counter.add(count))
print('counter', (await likes.get('post')).value)
await dure.createKeyspace('invoices', { copy: 'primary' })
const invoices = dure.keyspace<number>('invoices')
const session = dure.session()
await invoices.put('i-1', 40, { session })
print('primary', (await invoices.get('i-1', { session: dure.session(session.token) })).value)
await dure.createKeyspace('pages', { split: 'ring', partitions: 2 })
const pages = dure.keyspace<{ visits: number }>('pages')
for (const visits of [3, 1, 2]) await pages.put(`page-${visits}`, { visits })
print('split', await dure.splitKeyspace('pages', { partition: 1 }))
const { entries } = await pages.query({ where: ({ visits }) => visits > 1, sort: 'visits:desc' })
print('query', ...entries.map(({ key }) => key))

await dure.close()
