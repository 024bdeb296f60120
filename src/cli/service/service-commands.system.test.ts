import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const run = (args: readonly string[], interrupted = new AbortController().signal) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], {
    store: () => new ReferenceStore(model),
    interrupted,
  })

test('a program that exits with an error is restarted, and one that exits with 0 is not', async () => {
  const directory = temporaryDirectory('service')
  const notes = join(directory, 'notes')
  const program = `const fs = require('fs'); fs.appendFileSync(${JSON.stringify(notes)}, process.env.DURE_SERVICE + ' ')
    process.exit(fs.readFileSync(${JSON.stringify(notes)}).length > 10 ? 0 : 3)`
  const { code, stderr } = await run(['service', 'run', 'payments', '--', process.execPath, '-e', program])
  expect([code, readFileSync(notes, 'utf8')]).toEqual([0, 'payments payments '])
  expect(stderr).toContain('payments exited with code 3: restarting in 500 ms')
})

test('a program that responds is listed until it exits, even while its database is down', async () => {
  expect((await run(['service', 'list'])).stderr).toContain('no service instance is registered')
  const [port] = await freePorts(1)
  const url = `http://127.0.0.1:${port}`
  const program = `require('http').createServer((_, response) => response.writeHead(500).end('no database')).listen(${port}, '127.0.0.1')`
  const interrupted = new AbortController()
  const ended = run(
    ['service', 'run', 'stock', '--url', url, '--', process.execPath, '-e', program],
    interrupted.signal,
  )
  const dure = new Dure(new ReferenceStore(model))
  await expect.poll(async () => (await dure.service('stock').instances()).length).toBe(1)
  expect((await run(['service', 'list'])).stdout).toMatch(
    new RegExp(`^SERVICE .*\\nstock +${url} +.*\\(process ${process.pid}\\) `),
  )
  expect(await (await dure.service('stock').fetch('/')).text()).toBe('no database')
  interrupted.abort()
  expect((await ended).code).toBe(130)
  expect(await dure.service('stock').instances()).toEqual([])
  await dure.close()
})

test('a supervised program that crashed is down until it is back, or until the command is stopped', async () => {
  const directory = temporaryDirectory('service')
  const [port] = await freePorts(1)
  const url = `http://127.0.0.1:${port}`
  const program = `const fs = require('fs'), crashed = ${JSON.stringify(join(directory, 'crashed'))}
    const crash = () => { fs.writeFileSync(crashed, ''); process.exit(1) }
    if (fs.existsSync(crashed)) crash()
    require('http').createServer(({ url }, response) => url === '/crash' ? response.end(crash) : response.end()).listen(${port}, '127.0.0.1')`
  const interrupted = new AbortController()
  const ended = run(
    ['service', 'run', 'bank', '--url', url, '--', process.execPath, '-e', program],
    interrupted.signal,
  )
  const list = async (...flags: string[]) => (await run(['service', 'list', ...flags])).stdout
  await expect.poll(() => list(), { timeout: 30_000 }).toContain(url)
  await fetch(`${url}/crash`)
  await expect.poll(() => list('--down'), { timeout: 30_000 }).toMatch(/\nbank .* down\n/)
  expect(await run(['service', 'list'])).toMatchObject({
    stdout: '',
    stderr: expect.stringContaining('bank is down'),
  })
  expect(await list('--json')).toBe('')
  expect(JSON.parse(await list('--json', '--down'))).toMatchObject({ service: 'bank', url })
  interrupted.abort()
  await ended
  expect((await run(['service', 'list', '--down'])).stderr).toContain('no service is down')
})

test('a supervised program that never starts is down', async () => {
  const url = `http://127.0.0.1:${(await freePorts(1))[0]}`
  const interrupted = new AbortController()
  const program = [process.execPath, '-e', 'process.exit(1)']
  const ended = run(['service', 'run', 'broken', '--url', url, '--', ...program], interrupted.signal)
  const down = async () => (await run(['service', 'list', '--down'])).stdout
  await expect.poll(down, { timeout: 30_000 }).toContain('broken')
  interrupted.abort()
  await ended
  expect(await down()).toBe('')
})

test('an interrupted command deregisters its program before it stops it', async () => {
  const [port] = await freePorts(1)
  const program = `require('http').createServer((_, response) => response.end()).listen(${port}, '127.0.0.1')`
  const words = ['--url', `http://127.0.0.1:${port}`, '--', process.execPath, '-e', program]
  const store = new ReferenceStore(model)
  const remove = store.delete.bind(store)
  let status: number | undefined
  store.delete = async (...args) => {
    status ??= (await fetch(words[1]!)).status
    return remove(...args)
  }
  const interrupted = new AbortController()
  const ended = runInProcess(['--connect', '127.0.0.1:7001', 'service', 'run', 'leaving', ...words], {
    store: () => store,
    interrupted: interrupted.signal,
  })
  await using dure = new Dure(new ReferenceStore(model))
  await expect.poll(() => dure.service('leaving').instances()).toHaveLength(1)
  interrupted.abort()
  expect([(await ended).code, status]).toEqual([130, 200])
})

// This test is slow, because a program counts as hung only after ten seconds without a response.
test('a program that hung is restarted, even if it exits with 0 when it is stopped', async () => {
  const [port] = await freePorts(1)
  const program = `let asked = 0; process.on('SIGTERM', () => process.exit(0))
    require('http').createServer((_, response) => asked++ || response.end()).listen(${port}, '127.0.0.1')`
  const interrupted = new AbortController()
  const words = ['--url', `http://127.0.0.1:${port}`, '--', process.execPath, '-e', program]
  const ended = run(['service', 'run', 'hanging', ...words], interrupted.signal)
  await using dure = new Dure(new ReferenceStore(model))
  const listed = async () => (await dure.service('hanging').instances()).length
  for (const count of [1, 0, 1]) await expect.poll(listed, { timeout: 60_000 }).toBe(count)
  interrupted.abort()
  expect((await ended).stderr).toContain('hanging stopped responding')
})

test('a program is supervised while the store does not respond', async () => {
  const [port] = await freePorts(1)
  const store = new ReferenceStore(model)
  store.lease = () => new Promise(() => {})
  const program = `let asked = 0
    require('http').createServer((_, response) => asked++ ? process.exit(0) : response.end()).listen(${port}, '127.0.0.1')`
  const words = ['--url', `http://127.0.0.1:${port}`, '--', process.execPath, '-e', program]
  const { code } = await runInProcess(['--connect', '127.0.0.1:7001', 'service', 'run', 'a', ...words], {
    store: () => store,
  })
  expect(code).toBe(0)
})
