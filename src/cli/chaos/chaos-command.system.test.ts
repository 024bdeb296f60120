import { rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { temporaryDirectory } from '../../../test/support/temporary-directory.ts'
import { Dure } from '../../app/dure.ts'
import { guard } from '../../app/guard.ts'
import { utf8 } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { freePorts } from '../../proof/clusters/free-ports.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { runInProcess } from '../testing/run-in-process.ts'
import { encode, faultKey, readVictim, VICTIMS } from './fault-rows.ts'

const { clock, timer } = nodeTime
const model = new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer })
const run = (args: readonly string[], interrupted = new AbortController().signal) =>
  runInProcess(['--connect', '127.0.0.1:7001', ...args], {
    store: () => new ReferenceStore(model),
    interrupted,
  })

/** Whether the program responds within 100 ms. */
const isAnswering = (ask: () => Promise<string>): Promise<boolean> =>
  Promise.race([ask().then(() => true), new Promise<false>((resolve) => setTimeout(resolve, 100, false))])

test('a killed service is restarted, and the report says how long that took', async () => {
  const refused = await run(['chaos', '--target-services', 'stock'])
  expect([refused.code, refused.stderr]).toEqual([
    64,
    expect.stringContaining('no process of stock allows faults'),
  ])

  const directory = temporaryDirectory('chaos')
  const slowStart = join(directory, 'slow-start')
  const [port] = await freePorts(1)
  const program = `
    const server = require('http').createServer((_, response) => response.end(process.pid + ''))
    const delayMs = require('fs').existsSync(${JSON.stringify(slowStart)}) ? 4000 : 0
    setTimeout(() => server.listen(${port}, '127.0.0.1'), delayMs)`
  const interrupted = new AbortController()
  const ended = run(
    [
      'service',
      'run',
      'stock',
      '--allow-faults',
      '--url',
      `http://127.0.0.1:${port}`,
      '--',
      process.execPath,
      '-e',
      program,
    ],
    interrupted.signal,
  )
  const dure = new Dure(new ReferenceStore(model))
  const stock = dure.service('stock')
  await expect.poll(async () => (await stock.instances()).length).toBe(1)
  const pid = async () => (await stock.fetch('/')).text()
  const before = await pid()

  // Callers wait three seconds for the last instance to return, so only a slower restart is certain to fail a call.
  writeFileSync(slowStart, '')
  const options = { name: 'shelf', reportTo: dure, callsMin: 1, failureRate: 0.001, restMs: 200 }
  const asking = setInterval(guard(pid, { ...options, fallback: () => '' }), 50)
  const chaos = await run(['chaos', '--target-services', 'stock', '--now', '--for', '1ms', '--seed', '7'])
  clearInterval(asking)
  rmSync(slowStart)
  expect(chaos.stdout).toMatch(
    /breaker open after .*: guard shelf, in .*\n(.*\n)* +breaker closed .*: guard shelf/,
  )
  expect(chaos.stdout).toMatch(
    /^\d\d:\d\d:\d\d {2}stock killed: recovered after \d+.*\n +CALLS +SUCCEEDED +FAILED +P99\n +before +\d+\/s .*\n +during +\d+\/s +[1-9]\d*% .*\n +after .*\n/,
  )
  expect(chaos.stderr).toMatch(
    /up to 1 fault in 1 ms, on 1 process of stock \(seed 7\)\nNo data is checked.*P99 +the time.*1 fault: recovered from each/s,
  )
  expect(chaos.code).toBe(0)
  expect(await pid()).not.toBe(before)

  const late = await run(['chaos', '--target-services', 'stock', '--for', '1ms'])
  expect(late.stderr).toContain('No fault is planned: add --now')

  const check = ['--check', 'echo looking; echo 2 orders are lost; exit 3']
  // The registration of an earlier process ends during the fault, and the service recovers without it.
  const earlier = await stock.register({ url: `http://127.0.0.1:${port}` })
  const store = new ReferenceStore(model)
  const victims = () =>
    Array.fromAsync(store.range(prefixRange(utf8(VICTIMS))), ({ value }) => readVictim(value))
  const unharmed = await victims()
  const checking = run(['chaos', '--target-services', 'stock', '--now', '--seed', '7', ...check])
  await expect.poll(victims).not.toEqual(unharmed)
  await earlier[Symbol.asyncDispose]()
  expect(await checking).toMatchObject({
    code: 1,
    stdout: expect.stringMatching(/\n +invalid: 2 orders are lost\n\n$/),
    stderr: expect.stringContaining('invalid  stopped after fault 1: --seed 7'),
  })

  // The agent ends the fault on its own timer, without any further command.
  for (const victim of await victims())
    await store.put(faultKey(victim), encode({ kind: 'pause', forMs: 2_000 }))
  await expect.poll(() => isAnswering(pid)).toBe(false)
  await expect.poll(() => isAnswering(pid)).toBe(true)
  interrupted.abort()
  await ended
})
