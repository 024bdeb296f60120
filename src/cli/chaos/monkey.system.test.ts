import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Dure } from '../../app/dure.ts'
import { ReferenceModel } from '../../ports/key-value/reference/reference-model.ts'
import { ReferenceStore } from '../../ports/key-value/reference/reference-store.ts'
import { nodeTime } from '../../runtime/node/node-time.ts'
import { CallMeter } from './call-meter.ts'
import type { ChaosPlan } from './chaos-plan.ts'
import { encode, faultKey, type Victim, victimKey } from './fault-rows.ts'
import { Monkey } from './monkey.ts'

const plan: ChaosPlan = {
  services: ['stock'],
  intervalMs: 1,
  probability: 1,
  faults: [{ kind: 'kill' }],
  forMs: 600_000,
  now: false,
  seed: 7,
}
const victim: Victim = { service: 'stock', id: 'first', by: 'test', isRunning: true, starts: 1 }

/** Runs a monkey on a service that always responds. The test writes the rows of `dure service run` itself. */
async function startMonkey() {
  const { clock, timer } = nodeTime
  const store = new ReferenceStore(new ReferenceModel({ nowMs: () => clock.monotonicMs(), timer }))
  const dure = new Dure(store)
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1')
  await once(server, 'listening')
  await dure.service('stock').register({ url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` })
  await store.put(victimKey(victim), encode(victim))
  const stopping = new AbortController()
  const reports = new Monkey(dure, plan).run(stopping.signal)
  onTestFinished(async () => {
    stopping.abort()
    await reports.return(undefined)
    await dure.close()
    server.close().closeAllConnections()
  })

  /** Waits for the next fault, registers `successor`, and returns the fault's report. */
  return async (successor: Victim) => {
    const puts = vi.spyOn(store, 'put')
    const report = reports.next()
    await expect.poll(() => puts.mock.calls.map(([key]) => key)).toContainEqual(faultKey(victim))
    puts.mockRestore()
    await store.put(victimKey(successor), encode(successor))
    return (await report).value
  }
}

test("the calls before a fault are counted from the previous fault's recovery", async () => {
  const between = vi.spyOn(CallMeter.prototype, 'between')
  onTestFinished(() => between.mockRestore())
  const recoverAs = await startMonkey()
  await recoverAs({ ...victim, starts: 2 })
  await recoverAs({ ...victim, starts: 3 })
  const [, firstDuring, , secondBefore] = between.mock.calls.map(([, fromMs, toMs]) => ({ fromMs, toMs }))
  expect(secondBefore!.fromMs).toBeGreaterThanOrEqual(firstDuring!.toMs)
})

test('a service has recovered when a process with a new id has replaced the victim', async () => {
  const recoverAs = await startMonkey()
  expect(await recoverAs({ ...victim, id: 'second' })).toMatchObject({ recoveredMs: expect.any(Number) })
})
