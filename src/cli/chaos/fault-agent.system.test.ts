import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { request } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { expect, onTestFinished, test, vi } from 'vitest'
import { skipWithout } from '../../../test/support/system-features.ts'
import { text, utf8 } from '../../foundation/bytes.ts'
import { prefixRange } from '../../ports/key-value/prefix-range.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { continueLater, FaultAgent } from './fault-agent.ts'
import { encode, faultKey, readVictim, type ServiceFault, VICTIMS } from './fault-rows.ts'
import { isResponding } from './is-responding.ts'

test('a paused program resumes automatically, whichever process paused it', async () => {
  skipWithout('posix')
  const program = spawn('sleep', ['60'])
  await once(program, 'spawn')
  const state = (): string => execFileSync('ps', ['-o', 'stat=', '-p', String(program.pid)]).toString()[0]!
  program.kill('SIGSTOP')
  await expect.poll(state).toBe('T')
  continueLater(program, 100)
  await expect.poll(state).toBe('S')
  program.kill('SIGKILL')
})

/** An echo server with a fault agent, and one open request to it. */
async function victim() {
  const script = `const server = require('http').createServer((request, response) => request.pipe(response))
    .listen(0, '127.0.0.1', () => console.log('http://127.0.0.1:' + server.address().port))`
  const program = spawn(process.execPath, ['-e', script])
  const url = text((await once(program.stdout, 'data'))[0]).trim()
  const store = new ReferenceStore(
    new ReferenceModel({ nowMs: () => performance.now(), timer: nodeTime.timer }),
  )
  const agent = new FaultAgent(store, 'echo')
  agent.child = program
  const stream = request(url, { method: 'POST' }).on('error', () => {})
  stream.write('first')
  const [answer] = await once(stream, 'response')
  await once(answer, 'data')
  onTestFinished(async () => {
    stream.destroy()
    program.kill('SIGKILL')
    await agent[Symbol.asyncDispose]()
  })
  const { value: listed } = await store
    .range(prefixRange(utf8(VICTIMS)))
    [Symbol.asyncIterator]()
    .next()
  const signals = vi.spyOn(program, 'kill')
  return {
    url,
    agent,
    stops: () => signals.mock.calls.filter(([signal]) => signal === 'SIGSTOP').length,
    strike: (fault: ServiceFault) => store.put(faultKey(readVictim(listed!.value)), encode(fault)),
    echo(): Promise<unknown> {
      stream.write('more')
      return once(answer, 'data')
    },
  }
}

test('a fault also delays connections that were already open, and a stopped program is not healthy', async () => {
  skipWithout('posix')
  const { url, agent, strike, stops, echo } = await victim()
  expect(await isResponding(url, new AbortController().signal)).toBe(true)
  await strike({ kind: 'slow', byMs: 600_000, forMs: 600_000 })
  await expect.poll(stops).toBe(1)
  const echoed = echo()
  expect(await Promise.race([echoed, isResponding(url, new AbortController().signal)])).toBe(false)
  await agent[Symbol.asyncDispose]()
  await echoed
})

test('a hundred faults heal automatically while traffic continues', async () => {
  skipWithout('posix')
  const { strike, stops, echo } = await victim()
  for (let count = 1; count <= 100; count++) {
    await strike({ kind: 'pause', forMs: 1 })
    while (stops() < count) await Promise.all([echo(), setTimeout(4)])
    await echo()
  }
  expect(stops()).toBe(100)
})
