import { describe, expect, test } from 'vitest'
import { endpoint } from '../network.ts'
import type { Runtime } from '../runtime.ts'
import { type Listener, listener, onlyFaults } from '../testing/world.ts'
import type { NetworkFaults } from './faults.ts'
import { Simulation } from './simulation.ts'

const MEGABYTE = 1_000_000

/** Two members with a delay of 10 ms, and 1 MB/s from the first to the second. */
function slowPair(): { world: Simulation; one: Listener; two: Listener } {
  const faults = onlyFaults({ network: { delayMs: { min: 10, max: 10 }, jitterMs: 0 } })
  const world = new Simulation({ seed: 1, faults })
  const [one, two] = [listener(world, 1), listener(world, 2)]
  world.network.setBandwidth(one.process, two.process, MEGABYTE)
  return { world, one, two }
}

const arrivals = ({ heard }: Listener): number[] => heard.map(({ atMs }) => atMs)

describe('a link with limited bandwidth', () => {
  test('delays a small message behind a large one, only in its own direction', () => {
    const { world, one, two } = slowPair()
    one.runtime.network.send(endpoint(2), new Uint8Array(MEGABYTE))
    one.runtime.network.send(endpoint(2), new Uint8Array(1_000))
    two.runtime.network.send(endpoint(1), new Uint8Array(MEGABYTE))
    world.run({ untilMs: 2_000 })
    expect(arrivals(two)).toEqual([1_010, 1_011])
    expect(arrivals(one)).toEqual([10])
    expect(world.network.sentBytes(one.process, two.process)).toBe(MEGABYTE + 1_000)
    expect(world.network.sentBytes(two.process, one.process)).toBe(MEGABYTE)
  })

  test('rejects messages while 32 MiB are in flight', () => {
    const { world, one, two } = slowPair()
    const message = new Uint8Array(8 << 20)
    const send = () => one.runtime.network.send(endpoint(2), message)
    expect(Array.from({ length: 5 }, send)).toEqual(['accepted', 'accepted', 'accepted', 'accepted', 'full'])
    expect(world.network.sentBytes(one.process, two.process)).toBe(32 << 20)
    world.run({ untilMs: 9_000 })
    expect([send(), send()]).toEqual(['accepted', 'full'])
  })

  test('loses the unsent messages of a crashed process, whose successor does not wait for them', () => {
    const { world, one, two } = slowPair()
    for (let i = 0; i < 4; i++) one.runtime.network.send(endpoint(2), new Uint8Array(8 << 20))
    world.run({ untilMs: 100 })
    one.process.crash()
    one.process.startNow(({ network }) => network.send(endpoint(2), new Uint8Array(1_000)))
    world.run({ untilMs: 60_000 })
    expect(arrivals(two)).toEqual([111])
  })

  test('loses the unsent messages of a closed connection', () => {
    const { world, two } = slowPair()
    const client = world.spawn('client')
    world.network.setBandwidth(client, two.process, MEGABYTE)
    client.startNow(({ network }: Runtime) => {
      const first = network.connect('node/2')
      network.send(first, new Uint8Array(MEGABYTE))
      network.disconnect(first)
      network.send(network.connect('node/2'), new Uint8Array(1_000))
    })
    world.run({ untilMs: 2_000 })
    expect(arrivals(two)).toEqual([11])
  })

  test('must have a bandwidth above 0', () => {
    const { world, one, two } = slowPair()
    expect(() => world.network.setBandwidth(one.process, two.process, 0)).toThrow('above 0 bytes per second')
  })
})

describe("a fault plan's bandwidth", () => {
  function broadcast(network: Partial<NetworkFaults>): number[] {
    const world = new Simulation({ seed: 1, faults: onlyFaults({ network }) })
    const [sender, ...others] = [1, 2, 3, 4].map((id) => listener(world, id))
    for (const id of [2, 3, 4]) sender!.runtime.network.send(endpoint(id), new Uint8Array(MEGABYTE))
    world.run({ untilMs: 2_000 })
    return others.flatMap(arrivals)
  }

  test('is drawn for each link', () => {
    const times = broadcast({ bandwidthBytesPerSecond: { min: MEGABYTE, max: 10 * MEGABYTE } })
    expect(new Set(times.map(Math.round)).size).toBe(3)
    for (const atMs of times) expect(atMs).toBeGreaterThan(100)
  })

  test('does not change the other random numbers of a link', () => {
    const limited = broadcast({ bandwidthBytesPerSecond: { min: MEGABYTE, max: MEGABYTE } })
    for (const [i, atMs] of broadcast({}).entries()) expect(limited[i]).toBeCloseTo(atMs + 1_000, 6)
  })

  test('is off at 0', () => {
    expect(broadcast({ bandwidthBytesPerSecond: { min: 0, max: 0 } })).toEqual(broadcast({}))
  })
})
