/** Kills and pauses Python workers that share a queue, a topic and a lock with TypeScript: `npm run example:polyglot`. */
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { styleText } from 'node:util'
import { serve } from '@hono/node-server'
import { open } from 'dure'
import { Payments } from './payments.ts'
import { findPython, PythonWorker } from './python-worker.ts'
import { accountService } from './service.ts'

const LEASE_MS = 2_000

function refuse(message: string): never {
  console.error(message)
  process.exit(1)
}

if (process.platform === 'win32')
  refuse('This example pauses a process with SIGSTOP, which Windows does not have. Run it in WSL.')
const python =
  findPython() ??
  refuse(
    'This example needs Python 3.8 or later, and found none as python3 or python on the PATH.\n' +
      'Install it from https://www.python.org/downloads/ or with your package manager. It needs no Python packages.',
  )

const heading = (text: string) => console.log(`\n${styleText('bold', text)}\n`)
const row = (color: 'blue' | 'yellow' | 'red', who: string, text: string) =>
  console.log(`   ${styleText(color, who.padEnd(10))}  ${text}`)
const service = (text: string) => row('blue', 'typescript', text)
const fault = (signal: string, text: string) => row('red', signal, styleText('red', text))

const directory = mkdtempSync(join(tmpdir(), 'dure-polyglot-'))
process.once('exit', () => rmSync(directory, { recursive: true, force: true }))
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => process.exit(1))

await using dure = await open({ directory })
const token = crypto.randomUUID()
const { app, topUps, credited, balances, spend } = accountService(dure, token)
const payments = new Payments()
app.route('/payments', payments.app)
await using server = serve({ fetch: app.fetch, hostname: '127.0.0.1', port: 0 }) as Server
await once(server, 'listening')
const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`

function startWorker(name: string): PythonWorker {
  const urls = { DURE_URL: `${url}/dure`, PAYMENTS_URL: `${url}/payments` }
  const env = { ...urls, DURE_TOKEN: token, WORKER_NAME: name, LEASE_MS: `${LEASE_MS}` }
  return new PythonWorker(python, env, (line) => row('yellow', name, line))
}

const events: string[] = []
await using _receipts = await credited.subscribe('receipts', ({ data }) => {
  events.push(data.id)
})

async function enqueue(id: string, amount: number): Promise<void> {
  service(`enqueues ${id} for $${amount}`)
  await topUps.add({ customer: 'alice', amount }, { idempotencyKey: id })
}

async function awaitOutcome(id: string, worker: PythonWorker): Promise<void> {
  await worker.logs(`completed ${id}`)
  while (!events.includes(id)) await sleep(10)
  service(`received the event and the result of ${id}`)
}

console.log("Python workers top up Alice's balance, and a TypeScript service spends it.")
console.log('They share a queue, a topic and a lock. Alice starts with $50.')
await balances.put('alice', 50)

heading('1. Python waits for a lock that TypeScript holds')
using first = startWorker('python 1')
await spend('alice', 30, async () => {
  service('holds the lock account/alice for a purchase')
  await enqueue('top-up-1', 10)
  await first.logs('requesting the lock')
  service('debits $30, and releases the lock')
})
await awaitOutcome('top-up-1', first)

heading('2. A worker is killed in the middle of a job')
await Promise.all([payments.holdNextResponse(), enqueue('top-up-2', 20), first.logs('charging $20')])
first.signal('SIGKILL')
fault('SIGKILL', `python 1 is dead; its lease expires within ${LEASE_MS / 1000} s`)
using second = startWorker('python 2')
await awaitOutcome('top-up-2', second)

heading('3. A worker is paused, and completes its job too late')
const [respond] = await Promise.all([
  payments.holdNextResponse(),
  enqueue('top-up-3', 40),
  second.logs('charging $40'),
])
second.signal('SIGSTOP')
fault('SIGSTOP', `python 2 is paused; its lease expires within ${LEASE_MS / 1000} s`)
using third = startWorker('python 3')
await awaitOutcome('top-up-3', third)
fault('SIGCONT', 'python 2 continues where it was')
second.signal('SIGCONT')
respond()
await second.logs('completion of top-up-3 refused')

heading('Result')
console.log(styleText('dim', '   Job         Attempts  Completed by  Charged  Events'))
for (const id of ['top-up-1', 'top-up-2', 'top-up-3']) {
  const { worker } = await topUps.result(id)
  const attempts = `${(await topUps.get(id).state())?.attempts}`.padStart(8)
  const charged = `$${payments.charges.get(id)}`.padStart(7)
  const published = `${events.filter((event) => event === id).length}`.padStart(6)
  console.log(`   ${id.padEnd(10)}  ${attempts}  ${worker.padEnd(12)}  ${charged}  ${published}`)
}
const balance = await balances.get('alice')
if (!balance.exists || balance.value !== 90)
  throw new Error(`expected a balance of 90, and found ${JSON.stringify(balance)}`)
console.log(`\n   ${styleText('green', '✓')} Alice has $${balance.value} = $50 − $30 + $10 + $20 + $40.`)
console.log(`     ${payments.requests} payment requests made ${payments.charges.size} charges.`)
console.log('\nTo write your own worker, start with examples/polyglot/worker.py.')
