import dns from 'node:dns'
import { expect, onTestFinished, test, vi } from 'vitest'
import { tcpFraming } from '../../../cluster/wire/frame/tcp-framing.ts'
import { endpoint } from '../../network.ts'
import { NodeRandom } from '../node-random.ts'
import { NodeNetwork } from './node-network.ts'
import { sharedLookup } from './shared-lookup.ts'

/** Replaces the resolver by one that answers only when the test tells it to. */
function slowResolver() {
  const lookups: { host: string; answer: (...result: unknown[]) => void }[] = []
  const lookup = vi.spyOn(dns, 'lookup').mockImplementation((...args: unknown[]) => {
    lookups.push({ host: String(args[0]), answer: args[2] as () => void })
  })
  onTestFinished(() => lookup.mockRestore())
  return lookups
}

async function node(nodeId: number): Promise<NodeNetwork> {
  const options = { framing: tcpFraming, clusterId: 'test', nodeId, listen: '127.0.0.1:0', onProblem() {} }
  const network = new NodeNetwork(options, new NodeRandom())
  onTestFinished(() => network.close())
  network.onMessage(() => {})
  await network.listen()
  return network
}

test('dials of one name share its pending lookup, and all connect when it ends', async () => {
  const [one, two, three] = await Promise.all([node(1), node(2), node(3)])
  const lookups = slowResolver()
  const peers = new Map([[3, three.address!.replace('127.0.0.1', 'three.invalid')]])
  for (const each of [one, two]) each.setPeers(peers)
  expect(lookups).toMatchObject([{ host: 'three.invalid' }])
  lookups[0]!.answer(null, [{ address: '127.0.0.1', family: 4 }])
  await expect.poll(() => [one, two].every((each) => each.isReachable(endpoint(3)))).toBe(true)
})

test('a slow name delays no other name, and a result is not cached', async () => {
  const lookups = slowResolver()
  const resolve = (host: string) => new Promise((done) => sharedLookup(host, {}, (...result) => done(result)))
  const [slow, fast] = [resolve('slow.invalid'), resolve('fast.invalid')]
  lookups[1]!.answer(null, '127.0.0.1', 4)
  expect(await fast).toEqual([null, '127.0.0.1', 4])
  const error = new Error('not found')
  lookups[0]!.answer(error)
  expect(await slow).toEqual([error])

  const again = resolve('slow.invalid')
  lookups[2]!.answer(null, '127.0.0.2', 4)
  expect(await again).toEqual([null, '127.0.0.2', 4])
})
