import { beforeEach, expect, test } from 'vitest'
import { utf8 } from '../../foundation/bytes.ts'
import { sessionId } from '../../foundation/ids.ts'
import type { Guarantees } from '../../ports/key-value/guarantees.ts'
import { versionFromNumber } from '../../ports/key-value/version.ts'
import { Simulation } from '../../runtime/simulated/simulation.ts'
import type { CommandResult } from '../wire/command/command.ts'
import { Client } from './client.ts'
import { ClientStore } from './client-store.ts'
import { errorResponse } from './error-response.ts'
import { ScriptedTransport } from './testing/scripted-transport.ts'

let world: Simulation
let transport: ScriptedTransport
let store: ClientStore

beforeEach(() => {
  world = new Simulation({ seed: 1 })
  transport = new ScriptedTransport()
  world.spawn('client').start((runtime) => {
    store = new ClientStore(runtime, new Client(runtime, transport), {} as Guarantees)
  })
  world.run({ untilMs: 0 })
})

const answer = (result: CommandResult): void => transport.respond({ status: 'command', result })

async function write(): Promise<void> {
  const written = store.put(utf8('k'), utf8('v'))
  answer({ kind: 'session-opened', session: sessionId(5) })
  answer({ kind: 'committed', version: versionFromNumber(7), existed: [false] })
  await written
}

test('a store that closes ends its session after its last write', async () => {
  await write()
  const last = store.put(utf8('k'), utf8('w'))
  const closing = store.close()
  expect(transport.commands).toMatchObject([{ kind: 'commit' }])
  answer({ kind: 'committed', version: versionFromNumber(8), existed: [true] })
  await last
  while (transport.waiting.length === 0) await Promise.resolve()
  expect(transport.commands).toMatchObject([{ kind: 'end-session', session: 5 }])
  answer({ kind: 'session-ended', existed: true })
  await closing
})

test('a store that never wrote has nothing to end', async () => {
  await store.close()
  expect(transport.waiting).toEqual([])
})

test('a cluster that does not answer holds up the end of a session for half a second at most', async () => {
  await write()
  const closing = store.close()
  while (transport.waiting.length === 0) await Promise.resolve()
  expect(transport.waiting).toMatchObject([{ timeoutMs: 500 }])
  answer({ kind: 'overloaded' })
  await closing
})

test('without time to close, the end of the session is sent and not waited for', async () => {
  await write()
  await store.close({ timeoutMs: 0 })
  expect(transport.commands).toMatchObject([{ kind: 'end-session' }])
})

test('the stack of an error names the function that waited for the call', async () => {
  const readsAccount = async () => {
    await store.get(utf8('k'))
  }
  const reading = readsAccount()
  transport.respond(errorResponse('invalid', 'no'))
  const error = await reading.catch((error: Error) => error)
  expect(error!.stack).toMatch(/^DureError: no\n[\s\S]*at (?:async )?readsAccount .*client-store\.test\.ts/)
})

test('a store that was cut off closes without a word', async () => {
  await write()
  store.abandon()
  await store.close()
  expect(transport.waiting).toEqual([])
})

test('the values of getEach share no memory with the response, which may hold other rows', async () => {
  Object.assign(transport, { replicasFor: () => [1] })
  const reading = store.getEach([utf8('features\0a')])
  while (transport.waiting.length === 0) await Promise.resolve()
  const value = new Uint8Array(4_096).fill(7).subarray(100, 300)
  transport.respond({
    status: 'each',
    responses: [{ status: 'value', value, version: versionFromNumber(7) }],
  })
  const [found] = await reading
  expect(new Uint8Array(found!.value!.buffer)).toEqual(value)
})
