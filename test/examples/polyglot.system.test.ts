import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Server } from 'node:http'
import type { AddressInfo } from 'node:net'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { serve } from '@hono/node-server'
import { expect, onTestFinished, test } from 'vitest'
import { Payments } from '../../examples/polyglot/payments.ts'
import { findPython } from '../../examples/polyglot/python-worker.ts'
import { accountService } from '../../examples/polyglot/service.ts'
import { open } from '../../src/entries/index.ts'
import { hasPrerequisite } from '../support/prerequisite.ts'
import { temporaryDirectory } from '../support/temporary-directory.ts'

const hasPython = hasPrerequisite({
  name: 'Python',
  isPresent: findPython() !== undefined,
  remedy: 'apt-get install python3',
  requiredBy: 'DURE_REQUIRE_ENGINES',
})

const main = join(import.meta.dirname, '../../examples/polyglot/main.ts')
const run = (env: NodeJS.ProcessEnv = {}) =>
  promisify(execFile)(process.execPath, [main], { env: { ...process.env, FORCE_COLOR: '0', ...env } })

// On a busy machine a healthy worker can lose its lease too, so the number of attempts is not asserted.
test.runIf(hasPython)(
  'a job is finished once when its Python worker is killed or paused',
  { timeout: 180_000 },
  async () => {
    const { stdout } = await run()
    expect(stdout).toMatch(/python 2 +completion of top-up-3 refused: lease-lost/)
    expect(stdout).toMatch(/top-up-1 +\d+ +python 1 +\$10 +1\n/)
    expect(stdout).toMatch(/top-up-2 +\d+ +python 2 +\$20 +1\n/)
    expect(stdout).toMatch(/top-up-3 +\d+ +python 3 +\$40 +1\n/)
    expect(stdout).toContain('Alice has $90')
    expect(stdout).toContain('made 3 charges')
  },
)

test('without Python, the example says what to install', { timeout: 60_000 }, async () => {
  await expect(run({ PATH: import.meta.dirname })).rejects.toMatchObject({
    code: 1,
    stderr: expect.stringContaining('needs Python 3.8 or later'),
  })
})

/** Runs Python beside the example's service. `proxy` may respond in place of the service. */
async function startPython(args: readonly string[], proxy?: (path: string) => Response | undefined) {
  const cleanup = new AsyncDisposableStack()
  onTestFinished(() => cleanup.disposeAsync())
  const directory = temporaryDirectory('python')
  const dure = cleanup.use(await open({ directory }))
  const service = accountService(dure, 'token')
  const payments = new Payments()
  service.app.route('/payments', payments.app).get('/maintenance', (c) => c.text('back soon'))
  const fetch = (request: Request) => proxy?.(new URL(request.url).pathname) ?? service.app.fetch(request)
  const server = serve({ fetch, hostname: '127.0.0.1', port: 0, overrideGlobalObjects: false }) as Server
  cleanup.defer(() => server.close().closeAllConnections())
  await once(server, 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}`
  const env = {
    DURE_URL: `${url}/dure`,
    DURE_TOKEN: 'token',
    PAYMENTS_URL: `${url}/payments`,
    no_proxy: '127.0.0.1',
  }
  const child = cleanup.use(
    spawn(findPython()!, ['-B', ...args], { cwd: join(main, '..'), env: { ...process.env, ...env } }),
  )
  child.stderr.on('data', (text) => console.log(String(text).slice(0, 300)))
  return { ...service, dure, payments }
}

const SCORER = `
import datetime
from worker import dure
results = {"nan": float("nan"), "date": datetime.date.min, "large": "x" * 1_100_000, "huge": "x" * 20_000_000, "fine": 1}
dure.work("scores", lambda job: results[job["data"]], lease_ms=300_000)`

test.runIf(hasPython)(
  'a result that cannot be stored fails its attempt, and the worker continues',
  { timeout: 120_000 },
  async () => {
    const scores = (await startPython(['-c', SCORER])).dure.queue<string, number>('scores')
    for (const name of ['nan', 'date', 'large', 'huge']) {
      const job = scores.get((await scores.add(name)).id)
      await expect
        .poll(async () => (await job.state())?.error, { timeout: 25_000, message: name })
        .toBeDefined()
      await job.cancel()
    }
    expect(await (await scores.add('fine')).result()).toBe(1)
  },
)

test.runIf(hasPython)(
  "a worker outlasts a proxy's responses, and credits exactly what it has charged",
  { timeout: 120_000 },
  async () => {
    const responses: Record<string, (Response | undefined)[]> = {
      claim: [undefined, new Response('no route', { status: 404 }), new Response('<html>')],
      charges: [new Response(null, { status: 302, headers: { location: '/maintenance' } })],
      alice: [undefined, new Response('no route', { status: 404 })],
    }
    const { dure, topUps, balances, payments } = await startPython(['worker.py'], (path) =>
      responses[path.split('/').at(-1)!]?.shift(),
    )
    // Alice has no balance yet. The receipt is of a job that the queue and the provider have forgotten.
    await dure.keyspace('receipts').put('old', 10)
    for (const idempotencyKey of ['first', 'second', 'old'])
      await (await topUps.add({ customer: 'alice', amount: 10 }, { idempotencyKey })).result()
    expect([...payments.charges.keys()]).toEqual(['first', 'second'])
    expect((await balances.get('alice')).value).toBe(20)
  },
)
