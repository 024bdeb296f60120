import { join } from 'node:path'
import { expect, test } from 'vitest'
import { CounterClient, CounterServer } from '../../examples/simulate-your-own/counter.ts'
import { temporaryDirectory } from '../../test/support/temporary-directory.ts'
import { endpoint } from '../runtime/network.ts'
import { nodeRuntime } from './node-runtime.ts'

const directory = temporaryDirectory('real')

const untilKnown = async (ask: () => Promise<number | undefined>): Promise<number> =>
  (await ask()) ?? untilKnown(ask)

test("the simulator's counter service runs on the real runtime, and keeps its count across a restart", async () => {
  const listen = '127.0.0.1:0'
  const data = join(directory, 'counter')
  {
    await using server = await nodeRuntime({ directory: data, listen })
    new CounterServer(server, 'writeSynced')
    await using runtime = await nodeRuntime()
    const client = new CounterClient(runtime, server.address!)
    expect(await untilKnown(() => client.increment())).toBeGreaterThan(0)
  }
  await using server = await nodeRuntime({ directory: data, listen })
  new CounterServer(server, 'writeSynced')
  await using runtime = await nodeRuntime()
  const client = new CounterClient(runtime, server.address!)
  expect(await untilKnown(() => client.read())).toBeGreaterThan(0)
})

test('members reach one another by their ids', async () => {
  await using one = await nodeRuntime({ listen: '127.0.0.1:0', nodeId: 1 })
  await using two = await nodeRuntime({
    listen: '127.0.0.1:0',
    nodeId: 2,
    peers: new Map([[1, one.address!]]),
  })
  const heard = new Promise((resolve) => one.network.onMessage((from, [first]) => resolve([from, first])))
  await expect.poll(() => two.network.send(endpoint(1), Uint8Array.of(7))).toBe('accepted')
  expect(await heard).toEqual([2, 7])
})

test('a directory that another runtime has locked is refused, as is disk access without a directory', async () => {
  await using _holder = await nodeRuntime({ directory: join(directory, 'held') })
  await expect(nodeRuntime({ directory: join(directory, 'held') })).rejects.toMatchObject({
    reason: 'locked',
  })
  await using client = await nodeRuntime()
  const error = await new Promise((resolve) => client.disk.list('', resolve))
  expect(error).toMatchObject({ reason: 'missing', message: expect.stringContaining('with a directory') })
})

test('invalid options are refused', async () => {
  await expect(nodeRuntime({ nodeId: 2 })).rejects.toThrow('require `listen`')
  await expect(nodeRuntime({ port: 9000 } as object)).rejects.toThrow('did you mean "listen"')
})
