/**
 * Two holders of one etcd lock: `node scripts/run.js examples/famous-failures/etcd-lock.ts`.
 *
 * A process acquires the lock and uses a resource outside etcd. It is paused with SIGSTOP for longer than its lease,
 * and etcd correctly grants the lock to another process. The first process then resumes, unaware that it has lost the
 * lock. With `--fence`, both present their fencing token to the resource, which rejects a token older than one it has
 * seen. `--client dure-lease` uses a Dure lease instead of etcd's lock, and checks its signal before preparing each
 * use.
 */
import { type ChildProcess, spawn } from 'node:child_process'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { testEtcd } from 'dure/testing'
import { checkFencedMutualExclusion } from 'dure/verify'
import { askEtcd } from './gateway.ts'
import { RecordedRun } from './recorded-run.ts'
import { until } from './until.ts'

const HOLDER = fileURLToPath(new URL('./lock-holder.ts', import.meta.url))
/** How often each holder uses the resource before the next step. */
const USES = 5

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '10' },
    fence: { type: 'boolean', default: false },
    client: { type: 'string', default: 'etcd-lock' },
  },
})
const { client, fence } = options
const rounds = Number(options.rounds)

interface Holder {
  readonly process: number
  readonly child: ChildProcess
  token: number | undefined
  accepted: number
  /** Uses that were accepted after a newer holder had used the resource. */
  acceptedLate: number
  refused: number
  isOver: boolean
}

const name = `${client === 'etcd-lock' ? client : `etcd-${client}`}${fence ? '-fenced' : ''}`
using run = new RecordedRun(name)
await using cluster = await testEtcd({ nodes: 3, logDirectory: run.directory })
const { version } = await askEtcd<{ version: string }>(cluster.endpoints[0]!, '/v3/maintenance/status')
console.log(`etcd ${version}, ${rounds} rounds, ${client}, ${fence ? 'fenced' : 'no fencing token'}`)

/** By process id. */
const holders = new Map<number, Holder>()
/** The newest token presented to the resource, and the newest token of any holder that used it. */
let [newestShown, newestUsed] = [0, 0]
/** The resource accepts every request. With `--fence`, it rejects a token older than one it has seen. */
const resource = createServer((request, response) => {
  const { pathname, searchParams: query } = new URL(request.url!, 'http://resource')
  const holder = holders.get(Number(query.get('holder')))!
  if (pathname === '/acquired') {
    // Only recorded in the history. The resource decides by the token that comes with each use.
    holder.token = Number(query.get('token'))
    run.add({ process: holder.process, type: 'ok', f: 'acquire', value: holder.token })
    response.end()
    return
  }
  const about = { process: holder.process, f: 'use', value: holder.token! }
  run.add({ ...about, type: 'invoke' })
  const shown = query.get('token')
  if (shown !== null && Number(shown) < newestShown) {
    holder.refused++
    run.add({ ...about, type: 'fail', error: 'fenced' })
    response.writeHead(412).end()
    return
  }
  newestShown = Math.max(newestShown, Number(shown ?? 0))
  if (holder.token! < newestUsed) holder.acceptedLate++
  newestUsed = Math.max(newestUsed, holder.token!)
  holder.accepted++
  run.add({ ...about, type: 'ok' })
  response.end()
})
await new Promise<void>((resolve) => resource.listen(0, '127.0.0.1', resolve))

let [roundsWithTwo, acceptedLate, refusedLate] = [0, 0, 0]
try {
  for (let round = 0; round < rounds; round++) await oneRound(round)
} finally {
  for (const { child } of holders.values()) child.kill('SIGKILL')
  resource.closeAllConnections()
  resource.close()
}
console.log(
  `two holders at work in ${roundsWithTwo} of ${rounds} rounds: ${acceptedLate} late uses accepted, ${refusedLate} refused`,
)
run.report('fenced-mutual-exclusion', checkFencedMutualExclusion)

async function oneRound(round: number): Promise<void> {
  const first = begin(2 * round)
  await until('the first holder to work', () => first.accepted >= USES)
  const second = begin(2 * round + 1)
  first.child.kill('SIGSTOP')
  run.fault('begin', 'pause', `holder ${first.process}`)
  await until('the second holder to work', () => second.accepted >= USES)
  first.child.kill('SIGCONT')
  run.fault('end', 'pause', `holder ${first.process}`)
  await until('the first holder to stop', () => first.isOver)
  if (first.acceptedLate > 0) roundsWithTwo++
  acceptedLate += first.acceptedLate
  refusedLate += first.refused
  console.log(
    `round ${round}: of the old holder after the new one ${first.acceptedLate} uses accepted, ${first.refused} refused`,
  )
  second.child.kill('SIGKILL')
  await until('the second holder to end', () => second.isOver)
}

function begin(process: number): Holder {
  const words = ['--endpoint', cluster.endpoints[process % 3]!, '--lock', 'the-lock', '--client', client]
  const { port } = resource.address() as AddressInfo
  const child = spawn(
    globalThis.process.execPath,
    [HOLDER, ...words, '--resource', `127.0.0.1:${port}`, ...(fence ? ['--fence'] : [])],
    { stdio: ['ignore', 'inherit', 'inherit'] },
  )
  const holder: Holder = {
    process,
    child,
    token: undefined,
    accepted: 0,
    acceptedLate: 0,
    refused: 0,
    isOver: false,
  }
  holders.set(child.pid!, holder)
  run.add({ process, type: 'invoke', f: 'acquire', value: null })
  child.once('exit', () => {
    holder.isOver = true
  })
  return holder
}
